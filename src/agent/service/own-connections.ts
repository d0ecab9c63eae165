/**
 * The most connections that carry one request at a time: in all, for the requests from one address,
 * and for one client behind it. The address may be a proxy, and may invent its clients.
 */
export const OWN_CONNECTIONS_MAX = { all: 256, address: 192, client: 128 } as const

/** The sender of a request, by the last two addresses of X-Forwarded-For. */
export interface Sender {
  /** The one that the node saw. */
  readonly address: string
  /** The one that this names; '' if there is none. */
  readonly behind: string
}

interface Use extends Sender {
  readonly isWanted: () => boolean
}

/** Keeps one sender from taking all connections of their own, which others need for uploads. */
export class OwnConnections {
  private uses: Use[] = []

  /** Whether the sender may have one more. */
  permits({ address, behind }: Sender): boolean {
    if (this.uses.length < OWN_CONNECTIONS_MAX.client) return true
    this.uses = this.uses.filter(({ isWanted }) => isWanted())
    const ofAddress = this.uses.filter((use) => use.address === address)
    const ofClient = ofAddress.filter((use) => use.behind === behind)
    return (
      ofAddress.length < OWN_CONNECTIONS_MAX.address && ofClient.length < OWN_CONNECTIONS_MAX.client
    )
  }

  /** Counts a request for as long as `isWanted`. */
  add(sender: Sender, isWanted: () => boolean): void {
    this.uses.push({ ...sender, isWanted })
  }
}
