import type { RecordId } from '../../state/records/store/record.ts'

/** A chunk is split when it reaches this length, which keeps insertions cheap. */
const IDS_PER_CHUNK_MAX = 512

/**
 * A sorted set of record IDs, ordered by `formatRecordId`. The order is the same on every node and
 * in every release, so any node can resume from a cursor that another node returned.
 *
 *     chunks   [ a  c  d ] [ f  g ] [ k  m  p ]      each is sorted and non-empty
 */
export class SortedRecordIds {
  private readonly chunks: RecordId[][] = []

  /** Inserts an ID. Does nothing if it is already present. */
  add(id: RecordId): void {
    const { chunks } = this
    const [chunkIndex, position] = this.findPositionAfter(id)
    const chunk = chunks[chunkIndex]
    if (chunk === undefined) return void chunks.push([id])
    if (position > 0 && !isBefore(chunk[position - 1] as RecordId, id)) return
    chunk.splice(position, 0, id)
    if (chunk.length === IDS_PER_CHUNK_MAX)
      chunks.splice(chunkIndex + 1, 0, chunk.splice(IDS_PER_CHUNK_MAX / 2))
  }

  /** Yields the IDs that sort after `cursor`. Do not add IDs while iterating. */
  *iterateAfter(cursor: string): Generator<RecordId> {
    const [kind = ''] = cursor.split('\n', 1)
    const [firstChunkIndex, position] = this.findPositionAfter({
      kind,
      key: cursor.slice(kind.length + 1),
    })
    yield* this.chunks[firstChunkIndex]?.slice(position) ?? []
    for (let chunkIndex = firstChunkIndex + 1; chunkIndex < this.chunks.length; chunkIndex++)
      yield* this.chunks[chunkIndex] as RecordId[]
  }

  /**
   * Returns the chunk that an ID belongs in, and the position of the first greater ID in that
   * chunk.
   */
  private findPositionAfter(id: RecordId): readonly [run: number, place: number] {
    const chunkIndex = Math.max(
      0,
      findPartitionPoint(this.chunks, (chunk) => isBefore(id, chunk[0] as RecordId)) - 1,
    )
    return [
      chunkIndex,
      findPartitionPoint(this.chunks[chunkIndex] ?? [], (other) => isBefore(id, other)),
    ]
  }
}

/** Uses binary search to find the index of the first item for which `isPast` is true. */
function findPartitionPoint<Item>(items: readonly Item[], isPast: (item: Item) => boolean): number {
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
