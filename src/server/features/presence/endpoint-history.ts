import type { RouteKey } from '#core/routing-table/route-key.ts'
import { tenantPrefix } from '../../base/tenants/route-key.ts'

/** The retention time and the maximum number of offline endpoints in the history. */
export interface HistoryLimits {
  readonly retentionMs: number
  readonly offlineEndpointsMax: number
}

/** An endpoint that has, or recently had, an upstream on some node. Times are Unix time in ms. */
export interface EndpointRecord {
  readonly routeKey: RouteKey
  readonly firstSeenMs: number
  readonly onlineSinceMs: number
  /** When the endpoint went offline. Undefined while it is online. */
  readonly goneSinceMs: number | undefined
}

/** An outage shorter than this counts as an agent reconnect and does not reset `onlineSinceMs`. */
const RECONNECT_GRACE_MS = 10_000

/**
 * Tracks when each endpoint came online or went offline. The cluster table reports each change, and
 * a starting node merges in the history of its peers.
 *
 *     online    shop   first seen May 2, online since May 9
 *     offline   wiki   first seen May 3, offline since today      evicted after a day
 */
export class EndpointHistory {
  private readonly limits: HistoryLimits
  private readonly onlineEndpoints = new Map<RouteKey, EndpointRecord>()
  /** The offline endpoints, in the order in which they went offline. */
  private offlineEndpoints = new Map<RouteKey, EndpointRecord & { readonly goneSinceMs: number }>()

  constructor(limits: HistoryLimits) {
    this.limits = limits
  }

  /** Called whenever an endpoint may have gained its first upstream or lost its last one. */
  update(routeKey: RouteKey, isServed: boolean, nowMs: number): void {
    if (isServed) this.markOnline(routeKey, nowMs)
    else this.markOffline(routeKey, nowMs)
    this.evictExpired(nowMs)
  }

  get(routeKey: RouteKey, nowMs: number): EndpointRecord | undefined {
    this.evictExpired(nowMs)
    return this.onlineEndpoints.get(routeKey) ?? this.offlineEndpoints.get(routeKey)
  }

  /** Yields the endpoints in the given state. */
  *records(state: 'online' | 'gone' | 'all', nowMs: number): Generator<EndpointRecord> {
    this.evictExpired(nowMs)
    if (state !== 'gone') yield* this.onlineEndpoints.values()
    if (state !== 'online') yield* this.offlineEndpoints.values()
  }

  /** Forgets what happened to a tenant's endpoints before `startMs`. */
  forgetTenant(tenantId: string, startMs: number): void {
    const isAffected = ({ routeKey, firstSeenMs }: EndpointRecord): boolean =>
      firstSeenMs < startMs && routeKey.startsWith(tenantPrefix(tenantId))
    for (const [routeKey, record] of this.offlineEndpoints)
      if (isAffected(record)) this.offlineEndpoints.delete(routeKey)
    for (const [routeKey, record] of this.onlineEndpoints) {
      if (!isAffected(record)) continue
      const onlineSinceMs = Math.max(record.onlineSinceMs, startMs)
      this.onlineEndpoints.set(routeKey, { ...record, firstSeenMs: onlineSinceMs, onlineSinceMs })
    }
  }

  /**
   * Merges a peer's history from before this node started. Only this node's own observations decide
   * whether an endpoint is online. An endpoint that only the peer sees as online is therefore
   * recorded as having just gone offline.
   */
  merge(records: Iterable<EndpointRecord>, nowMs: number): void {
    for (const record of records) this.mergeRecord(record, nowMs)
    this.offlineEndpoints = new Map(
      [...this.offlineEndpoints].sort(([, a], [, b]) => a.goneSinceMs - b.goneSinceMs),
    )
    this.evictExpired(nowMs)
  }

  private mergeRecord(record: EndpointRecord, nowMs: number): void {
    const { routeKey } = record
    const onlineRecord = this.onlineEndpoints.get(routeKey)
    const offlineRecord = this.offlineEndpoints.get(routeKey)
    const existingRecord = onlineRecord ?? offlineRecord ?? record
    const firstSeenMs = Math.min(record.firstSeenMs, existingRecord.firstSeenMs)
    if (onlineRecord === undefined) {
      const goneSinceMs = offlineRecord?.goneSinceMs ?? record.goneSinceMs ?? nowMs
      this.offlineEndpoints.set(routeKey, { ...existingRecord, firstSeenMs, goneSinceMs })
      return
    }
    // If the endpoint is online at the peer too, keep the earlier start time.
    const isOnlineAtPeer = record.goneSinceMs === undefined
    const onlineSinceMs = isOnlineAtPeer
      ? Math.min(record.onlineSinceMs, onlineRecord.onlineSinceMs)
      : onlineRecord.onlineSinceMs
    this.onlineEndpoints.set(routeKey, { ...onlineRecord, firstSeenMs, onlineSinceMs })
  }

  private markOnline(routeKey: RouteKey, nowMs: number): void {
    if (this.onlineEndpoints.has(routeKey)) return
    const offlineRecord = this.offlineEndpoints.get(routeKey)
    this.offlineEndpoints.delete(routeKey)
    const isReconnect =
      offlineRecord !== undefined && nowMs - offlineRecord.goneSinceMs < RECONNECT_GRACE_MS
    this.onlineEndpoints.set(routeKey, {
      routeKey,
      firstSeenMs: offlineRecord?.firstSeenMs ?? nowMs,
      onlineSinceMs: isReconnect ? offlineRecord.onlineSinceMs : nowMs,
      goneSinceMs: undefined,
    })
  }

  private markOffline(routeKey: RouteKey, nowMs: number): void {
    const record = this.onlineEndpoints.get(routeKey)
    if (record === undefined) return
    this.onlineEndpoints.delete(routeKey)
    this.offlineEndpoints.set(routeKey, { ...record, goneSinceMs: nowMs })
  }

  /**
   * Evicts endpoints that have been offline for too long, and the oldest ones beyond the size
   * limit.
   */
  private evictExpired(nowMs: number): void {
    const { retentionMs, offlineEndpointsMax } = this.limits
    for (const [routeKey, { goneSinceMs }] of this.offlineEndpoints) {
      if (this.offlineEndpoints.size <= offlineEndpointsMax && nowMs - goneSinceMs <= retentionMs)
        return
      this.offlineEndpoints.delete(routeKey)
    }
  }
}
