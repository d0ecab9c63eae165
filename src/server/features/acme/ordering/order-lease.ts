import type { Timers } from '#io/net/loop/timers.ts'
import type { RecordStore } from '../../../state/records/record-store.ts'

const LEASE_NAME = 'acme'

/** The lease TTL. After a crash, ordering pauses for up to this long. */
export const LEASE_TTL_MS = 10_000
/** The minimum interval between lease renewals. More frequent calls return the cached result. */
const RENEW_INTERVAL_MS = 2_000
/** The holder steps down this long before the lease expires, in case its timer fires late. */
const EXPIRY_MARGIN_MS = 1_000

/**
 * The lease that lets one node order certificates for the cluster. A node holds the lease only
 * while it has work, so an idle cluster writes nothing. The holder must keep calling
 * `acquireOrRenew`.
 *
 * A term is an uninterrupted period during which this node holds the lease. Each term has an
 * AbortSignal, which aborts when the node releases the lease, loses it to another node, or fails to
 * renew it in time. The renewal deadline is measured on the local clock, starting before the
 * request is sent. The signal therefore aborts before another node can acquire the lease, even if
 * the record backend is unreachable. A crashed node's lease simply expires.
 *
 * The lease provides no fencing. A request that is already in flight may take effect after the term
 * ends, as may the work of a process that stalls for longer than EXPIRY_MARGIN_MS. Without a
 * database, each side of a network partition grants its own lease. A certificate may then be
 * ordered twice, which counts against the CA's rate limits, but both certificates are valid.
 */
export class OrderLease {
  private readonly records: Pick<RecordStore, 'acquireLease'>
  private readonly nodeId: string
  private readonly timers: Timers
  private term: { readonly controller: AbortController; cancel: () => void } | undefined
  private lastRequestMs = -Infinity

  constructor(records: Pick<RecordStore, 'acquireLease'>, nodeId: string, timers: Timers) {
    this.records = records
    this.nodeId = nodeId
    this.timers = timers
  }

  get isHeld(): boolean {
    return this.term !== undefined
  }

  /**
   * Acquires or renews the lease. Returns the current term's signal, or undefined if this node does
   * not hold the lease. May reject with a RecordError, in which case the current term continues
   * until its deadline.
   */
  async acquireOrRenew(): Promise<AbortSignal | undefined> {
    const { records, nodeId, timers } = this
    const nowMs = timers.nowMs()
    if (nowMs < this.lastRequestMs + RENEW_INTERVAL_MS) return this.term?.controller.signal
    this.lastRequestMs = nowMs
    if (!(await records.acquireLease(LEASE_NAME, nodeId, LEASE_TTL_MS))) {
      this.endTerm()
      return undefined
    }
    this.term?.cancel()
    const cancel = timers.after(nowMs + LEASE_TTL_MS - EXPIRY_MARGIN_MS - timers.nowMs(), () =>
      this.endTerm(),
    )
    this.term = { controller: this.term?.controller ?? new AbortController(), cancel }
    return this.term.controller.signal
  }

  /** Ends the term and releases the lease. If the write fails, the lease is left to expire. */
  async release(): Promise<void> {
    if (!this.isHeld) return
    this.endTerm()
    this.lastRequestMs = -Infinity
    await this.records.acquireLease(LEASE_NAME, this.nodeId, 0).catch(() => false)
  }

  private endTerm(): void {
    this.term?.cancel()
    this.term?.controller.abort()
    this.term = undefined
  }
}
