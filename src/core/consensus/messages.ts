import { shapeValidator } from '#std/shape.ts'

/**
 * A ballot number. A proposer prepares with `count` 0, and numbers the proposals that follow from
 * 1.
 */
export interface Ballot {
  readonly term: number
  readonly nodeId: string
  readonly count: number
}

/** Defines which votes form a quorum (see `isQuorum`). */
export interface Configuration {
  /** The voter IDs. The first voter breaks ties. */
  readonly members: readonly string[]
  /** The previous voter set, during a membership change (joint consensus). */
  readonly former?: readonly string[] | undefined
  /** Set if no earlier configuration has agreed to this one. It then needs every voter. */
  readonly isInitial?: boolean | undefined
}

/** What the voters agree on: the configuration, and the changes since the previous commit. */
export interface Value extends Configuration {
  /** The record versions to write. They are applied only after the value is committed. */
  readonly records: readonly unknown[]
}

/** A value with its ballot. It is committed once a quorum of its own configuration accepts it. */
export interface Proposal extends Value {
  readonly stamp: Ballot
}

/** The state that an acceptor persists. */
export interface AcceptorState {
  /** The voter IDs and node IDs of the processes that have used this disk, oldest first. */
  readonly ids: readonly string[]
  /** The highest ballot promised or accepted. */
  readonly promised?: Ballot | undefined
  /** The last accepted proposal. The records of all commits that precede it are on this disk. */
  readonly accepted?: Proposal | undefined
}

/** One process of a node. */
export interface Peer {
  readonly nodeId: string
  /** Unique to the process (see `createVoterId`). */
  readonly voterId: string
}

/** An acceptor's positive response to a poll, prepare or accept request. */
export interface Vote extends AcceptorState, Peer {
  readonly phase: 'starting' | 'serving' | 'stopping'
  readonly hasDisk: boolean
  /** Whether the cluster may contain nodes that this node has not discovered. */
  readonly isInDoubt: boolean
  /** Why the node cannot write to its disk at the moment. */
  readonly diskError?: string | undefined
  /** Why the node cannot commit as a proposer at the moment. Used only to report problems. */
  readonly commitError?: string | undefined
}

export interface AcceptRequest {
  readonly decision: Proposal
  /** The proposer's previous ballot. If a proposal has that ballot, it is committed. */
  readonly after?: Ballot | undefined
  /** The voter ID of the proposer. */
  readonly voterId: string
}

/** Builds a process's voter ID. `nonce` must be 16 random hexadecimal digits. */
export function createVoterId(nodeId: string, nonce: string): string {
  return `${nodeId}#${nonce}`
}

export function toNodeId(voterId: string): string {
  return voterId.replace(/#[0-9a-f]{16}$/, '')
}

/**
 * Returns a negative number if `left` is the lower ballot. A missing ballot is lower than any
 * other.
 */
export function compareBallots(left: Ballot | undefined, right: Ballot | undefined): number {
  if (left === undefined || right === undefined) return (left ? 1 : 0) - (right ? 1 : 0)
  if (left.term !== right.term) return left.term - right.term
  if (left.nodeId !== right.nodeId) return left.nodeId < right.nodeId ? -1 : 1
  return left.count - right.count
}

export const parseBallot = shapeValidator({ term: 'integer', nodeId: 'text', count: 'integer' })
const parseProposalShape = shapeValidator({
  stamp: 'object',
  members: 'list',
  former: 'list?',
  records: 'list',
})
const parseAcceptorStateShape = shapeValidator({
  ids: 'list',
  promised: 'object?',
  accepted: 'object?',
})

export function parseProposal(value: unknown): Proposal | undefined {
  const { stamp, members = [], former = members } = parseProposalShape(value) ?? {}
  const isValid = parseBallot(stamp) && [members, former].every(isIdList)
  return isValid === true ? (value as Proposal) : undefined
}

export function parseAcceptorState(value: unknown): AcceptorState | undefined {
  const { ids = [], promised, accepted } = parseAcceptorStateShape(value) ?? {}
  const isValid =
    isIdList(ids) &&
    parseBallot(promised) !== undefined &&
    (accepted === undefined || parseProposal(accepted) !== undefined)
  return isValid ? (value as AcceptorState) : undefined
}

function isIdList(values: readonly unknown[]): boolean {
  return values.length > 0 && values.every((id) => typeof id === 'string')
}
