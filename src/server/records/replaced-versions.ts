import { shaped } from '../../std/shape.ts'
import type { SharedRecord } from './record.ts'

/**
 * What remains of deletions after they are forgotten: a bound on the versions that a set has
 * replaced. A version above the bound cannot have been deleted there; it has never arrived.
 *
 * It is a version vector. That works because the counters of one writer rise, and because a set
 * takes another's vector only together with all its records. Only versions without an end count:
 * any other is forgotten no later than what has replaced it.
 */
export interface ReplacedVersions {
  /** The bound for all writers. It stands in for whatever is not known exactly. */
  readonly floor: number
  /** Higher bounds, for the writers with the highest ones. */
  readonly writers: readonly Writer[]
}

type Writer = Pick<SharedRecord, 'nodeId' | 'counter'>

/** Each line of the log carries them, and a random node id is a new writer at each start. */
const WRITERS_MAX = 24

/** Of a set that keeps no account, as the database and older releases: it may be anything. */
export function allUntil(floor: number): ReplacedVersions {
  return { floor, writers: [] }
}

export function covers({ floor, writers }: ReplacedVersions, version: Writer): boolean {
  const isAbove = ({ nodeId, counter }: Writer) =>
    nodeId === version.nodeId && counter >= version.counter
  return version.counter <= floor || writers.some(isAbove)
}

export function joined(one: ReplacedVersions, other: ReplacedVersions): ReplacedVersions {
  const floor = Math.max(one.floor, other.floor)
  const writers = [...one.writers, ...other.writers]
    .filter(({ counter }) => counter > floor)
    .sort((a, b) => b.counter - a.counter)
    .filter((writer, i, all) => all.findIndex(({ nodeId }) => nodeId === writer.nodeId) === i)
    .map(({ nodeId, counter }) => ({ nodeId, counter }))
  return { floor: writers[WRITERS_MAX]?.counter ?? floor, writers: writers.slice(0, WRITERS_MAX) }
}

const parseMembers = shaped({ floor: 'integer', writers: 'list' })
const parseWriter = shaped({ nodeId: 'text', counter: 'integer' })

export function parseReplaced(value: unknown): ReplacedVersions | undefined {
  const { floor, writers: sent = [] } = parseMembers(value) ?? {}
  const writers = sent.slice(0, WRITERS_MAX).flatMap((writer) => parseWriter(writer) ?? [])
  return floor === undefined || writers.length < sent.length ? undefined : { floor, writers }
}
