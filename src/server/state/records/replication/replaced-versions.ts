import { shapeValidator } from '#std/shape.ts'
import type { SharedRecord } from '../store/record.ts'

/**
 * A version vector that holds, for each writing node, an upper bound on the version counters that a
 * replica has overwritten or deleted. The vector is kept after the tombstones are purged. If the
 * replica lacks a version above this bound, that version was never received, rather than deleted.
 *
 * This works because each writer's counters increase, and because a replica merges another
 * replica's vector only together with all of its records. Only versions without an expiry are
 * tracked: any other version is purged no later than the version that replaced it.
 */
export interface ReplacedVersions {
  /**
   * The default version counter bound, which applies to every writer, including those not listed in
   * `writers`.
   */
  readonly floor: number
  /**
   * Per-node version counter bounds that exceed `floor`. Only the nodes with the highest counters
   * are listed.
   */
  readonly writers: readonly Writer[]
}

type Writer = Pick<SharedRecord, 'nodeId' | 'counter'>

/**
 * The maximum number of version vector entries. Every write-ahead log line includes the vector, and
 * a node with a random ID adds an entry on each restart.
 */
const WRITERS_MAX = 24

/**
 * Returns a bound that covers every version up to `floor`. Used for replicas that keep no version
 * vector, such as the database.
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

const parseVectorShape = shapeValidator({ floor: 'integer', writers: 'list' })
const parseWriter = shapeValidator({ nodeId: 'text', counter: 'integer' })

export function parseReplacedVersions(value: unknown): ReplacedVersions | undefined {
  const { floor, writers: rawWriters = [] } = parseVectorShape(value) ?? {}
  const writers = rawWriters.slice(0, WRITERS_MAX).flatMap((writer) => parseWriter(writer) ?? [])
  return floor === undefined || writers.length < rawWriters.length ? undefined : { floor, writers }
}
