import { describeError } from '#std/errors.ts'
import { isObject, shapeValidator } from '#std/shape.ts'
import { type Call, defineCall, createCallHandler } from '../../../cluster/rpc/call.ts'
import type { MissingNode } from '../../../cluster/rpc/gather.ts'
import { type ConsensusOptions, Consensus } from './consensus.ts'
import {
  type ExclusivityMode,
  type WriteResultWithRecords,
  type RecordBackend,
  type WriteResult,
  toWriteResult,
} from '../record-backend.ts'
import { RecordError } from '../store/record-set.ts'
import { LOST_NODE_MESSAGE, type RecordReplicator } from '../replication/record-replicator.ts'
import {
  type RecordId,
  type SharedRecord,
  formatRecordId,
  isNewerThan,
  serializeCanonical,
} from '../store/record.ts'
import type { Replica } from '../store/replica.ts'
import type { Ballot } from '#core/consensus/messages.ts'

const NOT_SAVED_MESSAGE =
  'the change is in force, but no disk has taken it: see the log of the node, which keeps trying'

/**
 * The timeout for a compare-and-swap RPC. It is longer than the default, because the coordinator
 * waits for an fsync and for replication.
 */
const COMPARE_AND_SET_TIMEOUT_MS = 10_000
/**
 * The maximum size of a batch of writes in one proposal, which keeps it within the RPC size limit.
 */
const PROPOSAL_CHARACTERS_MAX = 512 * 1024

/** The requested mutual exclusion level of a conditional write. */
interface ConditionalRequest {
  readonly exclusion: string
}

/** The coordinator's response when it has no quorum. `minority` marks it, and repeats `message`. */
interface NoQuorumResponse {
  readonly minority: string
  readonly message: string
}

/**
 * Asks the coordinator for its version of a record, its current time and its last committed ballot.
 */
const READ_CALL = defineCall<
  RecordId & ConditionalRequest,
  | {
      readonly record?: unknown
      readonly nowMs: number
      readonly stamp?: Ballot | undefined
      readonly voterId: string
    }
  | NoQuorumResponse
>({
  name: 'records.read',
  parse: shapeValidator({ kind: 'text', key: 'text', exclusion: 'text' }),
  needsSecret: true,
  merge: 'primary',
})

/**
 * The RPC that asks the coordinator to compare-and-swap a record. `seen` is the expected version.
 * Returns null if the coordinator has a newer version.
 */
const COMPARE_AND_SET_CALL = defineCall<
  { readonly record: object; readonly seen?: object | undefined } & ConditionalRequest,
  WriteResult | NoQuorumResponse | null
>({
  name: 'records.swap',
  parse: shapeValidator({ record: 'object', seen: 'object?', exclusion: 'text' }),
  needsSecret: true,
  merge: 'primary',
})

interface EmbeddedBackendOptions extends ConsensusOptions {
  readonly hasDisk: boolean
  readonly getLostIds?: () => readonly string[]
  readonly replica: ConsensusOptions['replica'] & Pick<Replica, 'set' | 'waitBrieflyFor'>
  readonly replicator: Pick<RecordReplicator, 'push' | 'pull'>
}

/** A conditional write queued for the next proposal. Without `record` it is a quorum read. */
interface PendingWrite {
  readonly record?: SharedRecord
  readonly seen?: SharedRecord | undefined
  readonly resolve: (outcome: WriteResult | NoQuorumResponse | null | Promise<WriteResult>) => void
  readonly reject: (error: unknown) => void
}

/**
 * The backend for a cluster without a database, in which the nodes store the records themselves.
 *
 * A write takes effect in memory immediately, then goes to disk and to peers in parallel. It needs
 * no quorum and is never rolled back. If this node has a `state_dir` but no node manages to persist
 * the write, the call rejects with `not-saved`. The write stays in effect while the node retries.
 * Without any `state_dir`, a record survives as long as some node that holds it is running.
 *
 * Conditional writes go through one node, the coordinator, which performs the compare-and-swap. By
 * default it first commits each write through consensus (see consensus.ts). With `best-effort` it
 * acts alone: during a partition each side has its own coordinator, so both sides can grant the
 * same lease. When the partition heals, the newer version wins.
 */
export class EmbeddedBackend implements RecordBackend {
  readonly consensus: Consensus
  readonly handlers
  private readonly options: EmbeddedBackendOptions
  private readonly pendingWrites: PendingWrite[] = []
  private isCommitting = false
  /** Maps the ID of each record in the current proposal to that proposal's outcome. */
  private readonly proposals = new Map<string, Promise<unknown>>()
  /** The ballot of the last proposal that this node committed for a conditional write. */
  private committedBallot: Ballot | undefined

  constructor(options: EmbeddedBackendOptions) {
    const { replica, nodeId, voterId, coordinator, nowMs } = options
    this.options = options
    this.consensus = new Consensus(options)
    this.handlers = [
      ...this.consensus.handlers,
      createCallHandler(READ_CALL, async ({ kind, key, exclusion }) => {
        const requiresQuorum = exclusion === 'exact'
        const outcome = requiresQuorum ? await this.enqueueCommit({}) : null
        if (isNoQuorum(outcome)) return outcome
        const stamp = requiresQuorum ? this.committedBallot : undefined
        return { record: replica.set.latest(kind, key), nowMs: nowMs(), stamp, voterId }
      }),
      createCallHandler(COMPARE_AND_SET_CALL, async (body) => {
        const [record, seen] = [replica.parse(body.record), replica.parse(body.seen)]
        if (record === undefined) throw new Error('the record is malformed')
        if (coordinator() !== nodeId) throw new Error('another node coordinates')
        if (body.exclusion === 'exact') return this.enqueueCommit({ record, seen })
        // A proposed write has passed its comparison, but is not in the replica until it commits.
        const id = formatRecordId(record)
        while (this.proposals.has(id)) await this.proposals.get(id)?.catch(() => {})
        // Do not await between the comparison and the write, or another swap could interleave.
        return this.hasChanged(record, seen) ? null : this.applyAndReplicate([record])
      }),
    ]
  }

  async write(draft: () => readonly SharedRecord[]): Promise<WriteResultWithRecords> {
    const records = draft()
    return { records, ...(await this.applyAndReplicate(records)) }
  }

  async refresh({ kind, key }: RecordId, exclusion: ExclusivityMode): Promise<number> {
    const { replica, coordinator } = this.options
    const id = coordinator()
    const timeoutMs = exclusion === 'exact' ? COMPARE_AND_SET_TIMEOUT_MS : undefined
    const response = await this.callCoordinator(id, READ_CALL, { kind, key, exclusion }, timeoutMs)
    if (response.stamp !== undefined) {
      const proposer = { nodeId: id, voterId: response.voterId }
      await this.consensus.voter.catchUp(proposer, response.stamp).catch(rethrowAsUnconfirmed(id))
    }
    const record = replica.parse(response.record)
    if (record !== undefined) void replica.merge([record])
    return response.nowMs
  }

  async compareAndSwap(
    record: SharedRecord,
    expectedRecord: SharedRecord | undefined,
    exclusion: ExclusivityMode,
  ): Promise<WriteResult | undefined> {
    const { replica, nodeId, coordinator } = this.options
    const body = { record, seen: expectedRecord, exclusion }
    const result = await this.callCoordinator(
      coordinator(),
      COMPARE_AND_SET_CALL,
      body,
      COMPARE_AND_SET_TIMEOUT_MS,
    )
    if (result === null) return undefined
    const durable = await replica.waitBrieflyFor(replica.merge([record], false))
    const missingNodes = (result.missing_nodes ?? []).filter(({ id }) => id !== nodeId)
    return toWriteResult(durable, missingNodes)
  }

  /** Applies records locally, then persists them and pushes them to peers. */
  private async applyAndReplicate(records: readonly SharedRecord[]): Promise<WriteResult> {
    const { replica, replicator, hasDisk } = this.options
    const localSave = replica.merge(records, false)
    const [isSavedEarly, { isSaved, missing: missingNodes }] = await Promise.all([
      replica.waitBrieflyFor(localSave),
      replicator.push(records),
    ])
    // Wait for a slow local disk only if no other disk has the write.
    const durable = isSaved ? isSavedEarly : await localSave
    if (hasDisk && !durable && !isSaved) throw new RecordError('not-saved', NOT_SAVED_MESSAGE)
    return toWriteResult(
      durable,
      records.length === 0 ? missingNodes : [...missingNodes, ...this.getExpiredVoters()],
    )
  }

  /**
   * Returns the voters that gossip neither knows nor reports as lost, for example after a restart.
   * They may still be serving on the other side of a partition.
   */
  private getExpiredVoters(): MissingNode[] {
    const { nodes, getLostIds = () => [] } = this.options
    const knownIds = new Set([...Array.from(nodes(), ({ id }) => id), ...getLostIds()])
    return this.consensus.absentMembers
      .filter((id) => !knownIds.has(id))
      .map((id) => ({ id, error: LOST_NODE_MESSAGE }))
  }

  private hasChanged({ kind, key }: RecordId, expectedRecord: SharedRecord | undefined): boolean {
    return isNewerThan(this.options.replica.set.latest(kind, key), expectedRecord)
  }

  /**
   * Queues a conditional write for consensus. Concurrent writes are batched into one proposal.
   * Resolves with null if nothing was written.
   */
  private async enqueueCommit(
    swap: Pick<PendingWrite, 'record' | 'seen'>,
  ): Promise<WriteResult | NoQuorumResponse | null> {
    return new Promise((resolve, reject) => {
      this.pendingWrites.push({ ...swap, resolve, reject })
      if (!this.isCommitting) void this.commitPending()
    })
  }

  private async commitPending(): Promise<void> {
    this.isCommitting = true
    while (this.pendingWrites.length > 0) {
      const batch = this.takeNextBatch()
      try {
        const records = await this.commitBatch(batch)
        this.committedBallot = this.consensus.committedBallot
        const result = records.length > 0 ? this.applyAndReplicate(records) : undefined
        for (const { record, resolve } of batch) {
          resolve(record && result && records.includes(record) ? result : null)
        }
      } catch (error) {
        const hasNoQuorum = error instanceof RecordError && error.code === 'minority'
        for (const { resolve, reject } of batch) {
          if (hasNoQuorum) resolve({ minority: error.message, message: error.message })
          else reject(error)
        }
      }
    }
    this.isCommitting = false
  }

  private async commitBatch(batch: readonly PendingWrite[]): Promise<readonly SharedRecord[]> {
    const propose = (): SharedRecord[] => {
      const records = this.selectUnchanged(batch)
      for (const record of records) this.proposals.set(formatRecordId(record), commit)
      return records
    }
    const commit = this.consensus.commit(propose).finally(() => this.proposals.clear())
    return commit
  }

  private takeNextBatch(): PendingWrite[] {
    let length = 0
    const endIndex = this.pendingWrites.findIndex(({ record }) => {
      length += record === undefined ? 0 : serializeCanonical(record).length
      return length >= PROPOSAL_CHARACTERS_MAX
    })
    return this.pendingWrites.splice(0, endIndex === -1 ? this.pendingWrites.length : endIndex + 1)
  }

  /**
   * Returns the records in the batch that pass their compare-and-swap check. If several writes
   * target the same record, the first one wins.
   */
  private selectUnchanged(batch: readonly PendingWrite[]): SharedRecord[] {
    const records = new Map<string, SharedRecord>()
    for (const { record, seen } of batch) {
      if (record === undefined || records.has(formatRecordId(record))) continue
      if (!this.hasChanged(record, seen)) records.set(formatRecordId(record), record)
    }
    return [...records.values()]
  }

  private async callCoordinator<Body, Result>(
    id: string,
    call: Call<Body, Result | NoQuorumResponse>,
    body: Body,
    timeoutMs: number | undefined,
  ): Promise<Result> {
    const result = await this.options.calls
      .call(id, call, body, timeoutMs)
      .catch(rethrowAsUnconfirmed(id))
    if (isNoQuorum(result)) throw new RecordError('minority', result.message)
    return result
  }
}

function isNoQuorum(result: unknown): result is NoQuorumResponse {
  return isObject(result) && 'minority' in result
}

function rethrowAsUnconfirmed(id: string): (cause: unknown) => never {
  return (cause) => {
    const text = `the coordinating node ${id} has not confirmed this: ${describeError(cause)}`
    throw new RecordError('not-confirmed', text, { cause })
  }
}
