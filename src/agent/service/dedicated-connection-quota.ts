/**
 * Limits on dedicated connections (HTTP/2 connections that carry one request at a time): in total,
 * per source IP, and per client IP behind that source. The per-source limit is needed because a
 * source may be a proxy that spoofs its client IPs.
 */
export const DEDICATED_CONNECTIONS_MAX = { all: 256, address: 192, client: 128 } as const

/** A request's sender, identified by the last two addresses in X-Forwarded-For. */
export interface Sender {
  /** The IP address that connected to the node: the client, or a proxy in front of the node. */
  readonly address: string
  /** The client IP that the peer at `address` sent in X-Forwarded-For, or '' if there is none. */
  readonly forwardedFor: string
}

interface Lease extends Sender {
  readonly isActive: () => boolean
}

/**
 * Per-client quota on dedicated connections. Prevents one client from exhausting the connections
 * that other clients need for uploads.
 */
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
