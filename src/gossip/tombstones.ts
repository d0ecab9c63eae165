import { BoundedMap } from '../std/bounded-map.ts'
import { TOMBSTONES_MAX } from './config.ts'
import { compareIncarnations, isOver, type Ended, type Incarnation } from './incarnation.ts'

/** Records that an incarnation is dead or has left. */
export interface Tombstone extends Ended {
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
    return tombstone !== undefined && isOver(incarnation, tombstone)
  }

  /** Adds a tombstone, unless a newer one already exists for the node. */
  bury(tombstone: Tombstone): void {
    const known = this.byId.get(tombstone.id)
    if (known !== undefined && isKnown(known, tombstone)) return
    const left = tombstone.left || (known?.left === true && isOver(tombstone, known))
    this.byId.delete(tombstone.id)
    this.byId.set(tombstone.id, { ...tombstone, left })
  }

  /** Removes tombstones created before `cutoffMs`. */
  expire(before: number): void {
    for (const tombstone of this.byId.values()) {
      if (tombstone.since >= before) return
      this.byId.delete(tombstone.id)
    }
  }
}

function isKnown(known: Tombstone, next: Tombstone): boolean {
  if (known.generation === next.generation && next.left && !known.left) return false
  return known.left ? known.generation >= next.generation : compareIncarnations(known, next) >= 0
}
