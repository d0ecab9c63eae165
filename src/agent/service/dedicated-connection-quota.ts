/**
 * Limits on dedicated connections, which carry one request at a time: in total, per source IP, and
 * per client behind that IP. The source may be a proxy, and can spoof its clients' addresses.
 */
export const DEDICATED_CONNECTIONS_MAX = { all: 256, address: 192, client: 128 } as const

/** A request's sender, identified by the last two addresses in X-Forwarded-For. */
export interface Sender {
  /** The source IP that the node saw. */
  readonly address: string
  /** The client IP that the source reported, or '' if there is none. */
  readonly forwardedFor: string
}

interface Lease extends Sender {
  readonly isActive: () => boolean
}

/** Stops one sender from taking all dedicated connections, which others need for uploads. */
export class DedicatedConnectionQuota {
  private leases: Lease[] = []

  /** Returns true if the sender may have another dedicated connection. */
  permits({ address, forwardedFor }: Sender): boolean {
    if (this.leases.length < DEDICATED_CONNECTIONS_MAX.client) return true
    this.leases = this.leases.filter(({ isActive }) => isActive())
    const addressLeases = this.leases.filter((lease) => lease.address === address)
    const clientLeases = addressLeases.filter((lease) => lease.forwardedFor === forwardedFor)
    return (
      addressLeases.length < DEDICATED_CONNECTIONS_MAX.address &&
      clientLeases.length < DEDICATED_CONNECTIONS_MAX.client
    )
  }

  /** Counts a request against the quota for as long as `isActive` returns true. */
  add(sender: Sender, isActive: () => boolean): void {
    this.leases.push({ ...sender, isActive })
  }
}
