import { describeError } from '../../std/errors.ts'
import { isObject, shaped } from '../../std/shape.ts'
import { type Call, defineCall, handler } from '../rpc/call.ts'
import type { MissingNode } from '../rpc/gather.ts'
import { type MajorityOptions, Majority } from './majority.ts'
import { absentOf } from './members.ts'
import {
  type Exclusion,
  type WrittenRecords,
  type RecordBackend,
  type Written,
  writtenOf,
} from './record-backend.ts'
import { RecordError } from './record-set.ts'
import type { RecordSharing } from './record-sharing.ts'
import { type RecordId, type SharedRecord, idOf, isNewerThan, recordText } from './record.ts'
import type { Replica } from './replica.ts'
import type { Stamp } from './voter.ts'

const NOT_SAVED =
  'the change is in force, but no disk has taken it: see the log of the node, which keeps trying'

const FORGOTTEN = 'it is not in reach; if it is gone for good, run "piko admin forget-members"'

/**
 * Longer than the default RPC timeout, because the coordinator waits for its disk and for its
 * peers.
 */
const SWAP_TIMEOUT_MS = 10_000
/** A proposal takes no more writes once it reaches this size, so that it fits in one RPC. */
const DECISION_CHARACTERS = 512 * 1024

/** Nodes before 0.4.0 neither send nor read `exclusion`, and always behave as `best-effort`. */
interface Conditional {
  readonly exclusion?: string | undefined
}

/** The coordinator's response when it has no quorum. `minority` holds the reason. */
interface Refused {
  readonly minority: string
}

/**
 * Asks the coordinator for its version of a record, its current time and its last committed ballot.
 */
const READ = defineCall<
  RecordId & Conditional,
  | { readonly record?: unknown; readonly nowMs: number; readonly stamp?: Stamp | undefined }
  | Refused
>({
  name: 'records.read',
  parse: shaped({ kind: 'text', key: 'text', exclusion: 'text?' }),
  needsSecret: true,
  merge: 'primary',
})

/**
 * Asks the coordinator to compare-and-swap a record. Returns null if its version is newer than
 * `seen`.
 */
const SWAP = defineCall<
  { readonly record: object; readonly seen?: object | undefined } & Conditional,
  Written | Refused | null
>({
  name: 'records.swap',
  parse: shaped({ record: 'object', seen: 'object?', exclusion: 'text?' }),
  needsSecret: true,
  merge: 'primary',
})

interface EmbeddedBackendOptions extends MajorityOptions {
  /**
   * Returns the ID of the node that coordinates conditional writes, which may be the local node.
   */
  readonly coordinator: () => string
  readonly hasDisk: boolean
  readonly replica: Pick<Replica, 'set' | 'parse' | 'merge' | 'isSettled'>
  readonly sharing: Pick<RecordSharing, 'push' | 'pull'>
}

/** A conditional write queued for the next proposal. Without `record` it is a quorum read. */
interface Waiting {
  readonly record?: SharedRecord
  readonly seen?: SharedRecord | undefined
  readonly resolve: (outcome: Written | Refused | null | Promise<Written>) => void
  readonly reject: (error: unknown) => void
}

/**
 * The backend for a cluster without a database, in which the nodes store the records themselves.
 *
 * A write takes effect in memory immediately, then goes to disk and to peers in parallel. It needs
 * no quorum and is never rolled back. If this node has a `state_dir` but no node manages to persist
 * the write, it rejects with `not-saved` and stays in effect while the node retries. Without any
 * `state_dir`, a record survives as long as some node that holds it is running.
 *
 * Conditional writes go through one node, the coordinator, which performs the compare-and-swap. By
 * default it first commits each write through consensus (see consensus.ts). With `best-effort` it
 * acts alone: during a partition each side has its own coordinator, so both sides can grant the
 * same lease. When the partition heals, the newer version wins.
 */
export class EmbeddedBackend implements RecordBackend {
  readonly majority: Majority
  readonly handlers
  private readonly options: EmbeddedBackendOptions
  private readonly waiting: Waiting[] = []
  private isDeciding = false
  /** The ballot of the last proposal that this node committed for a conditional write. */
  private decided: Stamp | undefined

  constructor(options: EmbeddedBackendOptions) {
    const { replica, nodeId, coordinator, nowMs } = options
    this.options = options
    this.majority = new Majority(options)
    this.handlers = [
      ...this.majority.handlers,
      handler(READ, async ({ kind, key, exclusion }) => {
        const isExact = exclusion === 'exact'
        const outcome = isExact ? await this.decide({}) : null
        if (isRefused(outcome)) return outcome
        const stamp = isExact ? this.decided : undefined
        return { record: replica.set.latest(kind, key), nowMs: nowMs(), stamp }
      }),
      handler(SWAP, async (sent) => {
        const [record, seen] = [replica.parse(sent.record), replica.parse(sent.seen)]
        if (record === undefined) throw new Error('the record is malformed')
        if (coordinator() !== nodeId) throw new Error('another node coordinates')
        if (sent.exclusion === 'exact') return this.decide({ record, seen })
        // Do not await between the comparison and the write, or another swap could interleave.
        return this.hasChanged(record, seen) ? null : this.spread([record])
      }),
    ]
  }

  async write(draft: () => readonly SharedRecord[]): Promise<WrittenRecords> {
    const records = draft()
    return { records, ...(await this.spread(records)) }
  }

  async refresh({ kind, key }: RecordId, exclusion: Exclusion): Promise<number> {
    const { replica, coordinator } = this.options
    const id = coordinator()
    const timeoutMs = exclusion === 'exact' ? SWAP_TIMEOUT_MS : undefined
    const read = await this.ask(id, READ, { kind, key, exclusion }, timeoutMs)
    if (read.stamp !== undefined) {
      await this.majority.voter.catchUp(id, read.stamp).catch(notConfirmedBy(id))
    }
    const record = replica.parse(read.record)
    if (record !== undefined) void replica.merge([record])
    return read.nowMs
  }

  async swap(
    record: SharedRecord,
    seen: SharedRecord | undefined,
    exclusion: Exclusion,
  ): Promise<Written | undefined> {
    const { replica, nodeId, coordinator } = this.options
    const sent = { record, seen, exclusion }
    const written = await this.ask(coordinator(), SWAP, sent, SWAP_TIMEOUT_MS)
    if (written === null) return undefined
    const durable = await replica.merge([record], false)
    const missing = (written.missing_nodes ?? []).filter(({ id }) => id !== nodeId)
    return writtenOf(durable, missing)
  }

  /** Applies records locally, then persists them and pushes them to peers. */
  private async spread(records: readonly SharedRecord[]): Promise<Written> {
    const { replica, sharing, hasDisk } = this.options
    const [durable, { isSaved, missing }] = await Promise.all([
      replica.merge(records, false),
      sharing.push(records),
    ])
    if (hasDisk && !durable && !isSaved) throw new RecordError('not-saved', NOT_SAVED)
    return writtenOf(durable, records.length === 0 ? missing : [...missing, ...this.forgotten()])
  }

  /**
   * Returns the voters that gossip has expired. They may still be serving on the other side of a
   * partition.
   */
  private forgotten(): MissingNode[] {
    const { members, polled, voter } = this.majority
    const known = new Set([...voter.saved.ids, ...Array.from(this.options.nodes(), ({ id }) => id)])
    return absentOf(members, polled?.votes ?? [])
      .filter((id) => !known.has(id))
      .map((id) => ({ id, error: FORGOTTEN }))
  }

  private hasChanged({ kind, key }: RecordId, seen: SharedRecord | undefined): boolean {
    return isNewerThan(this.options.replica.set.latest(kind, key), seen)
  }

  /**
   * Queues a conditional write for consensus. Concurrent writes are batched into one proposal.
   * Resolves with null if nothing was written.
   */
  private async decide(swap: Pick<Waiting, 'record' | 'seen'>): Promise<Written | Refused | null> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ ...swap, resolve, reject })
      if (!this.isDeciding) void this.decideAll()
    })
  }

  private async decideAll(): Promise<void> {
    this.isDeciding = true
    while (this.waiting.length > 0) {
      const batch = this.nextBatch()
      try {
        const records = await this.majority.decide(() => this.unchangedOf(batch))
        this.decided = this.majority.stamp
        const written = records.length > 0 ? this.spread(records) : undefined
        for (const { record, resolve } of batch) {
          resolve(record && written && records.includes(record) ? written : null)
        }
      } catch (error) {
        const isMinority = error instanceof RecordError && error.code === 'minority'
        for (const { resolve, reject } of batch) {
          if (isMinority) resolve({ minority: error.message })
          else reject(error)
        }
      }
    }
    this.isDeciding = false
  }

  private nextBatch(): Waiting[] {
    let length = 0
    const end = this.waiting.findIndex(({ record }) => {
      length += record === undefined ? 0 : recordText(record).length
      return length >= DECISION_CHARACTERS
    })
    return this.waiting.splice(0, end === -1 ? this.waiting.length : end + 1)
  }

  /**
   * Returns the records whose precondition holds. If several have the same ID, the first one wins.
   */
  private unchangedOf(batch: readonly Waiting[]): SharedRecord[] {
    const records = new Map<string, SharedRecord>()
    for (const { record, seen } of batch) {
      if (record === undefined || records.has(idOf(record))) continue
      if (!this.hasChanged(record, seen)) records.set(idOf(record), record)
    }
    return [...records.values()]
  }

  private async ask<Body, Result>(
    id: string,
    call: Call<Body, Result | Refused>,
    body: Body,
    timeoutMs: number | undefined,
  ): Promise<Result> {
    const result = await this.options.calls
      .call(id, call, body, timeoutMs)
      .catch(notConfirmedBy(id))
    if (isRefused(result)) throw new RecordError('minority', result.minority)
    return result
  }
}

function isRefused(result: unknown): result is Refused {
  return isObject(result) && 'minority' in result
}

function notConfirmedBy(id: string): (cause: unknown) => never {
  return (cause) => {
    const text = `the coordinating node ${id} has not confirmed this: ${describeError(cause)}`
    throw new RecordError('not-confirmed', text, { cause })
  }
}
