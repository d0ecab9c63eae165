import { WindowCounter } from '#std/window-counter.ts'
import type { ConnectionConfig } from './config.ts'

/** Per-second limits for frames that are nearly free for the peer to send (§10.5). */
export const FLOOD_LIMITS = {
  /** PING frames. Clients that estimate bandwidth send one per RTT. */
  ping: 10_000,
  /**
   * SETTINGS frames, which may iterate over all streams. A frame counts as one event, plus one for
   * every 16 settings in it.
   */
  settings: 1_000,
  /**
   * Requests rejected for exceeding a limit. A client may send a few before it receives our
   * SETTINGS.
   */
  refusal: 2_000,
  /** DATA frames that are smaller than any gRPC message and do not end a stream. */
  tinyData: 30_000,
  /** PRIORITY, 1xx, unknown frame types, frames on closed streams, unsolicited WINDOW_UPDATEs. */
  noop: 30_000,
  /**
   * Decoded header bytes in excess of a normal compression ratio (an HPACK bomb). The limit is low
   * because a busy event loop decodes fewer bytes per second, and an attack must still be detected
   * then.
   */
  expansion: 4 * 1024 * 1024,
} as const satisfies Record<string, number>

/**
 * The kinds of flood that are rate-limited. The limit for `reset` is configurable (`resetsMax`).
 */
export type FloodKind = keyof typeof FLOOD_LIMITS | 'reset'

/** The flood kinds that a client can trigger through a proxy or service; see `isShared`. */
const CLIENT_TRIGGERED_KINDS: ReadonlySet<FloodKind> = new Set([
  'ping',
  'refusal',
  'tinyData',
  'expansion',
  'reset',
])

/** Each DATA frame sent permits two WINDOW_UPDATEs: one for the stream, one for the connection. */
const WINDOW_UPDATES_PER_FRAME = 2
const EXPECTED_WINDOW_UPDATES_MAX = 100_000

/** Rate-limits frames that are cheap to send, to detect floods. */
export class FloodGuard {
  private readonly counters: Partial<Record<FloodKind, WindowCounter>> = {}
  private readonly resetsMax: number
  private readonly isShared: boolean
  private expectedWindowUpdates = 0

  constructor({ resetsMax, isShared }: Pick<ConnectionConfig, 'resetsMax' | 'isShared'>) {
    this.resetsMax = resetsMax
    this.isShared = isShared
  }

  /** Records events. Returns false if they exceed the limit. */
  allow(kind: FloodKind, nowMs: number, events: number): boolean {
    if (this.isShared && CLIENT_TRIGGERED_KINDS.has(kind)) return true
    const counter = (this.counters[kind] ??= new WindowCounter())
    return counter.add(nowMs, events) <= (kind === 'reset' ? this.resetsMax : FLOOD_LIMITS[kind])
  }

  /** Records that a DATA frame was sent, which the peer may answer with WINDOW_UPDATEs. */
  recordDataSent(): void {
    this.expectedWindowUpdates = Math.min(
      EXPECTED_WINDOW_UPDATES_MAX,
      this.expectedWindowUpdates + WINDOW_UPDATES_PER_FRAME,
    )
  }

  /**
   * Records a WINDOW_UPDATE. Returns false if it is unsolicited: the peer has sent more updates
   * than our DATA frames justify.
   */
  recordWindowUpdate(): boolean {
    if (this.expectedWindowUpdates === 0) return false
    this.expectedWindowUpdates -= 1
    return true
  }
}
