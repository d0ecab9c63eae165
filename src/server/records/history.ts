import { shaped } from '../../std/shape.ts'
import { DELETIONS_KEPT_MS } from './record-set.ts'
import type { SharedRecord } from './record.ts'

/** A time in which no holder of a set ran, longer than deletions are kept. */
export interface Absence {
  readonly fromMs: number
  readonly toMs: number
}

/**
 * How far back a set of records can be trusted. After an absence, a record from before it may have
 * been deleted, and the deletion forgotten everywhere. Only a witness can tell:
 *
 *     this node    ────────┤ absence ├────    holds a record from before
 *     a witness    ─────────────x─────────    ran on: if it lacks the record, that was deleted
 *     a new node                        ──    lacks it, too, which proves nothing
 *
 * A node that takes the records of another one takes its history with them. Times are in
 * milliseconds since 1970.
 */
export interface History {
  /** Since when the set exists, on this node or on those that it came from. */
  readonly sinceMs: number
  readonly absence?: Absence | undefined
}

/** Nodes that stopped within so long of each other stopped together. They note the time hourly. */
const TOGETHER_MS = 2 * 3_600_000

/** The history of a set that was saved last at `savedAtMs`, and is read now. */
export function resumed(history: History, savedAtMs: number, nowMs: number): History {
  if (nowMs - savedAtMs <= DELETIONS_KEPT_MS) return history
  return { sinceMs: history.sinceMs, absence: { fromMs: savedAtMs, toMs: nowMs } }
}

/** Whether the set with the history `witness` has seen deletions that the other one missed. */
export function isWitness(witness: History, { absence: missed }: History): boolean {
  if (missed === undefined || witness.sinceMs > missed.fromMs) return false
  const { absence: own } = witness
  if (own === undefined || own.toMs <= missed.fromMs) return true
  return own.fromMs > missed.fromMs + TOGETHER_MS && own.fromMs < missed.toMs
}

/** Whether a record was written before the absence of a set. */
export function isFromBefore({ counter }: SharedRecord, { absence }: History): boolean {
  return absence !== undefined && counter < absence.toMs
}

/** The history of a set that has taken the records of another one. */
export function mergedHistory(own: History, other: History): History {
  const sinceMs = Math.min(own.sinceMs, other.sinceMs)
  if (isWitness(other, own)) return { sinceMs, absence: other.absence }
  return { sinceMs, absence: own.absence ?? (isWitness(own, other) ? undefined : other.absence) }
}

const parseStart = shaped({ sinceMs: 'integer', absence: 'object?' })
const parseAbsence = shaped({ fromMs: 'integer', toMs: 'integer' })

/** A history of a file or another node; undefined if there is none, as with 0.2.0. */
export function parseHistory(value: unknown): History | undefined {
  const history = parseStart(value)
  return history && { sinceMs: history.sinceMs, absence: parseAbsence(history.absence) }
}
