import { shapeValidator } from '../../std/shape.ts'
import type { SharedRecord } from './record.ts'

/**
 * An upper bound on the versions that a replica has superseded, which outlives the tombstones
 * themselves. A version above the bound cannot have been deleted on that replica, so if it is
 * missing, it never arrived.
 *
 * This is a version vector. It works because each writer's counters increase, and because a replica
 * adopts another's vector only together with all its records. Only versions without an expiry are
 * tracked: any other version is purged no later than the version that replaced it.
 */
export interface ReplacedVersions {
  /**
   * A bound that applies to all writers. It is the conservative fallback for writers that are not
   * listed.
   */
  readonly floor: number
  /** Per-writer bounds above the floor, for the writers with the highest counters. */
  readonly writers: readonly Writer[]
}

type Writer = Pick<SharedRecord, 'nodeId' | 'counter'>

/**
 * Limits the vector's size, because every log line includes it and a node with a random ID becomes
 * a new writer on each restart.
 */
const WRITERS_MAX = 24

/**
 * Returns a bound that covers every version up to `floor`. Used for replicas that keep no version
 * vector, such as the database and older releases.
 */
export function coverAllUpTo(floor: number): ReplacedVersions {
  return { floor, writers: [] }
}

export function coversVersion({ floor, writers }: ReplacedVersions, version: Writer): boolean {
  const isCovering = ({ nodeId, counter }: Writer) =>
    nodeId === version.nodeId && counter >= version.counter
  return version.counter <= floor || writers.some(isCovering)
}

export function mergeReplacedVersions(
  left: ReplacedVersions,
  right: ReplacedVersions,
): ReplacedVersions {
  const floor = Math.max(left.floor, right.floor)
  const writers = [...left.writers, ...right.writers]
    .filter(({ counter }) => counter > floor)
    .sort((a, b) => b.counter - a.counter)
    .filter((writer, i, all) => all.findIndex(({ nodeId }) => nodeId === writer.nodeId) === i)
    .map(({ nodeId, counter }) => ({ nodeId, counter }))
  return { floor: writers[WRITERS_MAX]?.counter ?? floor, writers: writers.slice(0, WRITERS_MAX) }
}

const parseFields = shapeValidator({ floor: 'integer', writers: 'list' })
const parseWriter = shapeValidator({ nodeId: 'text', counter: 'integer' })

export function parseReplaced(value: unknown): ReplacedVersions | undefined {
  const { floor, writers: rawWriters = [] } = parseFields(value) ?? {}
  const writers = rawWriters.slice(0, WRITERS_MAX).flatMap((writer) => parseWriter(writer) ?? [])
  return floor === undefined || writers.length < rawWriters.length ? undefined : { floor, writers }
}
