import type { RecordId } from '../../records/record.ts'

/** A run is split at this length, so that an insertion moves few items. */
const RUN_MAX = 512

/**
 * The ids of records, in the order of `idOf`. It is the same on every node and in every release,
 * so any node can continue a walk after an id that another one has named.
 *
 *     runs   [ a  c  d ] [ f  g ] [ k  m  p ]      each is sorted, and none is empty
 */
export class RecordOrder {
  private readonly runs: RecordId[][] = []

  /** Does nothing if it has the id. */
  add(id: RecordId): void {
    const { runs } = this
    const [at, place] = this.placeAfter(id)
    const run = runs[at]
    if (run === undefined) return void runs.push([id])
    if (place > 0 && !isBefore(run[place - 1] as RecordId, id)) return
    run.splice(place, 0, id)
    if (run.length === RUN_MAX) runs.splice(at + 1, 0, run.splice(RUN_MAX / 2))
  }

  /** Yields the ids whose `idOf` is greater than `cursor`. Nothing may be added meanwhile. */
  *after(cursor: string): Generator<RecordId> {
    const [kind = ''] = cursor.split('\n', 1)
    const [first, place] = this.placeAfter({ kind, key: cursor.slice(kind.length + 1) })
    yield* this.runs[first]?.slice(place) ?? []
    for (let at = first + 1; at < this.runs.length; at++) yield* this.runs[at] as RecordId[]
  }

  /** The run in which an id belongs, and the place of its first greater id. */
  private placeAfter(id: RecordId): readonly [run: number, place: number] {
    const at = Math.max(0, countBefore(this.runs, (run) => isBefore(id, run[0] as RecordId)) - 1)
    return [at, countBefore(this.runs[at] ?? [], (other) => isBefore(id, other))]
  }
}

/** A binary search: how many items come before the first one that `isPast` holds for. */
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
