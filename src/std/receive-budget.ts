import { clientNetwork } from './client-network.ts'

/**
 * Windows may grow only while their growth plus the buffered bytes stays below this fraction of the
 * limit, so that stalled readers with large windows cannot exhaust it.
 */
export const WINDOW_GROWTH_FRACTION = 1 / 4

/** Eviction frees memory down to this fraction of the limit, so it does not recur immediately. */
const LOW_WATERMARK_FRACTION = 7 / 8

/** Something that buffers received bytes for a reader, usually a stream. */
export interface BufferHolder {
  readonly heldBytes: number
  /** The client IP to which the bytes are attributed, or '' if unknown. */
  readonly client: string
  /** When the reader last consumed data, or started to fall behind. */
  readonly lastProgressMs: number
  /**
   * Aborts the request to free its bytes. `limit` says whether the per-connection limit (`own`) or
   * the shared budget was exceeded.
   */
  evict(limit: 'own' | 'budget'): void
}

/** The buffer holders of one tunnel session or HTTP/2 connection. */
export interface BufferHolderSet {
  readonly heldBytes: number
  holders(): Iterable<BufferHolder>
}

/** A limit on received but unconsumed bytes, shared by sessions and connections. */
export interface ReceiveBudget {
  /** Registers a set's holders as eviction candidates, until `leave` is called. */
  join?(set: BufferHolderSet): void
  leave?(set: BufferHolderSet): void
  /** Records bytes received or, if negative, consumed. This may evict any holder. */
  hold(byteCount: number, nowMs: number): void
  /**
   * Reserves memory for window growth, or releases it if negative. Returns false to deny growth.
   */
  grow(byteCount: number): boolean
}

/** One client's buffer holders and their total size. */
export interface ClientBuffers {
  heldBytes: number
  readonly holders: BufferHolder[]
}

export function groupByClient(holders: Iterable<BufferHolder>): Map<string, ClientBuffers> {
  const byClient = new Map<string, ClientBuffers>()
  for (const holder of holders) {
    if (holder.heldBytes === 0) continue
    const client = clientNetwork(holder.client)
    const buffers = byClient.get(client) ?? { heldBytes: 0, holders: [] }
    buffers.heldBytes += holder.heldBytes
    buffers.holders.push(holder)
    byClient.set(client, buffers)
  }
  return byClient
}

/**
 * Selects the holders to evict, in order, when a set exceeds `bytesMax`.
 *
 * A peer may fill a stream's initial window without asking, so backpressure is not always enough
 * and a stream must be reset. The stream that happened to receive data last may be innocent.
 * Instead, streams are repeatedly taken from the client that buffers the most, starting with the
 * one that has buffered the most bytes for the longest time.
 */
export function selectEvictions(
  set: BufferHolderSet,
  bytesMax: number,
  nowMs: number,
): BufferHolder[] {
  const cost = ({ heldBytes, lastProgressMs }: BufferHolder): number =>
    heldBytes * Math.max(1, nowMs - lastProgressMs)
  /** `clientBytes` is what the client would still buffer just before this holder is evicted. */
  const ranked: { holder: BufferHolder; clientBytes: number }[] = []
  for (const buffers of groupByClient(set.holders()).values()) {
    let clientBytes = buffers.heldBytes
    for (const holder of buffers.holders.sort((a, b) => cost(b) - cost(a))) {
      ranked.push({ holder, clientBytes })
      clientBytes -= holder.heldBytes
    }
  }
  ranked.sort((a, b) => b.clientBytes - a.clientBytes || cost(b.holder) - cost(a.holder))
  const evicted: BufferHolder[] = []
  let excessBytes = set.heldBytes - bytesMax * LOW_WATERMARK_FRACTION
  for (const { holder } of ranked) {
    if (excessBytes <= 0) break
    excessBytes -= holder.heldBytes
    evicted.push(holder)
  }
  return evicted
}
