import type { RecordId } from '../../records/record.ts'

/** A chunk is split when it reaches this length, which keeps insertions cheap. */
const RUN_MAX = 512

/**
 * A sorted set of record IDs, ordered by `formatRecordId`. The order is the same on every node and
 * in every release, so any node can resume from a cursor that another node returned.
 *
 *     chunks   [ a  c  d ] [ f  g ] [ k  m  p ]      each is sorted and non-empty
 */
export class RecordOrder {
  private readonly runs: RecordId[][] = []

  /** Inserts an ID. Does nothing if it is already present. */
  add(id: RecordId): void {
    const { runs } = this
    const [at, place] = this.placeAfter(id)
    const run = runs[at]
    if (run === undefined) return void runs.push([id])
    if (place > 0 && !isBefore(run[place - 1] as RecordId, id)) return
    run.splice(place, 0, id)
    if (run.length === RUN_MAX) runs.splice(at + 1, 0, run.splice(RUN_MAX / 2))
  }

  /** Yields the IDs that sort after `cursor`. Do not add IDs while iterating. */
  *after(cursor: string): Generator<RecordId> {
    const [kind = ''] = cursor.split('\n', 1)
    const [first, place] = this.placeAfter({ kind, key: cursor.slice(kind.length + 1) })
    yield* this.runs[first]?.slice(place) ?? []
    for (let at = first + 1; at < this.runs.length; at++) yield* this.runs[at] as RecordId[]
  }

  /**
   * Returns the chunk that an ID belongs in, and the position of the first greater ID in that
   * chunk.
   */
  private placeAfter(id: RecordId): readonly [run: number, place: number] {
    const at = Math.max(0, countBefore(this.runs, (run) => isBefore(id, run[0] as RecordId)) - 1)
    return [at, countBefore(this.runs[at] ?? [], (other) => isBefore(id, other))]
  }
}

/** Uses binary search to find the index of the first item for which `isPast` is true. */
function countBefore<Item>(items: readonly Item[], isPast: (item: Item) => boolean): number {
  let low = 0
  for (let high = items.length; low < high;) {
    const middle = (low + high) >>> 1
    if (isPast(items[middle] as Item)) high = middle
    else low = middle + 1
  }
  return low
}

function isBefore(a: RecordId, b: RecordId): boolean {
  return a.kind === b.kind ? a.key < b.key : a.kind < b.kind
}
