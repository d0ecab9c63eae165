import { shaped } from '../../std/shape.ts'
import type { Replica } from './replica.ts'
import type { StateFile } from './state-file.ts'

/**
 * How many previous node IDs a `state_dir` remembers, in addition to those that are still members.
 */
const IDS_KEPT = 8

/**
 * A Paxos ballot number, called `stamp` on the wire and on disk. A new proposer picks a `term`
 * higher than all earlier ones, and numbers its proposals with `count`, starting from 1.
 */
export interface Stamp {
  readonly term: number
  readonly nodeId: string
  readonly count: number
}

/**
 * A value proposed to the voters, called `decision` on the wire. It is committed once a quorum
 * accepts it.
 */
export interface Decision {
  readonly stamp: Stamp
  /** The voter set, longest-serving first. */
  readonly members: readonly string[]
  /**
   * The previous voter set, during a membership change. Both sets then need a quorum (joint
   * consensus).
   */
  readonly former?: readonly string[] | undefined
  /** The record versions to write. No replica applies them until the proposal is committed. */
  readonly records: readonly unknown[]
}

/** The acceptor state that a node persists in its `state_dir`. */
interface Saved {
  /** The node IDs that this directory has voted under, ending with the current one. */
  readonly ids: readonly string[]
  /** The highest ballot promised. The voter rejects any request with a lower ballot. */
  readonly promised?: Stamp | undefined
  /** The last proposal accepted. The voter has the records of all commits before it. */
  readonly accepted?: Decision | undefined
}

/** A voter's response to a poll, prepare or accept request. */
export interface Vote extends Saved {
  readonly nodeId: string
  readonly phase: 'starting' | 'serving' | 'stopping'
  readonly hasDisk: boolean
  /** Whether the node suspects that the cluster has nodes that it has never heard from. */
  readonly isInDoubt: boolean
}

export type VoterFile = Pick<StateFile, 'read' | 'write' | 'damaged'>

interface VoterOptions {
  readonly nodeId: string
  readonly replica: Pick<Replica, 'parse' | 'merge'>
  readonly sharing: { pull(nodeId: string): Promise<unknown> }
}

/** The Paxos acceptor (see consensus.ts). It persists what this node has promised and accepted. */
export class Voter {
  private readonly options: VoterOptions
  private file: VoterFile | undefined
  private state: Saved
  private writing: Promise<void> | undefined
  private isClosed = false

  constructor(options: VoterOptions) {
    this.options = options
    this.state = { ids: [options.nodeId] }
  }

  get saved(): Saved {
    return this.state
  }

  get hasDisk(): boolean {
    return this.file !== undefined
  }

  /**
   * Loads the persisted acceptor state. Rejects with a StateFileError if it is unreadable or
   * corrupt.
   */
  async load(file: VoterFile): Promise<void> {
    const content = await file.read()
    const saved = content === undefined ? { ids: [] } : parseSaved(content)
    if (saved === undefined) throw file.damaged('it does not contain valid voter state')
    const { nodeId } = this.options
    const { members = [], former = [] } = saved.accepted ?? {}
    const ids = saved.ids
      .filter((id) => id !== nodeId)
      .filter((id, i, all) => i >= all.length - IDS_KEPT || [...members, ...former].includes(id))
    this.state = { ids: [...ids, nodeId], promised: saved.promised, accepted: saved.accepted }
    this.file = file
  }

  /**
   * Promises a ballot and resolves once that is persisted. Rejects if an equal or higher ballot was
   * promised.
   */
  async promise(stamp: Stamp): Promise<void> {
    await this.save(stamp, this.state.accepted)
  }

  /**
   * Accepts a proposal. `previous` is the preceding ballot, if the proposer knows that it was
   * committed.
   */
  async accept(decision: Decision, previous: Stamp | undefined): Promise<void> {
    await this.catchUp(decision.stamp.nodeId, previous)
    const isSaved = await this.options.replica.merge([])
    if (this.hasDisk && !isSaved) throw new Error('the node cannot save its records')
    await this.save(decision.stamp, decision)
  }

  /**
   * Ensures that this node has the records of a committed ballot and all earlier ones, pulling them
   * from `nodeId` if necessary.
   */
  async catchUp(nodeId: string, stamp: Stamp | undefined): Promise<void> {
    const { sharing } = this.options
    const { accepted } = this.state
    if (nodeId === this.options.nodeId) return
    if (accepted !== undefined && stamp !== undefined && compare(accepted.stamp, stamp) === 0) {
      await this.enforce(accepted.records)
    } else await sharing.pull(nodeId)
  }

  /**
   * Applies the records of a committed proposal, even those that a fast clock considers purgeable.
   */
  async enforce(records: readonly unknown[]): Promise<void> {
    const { replica } = this.options
    const parsed = records.flatMap((record) => replica.parse(record) ?? [])
    await replica.merge(parsed, false)
  }

  /** Stops voting, because another process may take over the directory from now on. */
  async close(): Promise<void> {
    this.isClosed = true
    await this.writing?.catch(() => {})
  }

  private async save(promised: Stamp, accepted: Decision | undefined): Promise<void> {
    if (this.isClosed) throw new Error('the node stops')
    if (compare(promised, this.state.promised) <= 0) throw new Error('another node decides')
    this.state = { ids: this.state.ids, promised, accepted }
    this.writing = this.file?.write(() => this.state)
    await this.writing
  }
}

/**
 * Returns a negative number if `left` is the lower ballot. A missing ballot is lower than any
 * other.
 */
export function compare(one: Stamp | undefined, other: Stamp | undefined): number {
  if (one === undefined || other === undefined) return (one ? 1 : 0) - (other ? 1 : 0)
  if (one.term !== other.term) return one.term - other.term
  if (one.nodeId !== other.nodeId) return one.nodeId < other.nodeId ? -1 : 1
  return one.count - other.count
}

export const parseStamp = shaped({ term: 'integer', nodeId: 'text', count: 'integer' })
const decisionShape = shaped({ stamp: 'object', members: 'list', former: 'list?', records: 'list' })
const savedShape = shaped({ ids: 'list', promised: 'object?', accepted: 'object?' })

export function parseDecision(value: unknown): Decision | undefined {
  const { stamp, members = [], former = members } = decisionShape(value) ?? {}
  const isValid = parseStamp(stamp) && [members, former].every(areIds)
  return isValid === true ? (value as Decision) : undefined
}

function parseSaved(value: unknown): Saved | undefined {
  const { ids = [], promised, accepted } = savedShape(value) ?? {}
  const isValid =
    areIds(ids) &&
    parseStamp(promised) !== undefined &&
    (accepted === undefined || parseDecision(accepted) !== undefined)
  return isValid ? (value as Saved) : undefined
}

function areIds(values: readonly unknown[]): boolean {
  return values.length > 0 && values.every((id) => typeof id === 'string')
}
