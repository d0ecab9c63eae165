import { DAY_MS } from '../../std/duration.ts'
import { shaped } from '../../std/shape.ts'
import { DELETIONS_KEPT_MS } from './record-set.ts'
import type { SharedRecord } from './record.ts'
import {
  type ReplacedVersions,
  allUntil,
  covers,
  joined,
  parseReplaced,
} from './replaced-versions.ts'

/** A period in which a set was in touch with no other, for longer than deletions are kept. */
interface Absence {
  readonly fromMs: number
  readonly toMs: number
}

/**
 * Says how far back a set of records can be trusted.
 *
 * Nodes forget a deletion after 30 days. A node that has not agreed with another node or the
 * database for longer may therefore hold a record that was deleted meanwhile, with no deletion left
 * to overrule it. It makes no difference whether the node was stopped or ran alone. That another
 * node lacks the record proves nothing by itself, because that node may be new. It is proof only if
 * that node is a *witness*: its set existed before the absence, and was in touch during it.
 *
 *     this node    ────────┤ absence ├────    still holds the record
 *     a witness    ─────────────x─────────    lacks it, because it saw the deletion at x
 *     a new node                        ──    lacks it, because it never had it
 *
 * So a node that returns keeps serving its old records until it meets a witness, and then drops
 * those that the witness lacks, except what cannot have reached it (`replaced`). A node that copies
 * another node's records also inherits its history, so that old records do not become trusted by
 * being copied.
 *
 * Of two nodes that lost touch with each other, neither is a witness. Therefore a set that is out
 * of touch does not forget its deletions (`keepsDeletions`).
 *
 * Times are in milliseconds since 1970. Releases before 0.4.0 know `sinceMs` and `absence` only.
 */
export interface History {
  /** When the set was created, on this node or on the nodes that it was copied from. */
  readonly sinceMs: number
  /** Set until the set first meets another one. It can have missed nothing, and seen nothing. */
  readonly isLone?: true | undefined
  /** When it last had all changes of the others. An older release and the database mean "now". */
  readonly agreedAtMs?: number | undefined
  /** Which versions the set may have seen replaced. Undefined means any. */
  readonly replaced?: ReplacedVersions | undefined
  /** An absence that no witness has cleared up yet. */
  readonly absence?: Absence | undefined
  /** This node's own; others ignore it. */
  readonly horizon?: Horizon | undefined
}

/**
 * A time that has certainly passed: the clock has not shown an earlier one during two days in which
 * the node ran. Only what ended before it may be destroyed. So a clock that is years ahead erases
 * nothing if it is corrected within two days of running, however long the node is stopped between.
 */
export interface Horizon {
  readonly certainMs: number
  /** The next `certainMs`: the earliest time that the clock has shown while `ranMs` was counted. */
  readonly lowestMs: number
  readonly ranMs: number
}

const CERTAIN_AFTER_MS = 2 * DAY_MS

/** Returns the horizon after `elapsedMs` of running time, at whose end the clock shows `nowMs`. */
export function advanced(horizon: Horizon | undefined, elapsedMs: number, nowMs: number): Horizon {
  const lowestMs = Math.min(horizon?.lowestMs ?? nowMs, nowMs)
  const ranMs = Math.round((horizon?.ranMs ?? 0) + elapsedMs)
  if (ranMs >= CERTAIN_AFTER_MS) return { certainMs: lowestMs, lowestMs: nowMs, ranMs: 0 }
  return { certainMs: Math.min(horizon?.certainMs ?? 0, nowMs), lowestMs, ranMs }
}

/**
 * A shorter gap does not count, and two sets whose absences began within this time have stopped
 * together. `agreedAtMs` can be an hour off after a crash: an idle node saves it only once an hour.
 */
const TOGETHER_MS = 2 * 3_600_000

/** Whether the set has agreed with another a short time ago, by a clock that has not jumped. */
export function isInTouch({ agreedAtMs }: History, nowMs: number): boolean {
  return agreedAtMs !== undefined && Math.abs(nowMs - agreedAtMs) <= TOGETHER_MS
}

/** Whether a node may return that lacks this set's deletions, and finds no witness in it. */
export function keepsDeletions(history: History, nowMs: number): boolean {
  return history.isLone !== true && (history.absence !== undefined || !isInTouch(history, nowMs))
}

/** Returns the history with the absence that the time since its last agreement amounts to. */
export function asOf(history: History, nowMs: number): History {
  const { agreedAtMs = nowMs, absence } = history
  if (nowMs - agreedAtMs <= DELETIONS_KEPT_MS) return history
  return { ...history, absence: { fromMs: absence?.fromMs ?? agreedAtMs, toMs: nowMs } }
}

/**
 * Whether the first set was in touch during the absence of the second, and so saw deletions that
 * the second one missed. A set with an absence of its own still counts if that absence had ended
 * before, or began clearly later.
 */
export function isWitness(witness: History, { absence: missed }: History): boolean {
  if (witness.isLone === true) return false
  if (missed === undefined || witness.sinceMs > missed.fromMs) return false
  const { absence: own } = witness
  if (own === undefined || own.toMs <= missed.fromMs) return true
  return own.fromMs > missed.fromMs + TOGETHER_MS && own.fromMs < missed.toMs
}

/**
 * Whether a record of an absent set was deleted, given that its witness lacks it. A young record
 * was not, nor one with an end: the witness would still have the deletion.
 */
export function mayBeDeleted(
  record: SharedRecord,
  { absent, witness }: { readonly absent: History; readonly witness: History },
  nowMs: number,
): boolean {
  if (absent.absence === undefined || record.keptUntilMs !== undefined) return false
  const isOld = record.counter < Math.min(absent.absence.toMs, nowMs - DELETIONS_KEPT_MS)
  return isOld && covers(replacedOf(witness, nowMs), record)
}

function replacedOf({ replaced }: History, nowMs: number): ReplacedVersions {
  return replaced ?? allUntil(nowMs)
}

/**
 * Returns the history of a set after it has merged all of another one, which both are `asOf` now.
 * An absence of either set remains, unless the other set is its witness.
 *
 * Two sets that have both been out of touch learn nothing from each other about the rest of the
 * cluster. They count as in touch only once they have stayed together (`hasStayed`): otherwise two
 * old machines that are switched on for some minutes each month would never be absent.
 */
export function mergedHistory(
  own: History,
  other: History,
  { nowMs, hasStayed }: { readonly nowMs: number; readonly hasStayed: boolean },
): History {
  const times = [own, other].flatMap(({ isLone, agreedAtMs = nowMs }) => (isLone ? [] : agreedAtMs))
  const lastMs = times.length === 0 ? nowMs : Math.max(...times)
  const isApart = nowMs - lastMs > TOGETHER_MS && !hasStayed
  return {
    sinceMs: Math.min(own.sinceMs, other.sinceMs),
    agreedAtMs: isApart ? lastMs : nowMs,
    replaced: joined(replacedOf(own, nowMs), replacedOf(other, nowMs)),
    absence: remaining(mergedAbsence(own, other), nowMs),
    horizon: own.horizon,
  }
}

function mergedAbsence(own: History, other: History): Absence | undefined {
  if (isWitness(other, own)) return other.absence
  return own.absence ?? (isWitness(own, other) ? undefined : other.absence)
}

/**
 * An absence lapses when no witness has come for 30 days: the set is then the cluster, and a
 * witness for those that are still away. One that only a fast clock has made ends with its repair.
 */
function remaining(absence: Absence | undefined, nowMs: number): Absence | undefined {
  if (absence === undefined || nowMs - absence.toMs > DELETIONS_KEPT_MS) return undefined
  if (absence.toMs <= nowMs) return absence
  return nowMs - absence.fromMs > DELETIONS_KEPT_MS ? { ...absence, toMs: nowMs } : undefined
}

const parseMembers = shaped({
  sinceMs: 'integer',
  agreedAtMs: 'integer?',
  replaced: 'object?',
  absence: 'object?',
  horizon: 'object?',
})
const parseAbsence = shaped({ fromMs: 'integer', toMs: 'integer' })
const parseHorizon = shaped({ certainMs: 'integer', lowestMs: 'integer', ranMs: 'integer' })

/** Parses a history from a file or another node. Undefined if there is none: 0.2.0 writes none. */
export function parseHistory(value: unknown): History | undefined {
  const members = parseMembers(value)
  if (members === undefined) return undefined
  const { sinceMs, agreedAtMs, replaced, absence, horizon } = members
  return {
    sinceMs,
    isLone: (value as History).isLone === true ? true : undefined,
    agreedAtMs,
    replaced: parseReplaced(replaced),
    absence: parseAbsence(absence),
    horizon: parseHorizon(horizon),
  }
}
