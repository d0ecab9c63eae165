import { clientNetwork } from './client-network.ts'

/**
 * Receive windows may grow only while their total growth plus the buffered bytes is below this
 * fraction of the buffer limit. This keeps stalled readers with large windows from exhausting the
 * limit.
 */
export const WINDOW_GROWTH_FRACTION = 1 / 4

/**
 * Eviction reduces buffered bytes to this fraction of the limit, so that it is not triggered again
 * immediately.
 */
const LOW_WATERMARK_FRACTION = 7 / 8

/** An object that buffers received bytes for a reader, usually a stream. */
export interface BufferHolder {
  readonly bufferedBytes: number
  /** The client IP to which the bytes are attributed, or '' if unknown. */
  readonly client: string
  /** When the reader last consumed data, or started to fall behind. */
  readonly lastProgressAtMs: number
  /**
   * Aborts the request to free its buffer. `limit` says which limit was exceeded: per-connection
   * (`own`) or shared (`budget`).
   */
  evict(limit: 'own' | 'budget'): void
}

/** The streams and other objects that buffer data for one tunnel session or HTTP/2 connection. */
export interface BufferHolderSet {
  /** The index among the budget's registered sets. Only the budget writes it. */
  budgetSlot?: number | undefined
  readonly bufferedBytes: number
  holders(): Iterable<BufferHolder>
}

/** How sparingly a stream's peer gets flow-control credit. See CreditThrottle. */
export type MemoryPressure = 'none' | 'moderate' | 'high'

/** A limit on the bytes that wait for a reader, shared by sessions and connections. */
export interface ReceiveBudget {
  /** Registers a connection's streams as eviction candidates, until `unregister` is called. */
  register?(holderSet: BufferHolderSet): void
  unregister?(holderSet: BufferHolderSet): void
  /**
   * Adjusts the count of buffered bytes: positive when received, negative when consumed. An
   * increase may evict any stream.
   */
  adjustBufferedBytes(byteCount: number, nowMs: number): void
  /**
   * Reserves memory for receive window growth, or releases it if `byteCount` is negative. Returns
   * false if the growth is denied.
   */
  grow(byteCount: number): boolean
  /** Like `adjustBufferedBytes`, for unsent bytes. Any eviction follows the current call stack. */
  adjustQueuedBytes?(byteCount: number): void
  adjustStreamCount?(change: number): void
  getPressure?(client: string): MemoryPressure
}

/** One client's buffering streams and their total buffered bytes. */
export interface ClientBuffers {
  bufferedBytes: number
  readonly holders: BufferHolder[]
}

export function groupByClient(holders: Iterable<BufferHolder>): Map<string, ClientBuffers> {
  const buffersByClient = new Map<string, ClientBuffers>()
  for (const holder of holders) {
    if (holder.bufferedBytes === 0) continue
    const client = clientNetwork(holder.client)
    const clientBuffers = buffersByClient.get(client) ?? { bufferedBytes: 0, holders: [] }
    clientBuffers.bufferedBytes += holder.bufferedBytes
    clientBuffers.holders.push(holder)
    buffersByClient.set(client, clientBuffers)
  }
  return buffersByClient
}

/**
 * Selects the streams to evict, in order, when the buffered bytes exceed `bytesMax`.
 *
 * A peer may always fill a stream's initial window, so backpressure alone cannot enforce the limit
 * and some streams must be reset. The stream that received data last is not necessarily the cause.
 * Streams are instead evicted from the client that buffers the most, starting with the stream that
 * has buffered the most bytes for the longest time.
 */
export function selectEvictions(
  holderSet: BufferHolderSet,
  bytesMax: number,
  nowMs: number,
): BufferHolder[] {
  const excessBytes = holderSet.bufferedBytes - bytesMax * LOW_WATERMARK_FRACTION
  return selectLargest(holderSet.holders(), excessBytes, nowMs)
}

/** Selects streams that hold `byteCount` bytes together, in the order of `selectEvictions`. */
export function selectLargest(
  holders: Iterable<BufferHolder>,
  byteCount: number,
  nowMs: number,
): BufferHolder[] {
  const evictionScore = ({ bufferedBytes, lastProgressAtMs }: BufferHolder): number =>
    bufferedBytes * Math.max(1, nowMs - lastProgressAtMs)
  /**
   * The eviction candidates. `clientBytes` is the total that the holder's client still buffers once
   * its higher-scoring holders are evicted.
   */
  const candidates: { holder: BufferHolder; clientBytes: number }[] = []
  for (const clientBuffers of groupByClient(holders).values()) {
    let clientBytes = clientBuffers.bufferedBytes
    for (const holder of clientBuffers.holders.sort(
      (a, b) => evictionScore(b) - evictionScore(a),
    )) {
      candidates.push({ holder, clientBytes })
      clientBytes -= holder.bufferedBytes
    }
  }
  candidates.sort(
    (a, b) => b.clientBytes - a.clientBytes || evictionScore(b.holder) - evictionScore(a.holder),
  )
  const evictions: BufferHolder[] = []
  let excessBytes = byteCount
  for (const { holder } of candidates) {
    if (excessBytes <= 0) break
    excessBytes -= holder.bufferedBytes
    evictions.push(holder)
  }
  return evictions
}
