import { DAY_MS } from '../../std/duration.ts'
import { shapeValidator } from '../../std/shape.ts'
import { TOMBSTONE_TTL_MS } from './record-set.ts'
import type { SharedRecord } from './record.ts'
import {
  type ReplacedVersions,
  coverAllUpTo,
  coversVersion,
  mergeReplacedVersions,
  parseReplaced,
} from './replaced-versions.ts'

/** A period in which a replica synced with no other replica for longer than the tombstone TTL. */
interface Absence {
  readonly fromMs: number
  readonly toMs: number
}

/**
 * A replica's sync history, used to keep deleted records from being resurrected.
 *
 * Tombstones expire after 30 days. A node that has not synced with a peer or the database for
 * longer than that (an *absence*) may hold a record that was deleted in the meantime, with no
 * tombstone left to override it. It does not matter whether the node was stopped or running alone.
 * The fact that a peer lacks the record proves nothing, because the peer may be new. It is proof
 * only if the peer is a *witness*: its replica existed before the absence and stayed in sync during
 * it.
 *
 *     this node    ────────┤ absence ├────    still holds the record
 *     a witness    ─────────────x─────────    lacks it, because it saw the deletion at x
 *     a new node                        ──    lacks it, because it never had it
 *
 * A returning node therefore keeps serving its old records until it syncs with a witness. It then
 * drops those that the witness lacks, except versions that cannot have reached the witness (see
 * `replaced`). A node that copies another node's records also inherits its history, so stale
 * records do not become trusted by being copied.
 *
 * If two nodes lose contact with each other, neither is a witness. A replica that is out of sync
 * therefore retains its tombstones (see `shouldRetainTombstones`).
 *
 * Timestamps are Unix time in ms. Releases before 0.4.0 know only `sinceMs` and `absence`.
 */
export interface History {
  /** When the replica was created, on this node or on the nodes that it was copied from. */
  readonly sinceMs: number
  /**
   * Set until the replica first syncs with another. Until then it has neither missed nor witnessed
   * any deletion.
   */
  readonly isLone?: true | undefined
  /**
   * When the replica was last in sync with its peers. Older releases and the database omit this,
   * which means "now".
   */
  readonly agreedAtMs?: number | undefined
  /** Bounds the versions that the replica may have seen superseded. Undefined means any version. */
  readonly replaced?: ReplacedVersions | undefined
  /** An absence that has not yet been reconciled with a witness. */
  readonly absence?: Absence | undefined
  /** The local GC watermark. Peers ignore it. */
  readonly horizon?: GcWatermark | undefined
}

/**
 * The GC watermark: a time that has certainly passed, because the clock has not shown an earlier
 * time during two days of uptime. Only data that expired before it may be purged. A clock that is
 * years ahead therefore erases nothing if it is corrected within two days of uptime, however long
 * the node is stopped in between.
 */
export interface GcWatermark {
  readonly certainMs: number
  /**
   * The next `certainMs`: the earliest time that the clock has shown during the uptime counted in
   * `ranMs`.
   */
  readonly lowestMs: number
  readonly ranMs: number
}

const WATERMARK_DELAY_MS = 2 * DAY_MS

/** Advances the watermark by `elapsedMs` of uptime, at the end of which the clock shows `nowMs`. */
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
 * The tolerance for sync times: shorter gaps are ignored, and two replicas whose absences began
 * within this window are considered to have stopped together. `agreedAtMs` can be up to an hour
 * stale after a crash, because an idle node persists it only once an hour.
 */
const SYNC_TOLERANCE_MS = 2 * 3_600_000

/** Whether the replica has synced with another recently, and the clock has not jumped since. */
export function isInSync({ agreedAtMs }: History, nowMs: number): boolean {
  return agreedAtMs !== undefined && Math.abs(nowMs - agreedAtMs) <= SYNC_TOLERANCE_MS
}

/**
 * Whether to retain expired tombstones, because a node may return that has missed them and for
 * which this replica would not be a witness.
 */
export function shouldRetainTombstones(history: History, nowMs: number): boolean {
  return history.isLone !== true && (history.absence !== undefined || !isInSync(history, nowMs))
}

/**
 * Returns the history as of `nowMs`, adding an absence if the last sync is older than the tombstone
 * TTL.
 */
export function getHistoryAsOf(history: History, nowMs: number): History {
  const { agreedAtMs = nowMs, absence } = history
  if (nowMs - agreedAtMs <= TOMBSTONE_TTL_MS) return history
  return { ...history, absence: { fromMs: absence?.fromMs ?? agreedAtMs, toMs: nowMs } }
}

/**
 * Whether the first replica was in sync during the second one's absence, and so saw the deletions
 * that the second one missed. A replica that had its own absence still qualifies if that absence
 * ended earlier or began clearly later.
 */
export function isWitness(witness: History, { absence: missed }: History): boolean {
  if (witness.isLone === true) return false
  if (missed === undefined || witness.sinceMs > missed.fromMs) return false
  const { absence: witnessAbsence } = witness
  if (witnessAbsence === undefined || witnessAbsence.toMs <= missed.fromMs) return true
  return (
    witnessAbsence.fromMs > missed.fromMs + SYNC_TOLERANCE_MS && witnessAbsence.fromMs < missed.toMs
  )
}

/**
 * Whether a record that an absent replica holds and its witness lacks may have been deleted. This
 * is false for recent records and records with an expiry, because the witness would still have
 * their tombstones.
 */
export function mayBeDeleted(
  record: SharedRecord,
  { absent, witness }: { readonly absent: History; readonly witness: History },
  nowMs: number,
): boolean {
  if (absent.absence === undefined || record.keptUntilMs !== undefined) return false
  const isOld = record.counter < Math.min(absent.absence.toMs, nowMs - TOMBSTONE_TTL_MS)
  return isOld && coversVersion(getReplacedVersions(witness, nowMs), record)
}

function getReplacedVersions({ replaced }: History, nowMs: number): ReplacedVersions {
  return replaced ?? coverAllUpTo(nowMs)
}

/**
 * Returns a replica's history after it has merged all records of another replica. Both histories
 * must be current (see `getHistoryAsOf`). An absence on either side remains unless the other side
 * is its witness.
 *
 * Two replicas that have both been out of sync learn nothing from each other about the rest of the
 * cluster. They count as in sync only once they have stayed connected for a while
 * (`hasStayedConnected`). Otherwise two old machines that are switched on for a few minutes each
 * month would never be considered absent.
 */
export function mergeHistories(
  local: History,
  remote: History,
  { nowMs, hasStayedConnected }: { readonly nowMs: number; readonly hasStayedConnected: boolean },
): History {
  const times = [local, remote].flatMap(({ isLone, agreedAtMs = nowMs }) =>
    isLone ? [] : agreedAtMs,
  )
  const lastMs = times.length === 0 ? nowMs : Math.max(...times)
  const isOutOfSync = nowMs - lastMs > SYNC_TOLERANCE_MS && !hasStayedConnected
  return {
    sinceMs: Math.min(local.sinceMs, remote.sinceMs),
    agreedAtMs: isOutOfSync ? lastMs : nowMs,
    replaced: mergeReplacedVersions(
      getReplacedVersions(local, nowMs),
      getReplacedVersions(remote, nowMs),
    ),
    absence: expireAbsence(mergeAbsences(local, remote), nowMs),
    horizon: local.horizon,
  }
}

function mergeAbsences(local: History, remote: History): Absence | undefined {
  if (isWitness(remote, local)) return remote.absence
  return local.absence ?? (isWitness(local, remote) ? undefined : remote.absence)
}

/**
 * Returns the absence if it still applies. An absence expires after 30 days without a witness: the
 * replica is then treated as the cluster, and becomes a witness for nodes that are still away. An
 * absence caused only by a fast clock ends when the clock is corrected.
 */
function expireAbsence(absence: Absence | undefined, nowMs: number): Absence | undefined {
  if (absence === undefined || nowMs - absence.toMs > TOMBSTONE_TTL_MS) return undefined
  if (absence.toMs <= nowMs) return absence
  return nowMs - absence.fromMs > TOMBSTONE_TTL_MS ? { ...absence, toMs: nowMs } : undefined
}

const parseFields = shapeValidator({
  sinceMs: 'integer',
  agreedAtMs: 'integer?',
  replaced: 'object?',
  absence: 'object?',
  horizon: 'object?',
})
const parseAbsence = shapeValidator({ fromMs: 'integer', toMs: 'integer' })
const parseWatermark = shapeValidator({
  certainMs: 'integer',
  lowestMs: 'integer',
  ranMs: 'integer',
})

/** Parses a history from a file or a peer. Returns undefined if there is none, as with 0.2.0. */
export function parseHistory(value: unknown): History | undefined {
  const fields = parseFields(value)
  if (fields === undefined) return undefined
  const { sinceMs, agreedAtMs, replaced, absence, horizon } = fields
  return {
    sinceMs,
    isLone: (value as History).isLone === true ? true : undefined,
    agreedAtMs,
    replaced: parseReplaced(replaced),
    absence: parseAbsence(absence),
    horizon: parseWatermark(horizon),
  }
}
