import { clientNetwork } from './client-network.ts'

/**
 * Windows grow only while their growth and the held bytes take less than this share of a limit, so
 * that readers that stop at a large window cannot use it up.
 */
export const GROWN_SHARE = 1 / 4

/** An eviction goes down to this share of the limit, so that the next one is not due at once. */
const KEPT_SHARE = 7 / 8

/** Bytes that wait for a reader, mostly those of one stream. */
export interface Holder {
  readonly heldBytes: number
  /** The address of the client that they count for; '' if it is not known. */
  readonly client: string
  /** When the reader took bytes last, or began to fall behind. */
  readonly movedMs: number
  /** Ends the request, which releases the bytes. `limit` is the one that was exceeded. */
  evict(limit: 'own' | 'budget'): void
}

/** A session or a connection. */
export interface HolderSet {
  readonly heldBytes: number
  holders(): Iterable<Holder>
}

/** A limit on unconsumed bytes that sessions and connections share. */
export interface HeldBudget {
  /** Makes the holders of a set known, until `leave`. */
  join?(set: HolderSet): void
  leave?(set: HolderSet): void
  /** Counts bytes that were received or, if negative, consumed. This may evict any holder. */
  hold(byteCount: number, nowMs: number): void
  /** Counts the growth of a window, or its return if negative. Returns false to refuse it. */
  grow(byteCount: number): boolean
}

/** The holders of one client. */
export interface Holdings {
  heldBytes: number
  readonly holders: Holder[]
}

export function holdingsByClient(holders: Iterable<Holder>): Map<string, Holdings> {
  const byClient = new Map<string, Holdings>()
  for (const holder of holders) {
    if (holder.heldBytes === 0) continue
    const client = clientNetwork(holder.client)
    const holdings = byClient.get(client) ?? { heldBytes: 0, holders: [] }
    holdings.heldBytes += holder.heldBytes
    holdings.holders.push(holder)
    byClient.set(client, holdings)
  }
  return byClient
}

/**
 * The holders to evict, in this order, when a set exceeds `bytesMax`.
 *
 * A peer may fill the first window of a stream without asking, so flow control cannot always wait,
 * and then a stream has to go. That must not be the one whose bytes happen to arrive: it may be a
 * bystander's. The client that holds the most loses a stream, again and again. Of its streams, the
 * one goes first that has held the most bytes for the longest time.
 */
export function evictions(set: HolderSet, bytesMax: number, nowMs: number): Holder[] {
  const burden = ({ heldBytes, movedMs }: Holder): number =>
    heldBytes * Math.max(1, nowMs - movedMs)
  /** `clientBytes` is what its client still holds when it is this holder's turn. */
  const ranked: { holder: Holder; clientBytes: number }[] = []
  for (const holdings of holdingsByClient(set.holders()).values()) {
    let clientBytes = holdings.heldBytes
    for (const holder of holdings.holders.sort((a, b) => burden(b) - burden(a))) {
      ranked.push({ holder, clientBytes })
      clientBytes -= holder.heldBytes
    }
  }
  ranked.sort((a, b) => b.clientBytes - a.clientBytes || burden(b.holder) - burden(a.holder))
  const evicted: Holder[] = []
  let excessBytes = set.heldBytes - bytesMax * KEPT_SHARE
  for (const { holder } of ranked) {
    if (excessBytes <= 0) break
    excessBytes -= holder.heldBytes
    evicted.push(holder)
  }
  return evicted
}
