import type { Timers } from '../../../../net/loop/timers.ts'
import type { RecordStore } from '../../../records/record-store.ts'

const LEASE = 'acme'

/** How long the lease lasts without a renewal. After a crash, orders pause for up to this long. */
export const LEASE_MS = 10_000
/** How often `hold` asks the records. Calls in between return the last result. */
const RENEW_MS = 2_000
/** The holder gives up this long before the lease expires, in case its timer fires late. */
const MARGIN_MS = 1_000

/**
 * The right to order certificates for the cluster. A node holds it only while it has work, so an
 * idle cluster writes nothing. The holder must keep calling `hold`, which renews the lease.
 *
 * A term is the time for which this node holds the lease without a break, and it has one
 * AbortSignal. The signal aborts when the node releases the lease, finds that another node has it,
 * or has not renewed it in time. That deadline runs on the node's own clock from before its
 * request, so the signal aborts before the lease can pass on, even if the records' backend is
 * unreachable. The lease of a node that crashes expires by itself.
 *
 * The lease is not a fence. A request that was already sent may take effect after the term, and so
 * may the work of a process that stalls for longer than MARGIN_MS. Without a database, each side of
 * a partition grants a lease of its own. A name may then be ordered twice, which counts against the
 * authority's rate limits, but either certificate is valid.
 */
export class OrderLease {
  private readonly records: Pick<RecordStore, 'lease'>
  private readonly nodeId: string
  private readonly timers: Timers
  private term: { readonly ending: AbortController; cancel: () => void } | undefined
  private askedMs = -Infinity

  constructor(records: Pick<RecordStore, 'lease'>, nodeId: string, timers: Timers) {
    this.records = records
    this.nodeId = nodeId
    this.timers = timers
  }

  get isHeld(): boolean {
    return this.term !== undefined
  }

  /**
   * Takes or renews the lease, and resolves with the signal of the term; with undefined if this
   * node does not have the lease. Rejects with a RecordError; a current term then lasts until its
   * deadline.
   */
  async hold(): Promise<AbortSignal | undefined> {
    const { records, nodeId, timers } = this
    const nowMs = timers.nowMs()
    if (nowMs < this.askedMs + RENEW_MS) return this.term?.ending.signal
    this.askedMs = nowMs
    if (!(await records.lease(LEASE, nodeId, LEASE_MS))) {
      this.end()
      return undefined
    }
    this.term?.cancel()
    const cancel = timers.after(nowMs + LEASE_MS - MARGIN_MS - timers.nowMs(), () => this.end())
    this.term = { ending: this.term?.ending ?? new AbortController(), cancel }
    return this.term.ending.signal
  }

  /** Ends the term and releases the lease. If the write fails, the lease expires by itself. */
  async release(): Promise<void> {
    if (!this.isHeld) return
    this.end()
    this.askedMs = -Infinity
    await this.records.lease(LEASE, this.nodeId, 0).catch(() => false)
  }

  private end(): void {
    this.term?.cancel()
    this.term?.ending.abort()
    this.term = undefined
  }
}
