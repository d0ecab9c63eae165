import { WindowCounter } from '../std/window-counter.ts'
import type { ConnectionConfig } from './config.ts'

/** Things that cost the peer almost nothing, and how many it may send per second (§10.5). */
export const FLOOD_LIMITS = {
  /** Clients that measure the bandwidth send one per round trip. */
  ping: 10_000,
  /** Each frame counts once, and once more for 16 settings in it. It may visit every stream. */
  settings: 1_000,
  /** Requests beyond a limit. A client may send them before it knows the limit. */
  refusal: 2_000,
  /** DATA that is shorter than any message of gRPC, and does not end a stream. */
  tinyData: 30_000,
  /** PRIORITY, 1xx, unknown types, frames for closed streams, and credit that nothing earned. */
  noop: 30_000,
  /**
   * Bytes of heads beyond what honest compression yields. It must be well below what a client can
   * have decoded in its share of a busy event loop.
   */
  expansion: 4 * 1024 * 1024,
} as const satisfies Record<string, number>

/** The limit of `reset` is configured. */
export type FloodKind = keyof typeof FLOOD_LIMITS | 'reset'

/** The kinds that a client can cause through a proxy or a service; see `isShared`. */
const OF_CLIENTS: ReadonlySet<FloodKind> = new Set([
  'ping',
  'refusal',
  'tinyData',
  'expansion',
  'reset',
])

/** A frame of DATA earns a WINDOW_UPDATE for its stream and one for the connection. */
const UPDATES_PER_FRAME = 2
const EARNED_UPDATES_MAX = 100_000

/** Counts cheap frames. */
export class FloodGuard {
  private readonly counters: Partial<Record<FloodKind, WindowCounter>> = {}
  private readonly resetsMax: number
  private readonly isShared: boolean
  private earnedUpdates = 0

  constructor({ resetsMax, isShared }: Pick<ConnectionConfig, 'resetsMax' | 'isShared'>) {
    this.resetsMax = resetsMax
    this.isShared = isShared
  }

  /** Counts events. Returns false if they exceed the limit. */
  admits(kind: FloodKind, nowMs: number, events: number): boolean {
    if (this.isShared && OF_CLIENTS.has(kind)) return true
    const counter = (this.counters[kind] ??= new WindowCounter())
    return counter.add(nowMs, events) <= (kind === 'reset' ? this.resetsMax : FLOOD_LIMITS[kind])
  }

  /** Records a frame of DATA, for which the peer may return credit. */
  earnUpdates(): void {
    this.earnedUpdates = Math.min(EARNED_UPDATES_MAX, this.earnedUpdates + UPDATES_PER_FRAME)
  }

  /** Records a WINDOW_UPDATE. Returns false if nothing earned it. */
  spendUpdate(): boolean {
    if (this.earnedUpdates === 0) return false
    this.earnedUpdates -= 1
    return true
  }
}
