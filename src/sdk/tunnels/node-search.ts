/** A spare tunnel that needs a node to which its listener is not yet connected. */
export interface NodeSeeker {
  /** Called when the tunnel should stop following a search. Dial within `withinMs`. */
  onNodesReachable(withinMs: number): void
}

/**
 * What a tunnel does after a miss, which is a dial that reached an already connected node:
 *
 * - `redial`: dial again immediately. Other dials are reaching suitable nodes, so it was chance.
 * - `search`: dial again after the search backoff.
 * - `follow`: wait while another tunnel searches.
 */
export type SearchStep = 'redial' | 'search' | 'follow'

/** How many misses count as chance after a suitable node has accepted a tunnel. */
export const CHANCE_MISSES_MAX = 16

/**
 * How long a node counts as reachable after it has accepted a tunnel. All tunnels search during
 * this time, because a least-connections load balancer lets only a few through at once.
 */
export const REACHABLE_MS = 10_000

interface Search {
  readonly avoidedNodes: readonly string[]
  readonly leader: NodeSeeker
  readonly followers: Set<NodeSeeker>
  /** The follower that also searches, from a stalled dial of the leader until its next miss. */
  backup: NodeSeeker | undefined
}

/**
 * Shares the search for another node between an agent's listeners. While no suitable node is known
 * to be reachable, one tunnel dials on behalf of all that avoid the same nodes.
 */
export class NodeSearch {
  private readonly getWakeWindowMs: (tunnelCount: number) => number
  /** Keyed by the avoided nodes. */
  private readonly searches = new Map<string, Search>()
  /** The time and the value of `missCount` when each node last accepted a tunnel. */
  private readonly acceptances = new Map<string, { atMs: number; missCount: number }>()
  private missCount = 0

  constructor(getWakeWindowMs: (tunnelCount: number) => number) {
    this.getWakeWindowMs = getWakeWindowMs
  }

  /** Records that a node has accepted a tunnel, and ends the searches that the node satisfies. */
  onAccepted(node: string, nowMs: number): void {
    this.expireAcceptances(nowMs)
    this.acceptances.set(node, { atMs: nowMs, missCount: this.missCount })
    for (const [key, search] of this.searches)
      if (!search.avoidedNodes.includes(node)) this.end(key, search)
  }

  /** Records a miss, and returns the tunnel's next step. */
  onMiss(seeker: NodeSeeker, avoidedNodes: readonly string[], nowMs: number): SearchStep {
    this.missCount += 1
    const key = avoidedNodes.toSorted().join()
    const search = this.searches.get(key)
    if (search?.leader === seeker) search.backup = undefined
    if (search?.leader === seeker || search?.backup === seeker) return 'search'
    this.leave(seeker)
    this.expireAcceptances(nowMs)
    const suitable = [...this.acceptances].filter(([node]) => !avoidedNodes.includes(node))
    if (suitable.some(([, { missCount }]) => this.missCount - missCount <= CHANCE_MISSES_MAX))
      return 'redial'
    if (suitable.length > 0) return 'search'
    if (search === undefined) {
      this.searches.set(key, {
        avoidedNodes,
        leader: seeker,
        followers: new Set(),
        backup: undefined,
      })
      return 'search'
    }
    search.followers.add(seeker)
    return 'follow'
  }

  /**
   * Records that a dial is getting no response, so that a hung node does not stop a search. There
   * is only one backup, because every dial looks stalled on a slow link.
   */
  onDialStalled(seeker: NodeSeeker): void {
    for (const search of this.searches.values()) {
      if (search.leader !== seeker || search.backup !== undefined) continue
      const [follower] = search.followers
      search.backup = follower
      follower?.onNodesReachable(this.getWakeWindowMs(1))
    }
  }

  /** Removes a tunnel. If it led a search, its followers dial, and the first to miss takes over. */
  leave(seeker: NodeSeeker): void {
    for (const [key, search] of this.searches) {
      if (search.leader === seeker) this.end(key, search)
      else search.followers.delete(seeker)
      if (search.backup === seeker) search.backup = undefined
    }
  }

  private end(key: string, { leader, followers }: Search): void {
    this.searches.delete(key)
    const withinMs = this.getWakeWindowMs(followers.size)
    for (const seeker of [leader, ...followers]) seeker.onNodesReachable(withinMs)
  }

  private expireAcceptances(nowMs: number): void {
    for (const [node, { atMs }] of this.acceptances)
      if (nowMs - atMs > REACHABLE_MS) this.acceptances.delete(node)
  }
}
