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

/** Longer than for other calls, because the coordinator waits for its disk and the other nodes. */
const SWAP_TIMEOUT_MS = 10_000
/** A decision takes no further write at this size, so that it fits in a call. */
const DECISION_CHARACTERS = 512 * 1024

/** Nodes before 0.4.0 neither send nor read `exclusion`: for them it is always `best-effort`. */
interface Conditional {
  readonly exclusion?: string | undefined
}

/** The coordinator has refused, and says why. */
interface Refused {
  readonly minority: string
}

/** Asks the coordinator for its version of a record, its current time and its last decision. */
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

/** Asks the coordinator to write a record. It returns null if its version is newer than `seen`. */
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
  /** Returns the id of the node that decides conditional writes, which may be this node. */
  readonly coordinator: () => string
  readonly hasDisk: boolean
  readonly replica: Pick<Replica, 'set' | 'parse' | 'merge' | 'isSettled'>
  readonly sharing: Pick<RecordSharing, 'push' | 'pull'>
}

/** A conditional write that waits for the next decision. Without a record it only reads. */
interface Waiting {
  readonly record?: SharedRecord
  readonly seen?: SharedRecord | undefined
  readonly resolve: (outcome: Written | Refused | null | Promise<Written>) => void
  readonly reject: (error: unknown) => void
}

/**
 * The backend of a cluster without a database: the nodes store the records themselves.
 *
 * A write takes effect in memory at once, and then goes to the disk and to the other nodes in
 * parallel. It needs no quorum and is never rolled back. If this node has a `state_dir` but no disk
 * of any node accepts the write, it rejects with `not-saved` and stays in force while the node
 * retries. Without any `state_dir`, a record lasts as long as some node that holds it is running.
 *
 * Conditional writes go through one node, the coordinator, which compares and writes. By default it
 * has each of them decided by a majority of the nodes first (majority.ts). With `best-effort` it
 * asks nobody: in a partition each side has its own coordinator, so both sides can grant the same
 * lease. When the partition heals, the newer version wins.
 */
export class EmbeddedBackend implements RecordBackend {
  readonly majority: Majority
  readonly handlers
  private readonly options: EmbeddedBackendOptions
  private readonly waiting: Waiting[] = []
  private isDeciding = false
  /** The stamp of the last decision that this node made for a conditional write. */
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
        // Do not await between this comparison and the write: another swap could slip in.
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

  /** Puts records into force here, and sends them to the disk and the other nodes. */
  private async spread(records: readonly SharedRecord[]): Promise<Written> {
    const { replica, sharing, hasDisk } = this.options
    const [durable, { isSaved, missing }] = await Promise.all([
      replica.merge(records, false),
      sharing.push(records),
    ])
    if (hasDisk && !durable && !isSaved) throw new RecordError('not-saved', NOT_SAVED)
    return writtenOf(durable, records.length === 0 ? missing : [...missing, ...this.forgotten()])
  }

  /** The members that gossip has forgotten. They may still serve, beyond a partition. */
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

  /** Resolves with null if nothing was written. Writes that wait together share a decision. */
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

  /** The records whose condition holds; of several with one id, the first. */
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
