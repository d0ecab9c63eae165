import { BoundedMap } from '#std/bounded-map.ts'
import { TOMBSTONES_MAX } from './config.ts'
import {
  compareIncarnations,
  isTerminatedBy,
  type TerminatedIncarnation,
  type Incarnation,
} from './incarnation.ts'

/** Records that an incarnation is dead or has left. */
export interface Tombstone extends TerminatedIncarnation {
  readonly id: string
  /**
   * The node's last address, or '' if unknown. It is retried periodically, because the node may
   * only have been partitioned.
   */
  readonly address: string
  readonly since: number
}

/** Keeps the latest tombstone for each node ID. Evicts the oldest when full. */
export class Tombstones {
  /** Ordered by `since`, oldest first. An updated tombstone moves to the end. */
  private readonly byId = new BoundedMap<string, Tombstone>(TOMBSTONES_MAX)

  get size(): number {
    return this.byId.size
  }

  get(id: string): Tombstone | undefined {
    return this.byId.get(id)
  }

  values(): Iterable<Tombstone> {
    return this.byId.values()
  }

  /** Whether the incarnation is known to be dead or to have left. */
  covers(id: string, incarnation: Incarnation): boolean {
    const tombstone = this.byId.get(id)
    return tombstone !== undefined && isTerminatedBy(incarnation, tombstone)
  }

  /** Adds a tombstone, unless a newer one already exists for the node. */
  add(tombstone: Tombstone): void {
    const existingTombstone = this.byId.get(tombstone.id)
    if (existingTombstone !== undefined && isRedundant(existingTombstone, tombstone)) return
    const hasLeft =
      tombstone.hasLeft ||
      (existingTombstone?.hasLeft === true && isTerminatedBy(tombstone, existingTombstone))
    this.byId.delete(tombstone.id)
    this.byId.set(tombstone.id, { ...tombstone, hasLeft })
  }

  /** Removes tombstones created before `cutoffMs`. */
  expire(cutoffMs: number): void {
    for (const tombstone of this.byId.values()) {
      if (tombstone.since >= cutoffMs) return
      this.byId.delete(tombstone.id)
    }
  }
}

function isRedundant(existingTombstone: Tombstone, incoming: Tombstone): boolean {
  if (
    existingTombstone.generation === incoming.generation &&
    incoming.hasLeft &&
    !existingTombstone.hasLeft
  )
    return false
  return existingTombstone.hasLeft
    ? existingTombstone.generation >= incoming.generation
    : compareIncarnations(existingTombstone, incoming) >= 0
}
