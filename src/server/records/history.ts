import { shaped } from '../../std/shape.ts'
import { DELETIONS_KEPT_MS } from './record-set.ts'
import type { SharedRecord } from './record.ts'

/** A period in which a set's node did not run, and which was longer than deletions are kept. */
interface Absence {
  readonly fromMs: number
  readonly toMs: number
}

/**
 * Says how far back a set of records can be trusted.
 *
 * Nodes forget a deletion after 30 days. A node that was stopped for longer may therefore hold a
 * record that was deleted meanwhile, with no deletion left anywhere to overrule it. That another
 * node lacks the record proves nothing by itself, because that node may be new. It is proof only if
 * that node is a *witness*: its set existed before the absence, and was in use during it.
 *
 *     this node    ────────┤ absence ├────    still holds the record
 *     a witness    ─────────────x─────────    lacks it, because it saw the deletion at x
 *     a new node                        ──    lacks it, because it never had it
 *
 * So a node that returns keeps serving its old records until it meets a witness, and then drops
 * those that the witness lacks. A node that copies another node's records also inherits its
 * history, so that old records do not become trusted by being copied. Times are in milliseconds
 * since 1970.
 */
export interface History {
  /** When the set was created, on this node or on the nodes that it was copied from. */
  readonly sinceMs: number
  /** An absence that no witness has cleared up yet. */
  readonly absence?: Absence | undefined
}

/**
 * Two nodes whose absences began within this time count as having stopped together. The start of an
 * absence can be an hour off, because an idle node saves the time only once an hour.
 */
const TOGETHER_MS = 2 * 3_600_000

/** Returns the history of a set that was last saved at `savedAtMs` and is loaded at `nowMs`. */
export function resumed(history: History, savedAtMs: number, nowMs: number): History {
  if (nowMs - savedAtMs <= DELETIONS_KEPT_MS) return history
  return { sinceMs: history.sinceMs, absence: { fromMs: savedAtMs, toMs: nowMs } }
}

/**
 * Whether the first set was in use during the absence of the second, and so saw deletions that the
 * second one missed. A set with an absence of its own still counts if that absence had ended
 * before, or began clearly later.
 */
export function isWitness(witness: History, { absence: missed }: History): boolean {
  if (missed === undefined || witness.sinceMs > missed.fromMs) return false
  const { absence: own } = witness
  if (own === undefined || own.toMs <= missed.fromMs) return true
  return own.fromMs > missed.fromMs + TOGETHER_MS && own.fromMs < missed.toMs
}

/** Whether a record was written before the set returned from its absence. */
export function isFromBefore({ counter }: SharedRecord, { absence }: History): boolean {
  return absence !== undefined && counter < absence.toMs
}

/**
 * Returns the history of a set after it has merged another one. An absence of either set remains,
 * unless the other set is its witness.
 */
export function mergedHistory(own: History, other: History): History {
  const sinceMs = Math.min(own.sinceMs, other.sinceMs)
  if (isWitness(other, own)) return { sinceMs, absence: other.absence }
  return { sinceMs, absence: own.absence ?? (isWitness(own, other) ? undefined : other.absence) }
}

const parseStart = shaped({ sinceMs: 'integer', absence: 'object?' })
const parseAbsence = shaped({ fromMs: 'integer', toMs: 'integer' })

/** Parses a history from a file or another node. Undefined if there is none: 0.2.0 writes none. */
export function parseHistory(value: unknown): History | undefined {
  const history = parseStart(value)
  return history && { sinceMs: history.sinceMs, absence: parseAbsence(history.absence) }
}
