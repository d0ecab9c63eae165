import { DAY_MS } from '#std/duration.ts'
import { shapeValidator } from '#std/shape.ts'
import { TOMBSTONE_TTL_MS } from '../store/record-set.ts'
import type { SharedRecord } from '../store/record.ts'
import {
  type ReplacedVersions,
  coverAllUpTo,
  coversVersion,
  mergeReplacedVersions,
  parseReplacedVersions,
} from './replaced-versions.ts'

/**
 * A period longer than the tombstone TTL during which a replica did not sync with any peer or
 * database.
 */
interface OfflinePeriod {
  readonly fromMs: number
  readonly toMs: number
}

/**
 * A replica's sync history, used to keep deleted records from being resurrected.
 *
 * Tombstones expire after 30 days. A node that does not sync with a peer or the database for longer
 * than that has an *absence*, whether it was stopped or partitioned. It may then hold a deleted
 * record whose tombstone has already been purged everywhere else.
 *
 * A record that is missing from a peer was not necessarily deleted, because the peer may be new.
 * The deletion is certain only if the peer is a *witness*: a replica that existed before the
 * absence and stayed in sync during it.
 *
 *     this node    ────────┤ absence ├────    still holds the record
 *     a witness    ─────────────x─────────    lacks it, because it saw the deletion at x
 *     a new node                        ──    lacks it, because it never had it
 *
 * A returning node therefore keeps serving its old records until it syncs with a witness. It then
 * drops the records that the witness does not have, except versions that cannot have reached the
 * witness (see `replaced`). A node that copies another node's records also inherits its history, so
 * copying does not make stale records trusted.
 *
 * If two nodes lose contact with each other, neither is a witness. A replica that is out of sync
 * therefore retains its tombstones (see `shouldRetainTombstones`).
 *
 * Timestamps are Unix time in ms. Files stored before 0.4.0 have only `sinceMs` and `absence`.
 */
export interface History {
  /**
   * When the replica was created. After a sync, this is the earliest creation time of the merged
   * replicas.
   */
  readonly sinceMs: number
  /**
   * True if the replica has never synced with a peer or the database. Such a replica can neither
   * have missed nor have seen another node's deletions.
   */
  readonly isLone?: true | undefined
  /**
   * The time of the replica's last sync. Old files and the database omit it, and are assumed
   * to be in sync.
   */
  readonly agreedAtMs?: number | undefined
  /**
   * A version vector of the record versions that this replica may have seen overwritten or deleted.
   * If undefined, every version is assumed to be covered.
   */
  readonly replaced?: ReplacedVersions | undefined
  /**
   * Set if the replica was out of sync for longer than the tombstone TTL and may still hold deleted
   * records.
   */
  readonly absence?: OfflinePeriod | undefined
  /** The local garbage collection watermark. Peers ignore this property. */
  readonly horizon?: GcWatermark | undefined
}

/**
 * The garbage collection watermark, which protects data from a wall clock that is too far ahead.
 * Only data that expired before `certainMs` may be purged.
 *
 * The watermark advances to a timestamp only after the clock has stayed at or past that timestamp
 * for two days of uptime. A wrong clock therefore deletes nothing if it is corrected within two
 * days of uptime. Downtime does not count.
 */
export interface GcWatermark {
  readonly certainMs: number
  /**
   * The candidate for the next watermark: the minimum wall-clock time observed in the current
   * two-day window. `ranMs` is the uptime elapsed in that window.
   */
  readonly lowestMs: number
  readonly ranMs: number
}

const WATERMARK_DELAY_MS = 2 * DAY_MS

/**
 * Returns the GC watermark after another `elapsedMs` of uptime. `nowMs` is the current wall-clock
 * time.
 */
export function advanceWatermark(
  watermark: GcWatermark | undefined,
  elapsedMs: number,
  nowMs: number,
): GcWatermark {
  const lowestMs = Math.min(watermark?.lowestMs ?? nowMs, nowMs)
  const ranMs = Math.round((watermark?.ranMs ?? 0) + elapsedMs)
  if (ranMs >= WATERMARK_DELAY_MS) return { certainMs: lowestMs, lowestMs: nowMs, ranMs: 0 }
  return { certainMs: Math.min(watermark?.certainMs ?? 0, nowMs), lowestMs, ranMs }
}

/**
 * The tolerance when comparing sync times. A replica counts as in sync if its last sync is at most
 * this old. Two replicas count as having stopped together if their last syncs are at most this far
 * apart. The tolerance must exceed one hour, because an idle node persists its last sync time only
 * hourly.
 */
const SYNC_TOLERANCE_MS = 2 * 3_600_000

/**
 * Whether the replica's last sync was within the tolerance of `nowMs`. A clock jump also makes this
 * false.
 */
export function isInSync({ agreedAtMs }: History, nowMs: number): boolean {
  return agreedAtMs !== undefined && Math.abs(nowMs - agreedAtMs) <= SYNC_TOLERANCE_MS
}

/**
 * Whether to keep tombstones past their TTL. An out-of-sync replica must keep them, because it has
 * no other way to prove its deletions to a node that reconnects.
 */
export function shouldRetainTombstones(history: History, nowMs: number): boolean {
  return history.isLone !== true && (history.absence !== undefined || !isInSync(history, nowMs))
}

/**
 * Returns the history as of `nowMs`. If the last sync is older than the tombstone TTL, the result
 * records that gap as `absence`.
 */
export function getHistoryAsOf(history: History, nowMs: number): History {
  const { agreedAtMs = nowMs, absence } = history
  if (nowMs - agreedAtMs <= TOMBSTONE_TTL_MS) return history
  return { ...history, absence: { fromMs: absence?.fromMs ?? agreedAtMs, toMs: nowMs } }
}

/**
 * Whether `reference` stayed in sync while the other replica was offline, and therefore saw the
 * deletions that the other replica missed. If `reference` has an offline period too, that period
 * must either end before the other replica's period starts, or start during it and more than
 * SYNC_TOLERANCE_MS later.
 */
export function isAuthoritativeFor(
  reference: History,
  { absence: otherAbsence }: History,
): boolean {
  if (reference.isLone === true) return false
  if (otherAbsence === undefined || reference.sinceMs > otherAbsence.fromMs) return false
  const { absence: referenceAbsence } = reference
  if (referenceAbsence === undefined || referenceAbsence.toMs <= otherAbsence.fromMs) return true
  return (
    referenceAbsence.fromMs > otherAbsence.fromMs + SYNC_TOLERANCE_MS &&
    referenceAbsence.fromMs < otherAbsence.toMs
  )
}

/**
 * Whether a record may have been deleted while a replica was offline. Call this for a record that
 * the returning replica (`absent`) has and the up-to-date replica (`reference`) does not. Always
 * false for recent records and records with an expiry, whose tombstones would still exist.
 */
export function mayHaveBeenDeleted(
  record: SharedRecord,
  { absent, reference }: { readonly absent: History; readonly reference: History },
  nowMs: number,
): boolean {
  if (absent.absence === undefined || record.keptUntilMs !== undefined) return false
  const isOrderStale = record.counter < Math.min(absent.absence.toMs, nowMs - TOMBSTONE_TTL_MS)
  return isOrderStale && coversVersion(getReplacedVersions(reference, nowMs), record)
}

function getReplacedVersions({ replaced }: History, nowMs: number): ReplacedVersions {
  return replaced ?? coverAllUpTo(nowMs)
}

/**
 * Returns the local replica's history after a full sync with a remote replica. Both histories must
 * be current (see `getHistoryAsOf`). An offline period (`absence`) on one side is cleared only if
 * the other side stayed in sync during that period.
 *
 * If both replicas are out of sync, syncing with each other says nothing about the rest of the
 * cluster. They count as in sync again only after staying connected for a while
 * (`hasStayedConnected`). Otherwise two old machines that are switched on for a few minutes each
 * month would never be detected as stale.
 */
export function mergeHistories(
  localHistory: History,
  remote: History,
  { nowMs, hasStayedConnected }: { readonly nowMs: number; readonly hasStayedConnected: boolean },
): History {
  const syncTimes = [localHistory, remote].flatMap(({ isLone, agreedAtMs = nowMs }) =>
    isLone ? [] : agreedAtMs,
  )
  const lastSyncMs = syncTimes.length === 0 ? nowMs : Math.max(...syncTimes)
  const isOutOfSync = nowMs - lastSyncMs > SYNC_TOLERANCE_MS && !hasStayedConnected
  return {
    sinceMs: Math.min(localHistory.sinceMs, remote.sinceMs),
    agreedAtMs: isOutOfSync ? lastSyncMs : nowMs,
    replaced: mergeReplacedVersions(
      getReplacedVersions(localHistory, nowMs),
      getReplacedVersions(remote, nowMs),
    ),
    absence: expireOfflinePeriod(mergeOfflinePeriods(localHistory, remote), nowMs),
    horizon: localHistory.horizon,
  }
}

function mergeOfflinePeriods(localHistory: History, remote: History): OfflinePeriod | undefined {
  if (isAuthoritativeFor(remote, localHistory)) return remote.absence
  return (
    localHistory.absence ?? (isAuthoritativeFor(localHistory, remote) ? undefined : remote.absence)
  )
}

/**
 * Returns the offline period, or undefined if it no longer applies. The period is forgotten after
 * 30 days without contact with an up-to-date replica, and this replica then becomes authoritative.
 * An offline period caused only by a fast clock is discarded once the clock is corrected.
 */
function expireOfflinePeriod(
  absence: OfflinePeriod | undefined,
  nowMs: number,
): OfflinePeriod | undefined {
  if (absence === undefined || nowMs - absence.toMs > TOMBSTONE_TTL_MS) return undefined
  if (absence.toMs <= nowMs) return absence
  return nowMs - absence.fromMs > TOMBSTONE_TTL_MS ? { ...absence, toMs: nowMs } : undefined
}

const parseHistoryShape = shapeValidator({
  sinceMs: 'integer',
  agreedAtMs: 'integer?',
  replaced: 'object?',
  absence: 'object?',
  horizon: 'object?',
})
const parseOfflinePeriod = shapeValidator({ fromMs: 'integer', toMs: 'integer' })
const parseWatermark = shapeValidator({
  certainMs: 'integer',
  lowestMs: 'integer',
  ranMs: 'integer',
})

/**
 * Parses a sync history from a file or a peer. Returns undefined if it is malformed or missing.
 */
export function parseHistory(value: unknown): History | undefined {
  const fields = parseHistoryShape(value)
  if (fields === undefined) return undefined
  const { sinceMs, agreedAtMs, replaced, absence, horizon } = fields
  return {
    sinceMs,
    isLone: (value as History).isLone === true ? true : undefined,
    agreedAtMs,
    replaced: parseReplacedVersions(replaced),
    absence: parseOfflinePeriod(absence),
    horizon: parseWatermark(horizon),
  }
}
