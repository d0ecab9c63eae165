/**
 * Limits on dedicated connections, which carry one request at a time: in total, per source IP, and
 * per client behind that IP. The source may be a proxy, and can spoof its clients' addresses.
 */
export const OWN_CONNECTIONS_MAX = { all: 256, address: 192, client: 128 } as const

/** A request's sender, identified by the last two addresses in X-Forwarded-For. */
export interface Sender {
  /** The source IP that the node saw. */
  readonly address: string
  /** The client IP that the source reported, or '' if there is none. */
  readonly behind: string
}

interface Use extends Sender {
  readonly isWanted: () => boolean
}

/** Stops one sender from taking all dedicated connections, which others need for uploads. */
export class OwnConnections {
  private uses: Use[] = []

  /** Returns true if the sender may have another dedicated connection. */
  permits({ address, behind }: Sender): boolean {
    if (this.uses.length < OWN_CONNECTIONS_MAX.client) return true
    this.uses = this.uses.filter(({ isWanted }) => isWanted())
    const ofAddress = this.uses.filter((use) => use.address === address)
    const ofClient = ofAddress.filter((use) => use.behind === behind)
    return (
      ofAddress.length < OWN_CONNECTIONS_MAX.address && ofClient.length < OWN_CONNECTIONS_MAX.client
    )
  }

  /** Counts a request against the quota for as long as `isActive` returns true. */
  add(sender: Sender, isWanted: () => boolean): void {
    this.uses.push({ ...sender, isWanted })
  }
}
