import type { RouteKey } from '../../../cluster/route-key.ts'

/** How long endpoints that are gone are remembered, and how many of them. */
export interface HistoryBounds {
  readonly rememberMs: number
  readonly goneMax: number
}

/** An endpoint that has an upstream somewhere, or had one. Times are in milliseconds since 1970. */
export interface EndpointRecord {
  readonly routeKey: RouteKey
  readonly firstSeenMs: number
  readonly onlineSinceMs: number
  /** Undefined while it has an upstream. */
  readonly goneSinceMs: number | undefined
}

/** An endpoint that is back within so long was not gone: its agent only connected anew. */
const GAP_MS = 10_000

/**
 * Since when each endpoint has an upstream, or has none any more. The table of nodes reports each
 * change; a node that starts merges the history of another one.
 *
 *     online   shop   first seen May 2, online since May 9
 *     gone     wiki   first seen May 3, gone since today      forgotten after a day
 */
export class EndpointHistory {
  private readonly bounds: HistoryBounds
  private readonly online = new Map<RouteKey, EndpointRecord>()
  /** The one that went first comes first. */
  private gone = new Map<RouteKey, EndpointRecord & { readonly goneSinceMs: number }>()

  constructor(bounds: HistoryBounds) {
    this.bounds = bounds
  }

  /** Called whenever an endpoint may have got its first upstream, or lost the last one. */
  changed(routeKey: RouteKey, isServed: boolean, nowMs: number): void {
    if (isServed) this.appeared(routeKey, nowMs)
    else this.disappeared(routeKey, nowMs)
    this.forget(nowMs)
  }

  get(routeKey: RouteKey, nowMs: number): EndpointRecord | undefined {
    this.forget(nowMs)
    return this.online.get(routeKey) ?? this.gone.get(routeKey)
  }

  /** Endpoints that are online, gone, or both. */
  *records(state: 'online' | 'gone' | 'all', nowMs: number): Generator<EndpointRecord> {
    this.forget(nowMs)
    if (state !== 'gone') yield* this.online.values()
    if (state !== 'online') yield* this.gone.values()
  }

  /**
   * Adds what another node knows from before this one started. Whether an endpoint is online, each
   * node knows by itself: one that is not known here yet counts as gone just now.
   */
  merge(records: Iterable<EndpointRecord>, nowMs: number): void {
    for (const record of records) this.learn(record, nowMs)
    this.gone = new Map([...this.gone].sort(([, a], [, b]) => a.goneSinceMs - b.goneSinceMs))
    this.forget(nowMs)
  }

  private learn(record: EndpointRecord, nowMs: number): void {
    const { routeKey } = record
    const online = this.online.get(routeKey)
    const gone = this.gone.get(routeKey)
    const known = online ?? gone ?? record
    const firstSeenMs = Math.min(record.firstSeenMs, known.firstSeenMs)
    if (online === undefined) {
      const goneSinceMs = gone?.goneSinceMs ?? record.goneSinceMs ?? nowMs
      this.gone.set(routeKey, { ...known, firstSeenMs, goneSinceMs })
      return
    }
    // Online there, too: since the earlier of both times.
    const isOnline = record.goneSinceMs === undefined
    const onlineSinceMs = isOnline
      ? Math.min(record.onlineSinceMs, online.onlineSinceMs)
      : online.onlineSinceMs
    this.online.set(routeKey, { ...online, firstSeenMs, onlineSinceMs })
  }

  private appeared(routeKey: RouteKey, nowMs: number): void {
    if (this.online.has(routeKey)) return
    const known = this.gone.get(routeKey)
    this.gone.delete(routeKey)
    const wasShort = known !== undefined && nowMs - known.goneSinceMs < GAP_MS
    this.online.set(routeKey, {
      routeKey,
      firstSeenMs: known?.firstSeenMs ?? nowMs,
      onlineSinceMs: wasShort ? known.onlineSinceMs : nowMs,
      goneSinceMs: undefined,
    })
  }

  private disappeared(routeKey: RouteKey, nowMs: number): void {
    const record = this.online.get(routeKey)
    if (record === undefined) return
    this.online.delete(routeKey)
    this.gone.set(routeKey, { ...record, goneSinceMs: nowMs })
  }

  /** Drops endpoints that are gone for too long, and the oldest of too many. */
  private forget(nowMs: number): void {
    const { rememberMs, goneMax } = this.bounds
    for (const [routeKey, { goneSinceMs }] of this.gone) {
      if (this.gone.size <= goneMax && nowMs - goneSinceMs <= rememberMs) return
      this.gone.delete(routeKey)
    }
  }
}
