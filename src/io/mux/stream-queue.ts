import type { Stream } from '#core/yamux/stream.ts'
import { PacedQueue } from '../net/limits/paced-queue.ts'
import { SMALL_BODY_BYTES } from './buffer-budget.ts'

export const STREAMS_PER_ITERATION = 64

/**
 * Holds the new streams that an agent has no CPU time for yet. Its listeners take turns.
 *
 * A stream is acknowledged only when it starts. Nodes of every version limit their unacknowledged
 * streams, so this queue stays short, and the rest of the load waits on the nodes.
 */
export class StreamQueue extends PacedQueue<() => void> {
  constructor() {
    super((start) => start(), undefined, { size: STREAMS_PER_ITERATION })
  }

  /** Calls `accept`, which must attach a handler or reset the stream, when it is its turn. */
  defer(stream: Stream, listener: string, accept: () => void): void {
    const chunks: Uint8Array[] = []
    const start = (): void => {
      this.remove(entry)
      accept()
      stream.acknowledge?.()
      const bytes = chunks.length > 1 ? Buffer.concat(chunks) : chunks[0]
      if (bytes !== undefined) stream.redeliver?.(bytes)
    }
    const entry = this.add(start, [listener])
    stream.isAckDeferred = true
    stream.attach({
      data: (bytes) => {
        chunks.push(bytes)
        // The memory budget can refuse an upload only once it has started.
        if (stream.receivedBytes > SMALL_BODY_BYTES) start()
      },
      onEarlyEnd: start,
      end: () => {},
      drain: () => {},
      reset: () => void this.abandon(entry, performance.now()),
    })
  }
}
