import { setTimeout as wait } from 'node:timers/promises'
import type { TunnelGroup } from '#sdk/tunnels/tunnel-group.ts'

type Tunnels = Pick<TunnelGroup, 'countUpstreams' | 'getSessions'>

const QUERY_INTERVAL_MS = 1_000
/** A node counts a new tunnel slightly before the listener does, so a surplus is checked twice. */
const CONFIRMATION_DELAY_MS = 300
/** How long the cluster may keep counting a tunnel that this listener has lost. */
export const LOST_TUNNEL_MS = 30_000

/** Detects that an endpoint has more tunnels in the cluster than this listener opened. */
export class DuplicateDetector {
  private readonly tunnels: Tunnels
  private hasDuplicate = false
  private nextQueryMs = 0
  private sessions: ReturnType<Tunnels['getSessions']> = []

  constructor(tunnels: Tunnels) {
    this.tunnels = tunnels
  }

  /** Returns the latest result, querying the node first if that is due. */
  async check(): Promise<boolean> {
    const sessions = this.tunnels.getSessions()
    // A session that sent GoAway was not lost. The search for a second node closes many of those.
    if (this.sessions.some((session) => !session.hasSentGoAway && !sessions.includes(session)))
      this.nextQueryMs = performance.now() + LOST_TUNNEL_MS
    this.sessions = sessions
    if (performance.now() < this.nextQueryMs) return this.hasDuplicate
    this.hasDuplicate =
      (await this.hasSurplus()) &&
      (await wait(CONFIRMATION_DELAY_MS).then(async () => this.hasSurplus()))
    this.nextQueryMs = performance.now() + QUERY_INTERVAL_MS
    return this.hasDuplicate
  }

  private async hasSurplus(): Promise<boolean> {
    return ((await this.tunnels.countUpstreams()) ?? 0) > this.tunnels.getSessions().length
  }
}
