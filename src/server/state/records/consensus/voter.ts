import {
  Acceptor,
  type AcceptorEffect,
  type AcceptorHost,
  type AcceptorTask,
} from '#core/consensus/acceptor.ts'
import {
  type AcceptRequest,
  type AcceptorState,
  type Ballot,
  type Peer,
  parseAcceptorState,
} from '#core/consensus/messages.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { describeError } from '#std/errors.ts'
import { DiskWatchdog } from '../disk/disk-watchdog.ts'
import type { StateFile } from '../disk/state-file.ts'
import type { RecordReplicator } from '../replication/record-replicator.ts'
import type { Replica } from '../store/replica.ts'

/** The deadline for persisting a vote. A proposer would not wait much longer for it. */
const PERSIST_TIMEOUT_MS = 4_000

export type VoterFile = Pick<StateFile, 'read' | 'write' | 'createCorruptionError'>

export interface VoterOptions {
  readonly replica: Pick<Replica, 'merge' | 'saver'>
  readonly replicator: Pick<RecordReplicator, 'pull'>
  readonly timers: Pick<Timers, 'after'>
}

/** Drives the sans-I/O acceptor: performs its effects on the disk, the replica and the network. */
export class Voter {
  /** Why the last attempt to persist the acceptor's state failed. */
  persistError: string | undefined
  private readonly options: VoterOptions
  private readonly acceptor: Acceptor
  private readonly watchdog: DiskWatchdog
  private file: VoterFile | undefined
  private pendingWrite: Promise<void> | undefined
  private isClosed = false

  constructor(host: AcceptorHost, options: VoterOptions) {
    this.options = options
    this.acceptor = new Acceptor(host)
    this.watchdog = new DiskWatchdog(options.timers, PERSIST_TIMEOUT_MS)
  }

  get state(): AcceptorState {
    return this.acceptor.state
  }

  get hasDisk(): boolean {
    return this.file !== undefined
  }

  get diskError(): string | undefined {
    return this.persistError ?? this.options.replica.saver?.error
  }

  /** Loads the acceptor's state. Rejects with a StateFileError if it is unreadable or corrupt. */
  async load(file: VoterFile): Promise<void> {
    const content = await file.read()
    const state = content === undefined ? { ids: [] } : parseAcceptorState(content)
    if (state === undefined) throw file.createCorruptionError('the voter state is invalid')
    this.acceptor.restore(state)
    this.file = file
  }

  async prepare(ballot: Ballot): Promise<AcceptorState> {
    return (await this.run(this.acceptor.prepare(ballot))) ?? rejectBallot()
  }

  async accept(request: AcceptRequest): Promise<AcceptorState> {
    return (await this.run(this.acceptor.accept(request))) ?? rejectBallot()
  }

  async catchUp(proposer: Peer, ballot: Ballot): Promise<void> {
    await this.run(this.acceptor.catchUp(proposer, ballot))
  }

  /** Repeats a failed write, so that `persistError` clears without waiting for the next vote. */
  retryPersist(): void {
    if (this.persistError !== undefined) this.persist().catch(() => {})
  }

  /** Stops voting and waits for the pending write, before another process takes over the disk. */
  async close(): Promise<void> {
    this.isClosed = true
    await this.pendingWrite?.catch(() => {})
  }

  private async run<Result>(task: AcceptorTask<Result>): Promise<Result> {
    for (;;) {
      const step = task.next()
      if (step.done === true) return step.value
      await this.perform(step.value)
    }
  }

  private async perform(effect: AcceptorEffect): Promise<void> {
    const { replica, replicator } = this.options
    if (effect.type === 'pull') await replicator.pull(effect.from.nodeId, effect.from.voterId)
    else if (effect.type === 'persist') await this.persist()
    else if (this.hasDisk && !(await replica.merge([])))
      throw new Error('the node cannot save its records')
  }

  private async persist(): Promise<void> {
    const { file, watchdog } = this
    if (this.isClosed) throw new Error('the node is shutting down')
    if (file === undefined) return
    this.pendingWrite = watchdog.guard(async () => watchdog.watch(file.write(() => this.state)))
    try {
      await this.pendingWrite
      this.persistError = undefined
    } catch (error) {
      this.persistError = describeError(error)
      throw error
    }
  }
}

function rejectBallot(): never {
  throw new Error('the node has promised a higher ballot')
}
