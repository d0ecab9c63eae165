/** The owners of each endpoint. Most have one, which then takes no set of its own. */
export class EndpointIndex<Owner extends object> {
  private readonly owners = new Map<string, Owner | Set<Owner>>()

  get(endpointId: string): Iterable<Owner> {
    const known = this.owners.get(endpointId)
    if (known === undefined) return []
    return known instanceof Set ? known : [known]
  }

  add(endpointId: string, owner: Owner): void {
    const known = this.owners.get(endpointId) ?? owner
    if (known instanceof Set) known.add(owner)
    else this.owners.set(endpointId, known === owner ? owner : new Set([known, owner]))
  }

  delete(endpointId: string, owner: Owner): void {
    const known = this.owners.get(endpointId)
    const isLast = known instanceof Set ? known.delete(owner) && known.size === 0 : known === owner
    if (isLast) this.owners.delete(endpointId)
  }
}
