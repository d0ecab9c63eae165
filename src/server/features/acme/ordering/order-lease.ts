import type { Timers } from '../../../../net/loop/timers.ts'
import type { RecordStore } from '../../../records/record-store.ts'

const LEASE = 'acme'

/** Orders of a node that crashed rest for so long. */
export const LEASE_MS = 10_000
const RENEW_MS = 2_000
/** The holder stops so much sooner than another node can begin. */
const MARGIN_MS = 1_000

/**
 * The right to order for the cluster. A node holds it only while it has work, so a cluster that has
 * its certificates writes nothing. The signal of a term aborts before the lease can pass to another
 * node, also when the keeper is out of reach.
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

  /** Takes or renews it; undefined while another node has it. Rejects with a RecordError. */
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

  /** Gives it back. If that fails, it runs out. */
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
