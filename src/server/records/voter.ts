import { shaped } from '../../std/shape.ts'
import type { Replica } from './replica.ts'
import type { StateFile } from './state-file.ts'

/** How many ids of earlier starts a `state_dir` remembers, besides those that still count. */
const IDS_KEPT = 8

/** Orders decisions. A node takes a `term` that is higher than all before it, and counts from 1. */
export interface Stamp {
  readonly term: number
  readonly nodeId: string
  readonly count: number
}

/** What a node has asked the members to agree to. It holds once a majority has accepted it. */
export interface Decision {
  readonly stamp: Stamp
  /** The nodes that count, the one that has done so the longest first. */
  readonly members: readonly string[]
  /** While the members change: those from before. Both lists need a majority. */
  readonly former?: readonly string[] | undefined
  /** The versions that it writes. They are in no record set before the decision holds. */
  readonly records: readonly unknown[]
}

/** What a node keeps in its `state_dir`. */
interface Saved {
  /** The ids under which the directory has voted, the current one last. */
  readonly ids: readonly string[]
  /** The node takes part in nothing with a lower stamp. */
  readonly promised?: Stamp | undefined
  /** The last decision that it accepted. It holds the records of all decisions before that. */
  readonly accepted?: Decision | undefined
}

/** How a node describes itself to one that wants to decide. */
export interface Vote extends Saved {
  readonly nodeId: string
  readonly phase: 'starting' | 'serving' | 'stopping'
  readonly hasDisk: boolean
  /** Whether it has reason to think that there are nodes which it has never heard. */
  readonly isInDoubt: boolean
}

export type VoterFile = Pick<StateFile, 'read' | 'write' | 'damaged'>

interface VoterOptions {
  readonly nodeId: string
  readonly replica: Pick<Replica, 'parse' | 'merge'>
  readonly sharing: { pull(nodeId: string): Promise<unknown> }
}

/** This node's part in the decisions of a majority (majority.ts): what it promised and accepted. */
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

  /** Rejects with a StateFileError. */
  async load(file: VoterFile): Promise<void> {
    const content = await file.read()
    const saved = content === undefined ? { ids: [] } : parseSaved(content)
    if (saved === undefined) throw file.damaged('it does not say which nodes count')
    const { nodeId } = this.options
    const { members = [], former = [] } = saved.accepted ?? {}
    const ids = saved.ids
      .filter((id) => id !== nodeId)
      .filter((id, i, all) => i >= all.length - IDS_KEPT || [...members, ...former].includes(id))
    this.state = { ids: [...ids, nodeId], promised: saved.promised, accepted: saved.accepted }
    this.file = file
  }

  /** Resolves when the promise is on the disk. Rejects if a stamp as high has one. */
  async promise(stamp: Stamp): Promise<void> {
    await this.save(stamp, this.state.accepted)
  }

  /** `previous` is the decision before this one, if the sender knows that it holds. */
  async accept(decision: Decision, previous: Stamp | undefined): Promise<void> {
    await this.catchUp(decision.stamp.nodeId, previous)
    const isSaved = await this.options.replica.merge([])
    if (this.hasDisk && !isSaved) throw new Error('the node cannot save its records')
    await this.save(decision.stamp, decision)
  }

  /** Gets the records of a decision that holds, and of all before it, from a node that has them. */
  async catchUp(nodeId: string, stamp: Stamp | undefined): Promise<void> {
    const { sharing } = this.options
    const { accepted } = this.state
    if (nodeId === this.options.nodeId) return
    if (accepted !== undefined && stamp !== undefined && compare(accepted.stamp, stamp) === 0) {
      await this.enforce(accepted.records)
    } else await sharing.pull(nodeId)
  }

  /** Merges the records of a decision that holds, also those that a fast clock calls forgotten. */
  async enforce(records: readonly unknown[]): Promise<void> {
    const { replica } = this.options
    const parsed = records.flatMap((record) => replica.parse(record) ?? [])
    await replica.merge(parsed, false)
  }

  /** Ends all voting, because another process may own the directory from now on. */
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

/** Negative if `one` is the lower stamp. A missing stamp is lower than any other. */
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
