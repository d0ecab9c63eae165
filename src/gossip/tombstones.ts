import { BoundedMap } from '../std/bounded-map.ts'
import { TOMBSTONES_MAX } from './config.ts'
import { compareIncarnations, isOver, type Ended, type Incarnation } from './incarnation.ts'

/** The record that an incarnation has ended. */
export interface Tombstone extends Ended {
  readonly id: string
  /**
   * The last address, contacted now and then because the node may only have been unreachable. '' if
   * unknown.
   */
  readonly address: string
  readonly since: number
}

/** The latest tombstone of each node id. At the maximum number the oldest is removed. */
export class Tombstones {
  /** Ordered by `since`, oldest first: a changed tombstone moves to the end. */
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

  /** Whether this incarnation is known to have ended. */
  covers(id: string, incarnation: Incarnation): boolean {
    const tombstone = this.byId.get(id)
    return tombstone !== undefined && isOver(incarnation, tombstone)
  }

  /** Records the end of an incarnation. An older end never replaces a newer one. */
  bury(tombstone: Tombstone): void {
    const known = this.byId.get(tombstone.id)
    if (known !== undefined && isKnown(known, tombstone)) return
    const left = tombstone.left || (known?.left === true && isOver(tombstone, known))
    this.byId.delete(tombstone.id)
    this.byId.set(tombstone.id, { ...tombstone, left })
  }

  /** Forgets tombstones older than `before`. */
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
