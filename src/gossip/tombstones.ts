import { BoundedMap } from '../std/bounded-map.ts'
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
    const existing = this.byId.get(tombstone.id)
    if (existing !== undefined && isRedundant(existing, tombstone)) return
    const left = tombstone.left || (existing?.left === true && isTerminatedBy(tombstone, existing))
    this.byId.delete(tombstone.id)
    this.byId.set(tombstone.id, { ...tombstone, left })
  }

  /** Removes tombstones created before `cutoffMs`. */
  expire(cutoffMs: number): void {
    for (const tombstone of this.byId.values()) {
      if (tombstone.since >= cutoffMs) return
      this.byId.delete(tombstone.id)
    }
  }
}

function isRedundant(existing: Tombstone, next: Tombstone): boolean {
  if (existing.generation === next.generation && next.left && !existing.left) return false
  return existing.left
    ? existing.generation >= next.generation
    : compareIncarnations(existing, next) >= 0
}
