import { WAITING_TEXT } from '../../../../protocol/enrollment.ts'
import { matches } from '../../../../auth/grant.ts'
import type { LocalReply } from '../../../../net/http/local-reply.ts'
import { agentKey, type Candidate, keyFingerprint, type Waiting } from '../agent-record.ts'
import { type JoinKey, joinKeyId, listenOf, reenrollOf } from './join-key.ts'
import type { Receipt } from './receipt.ts'
import type { Enrolled, Roster } from './roster.ts'
import type { Contest } from './served-endpoints.ts'

/**
 * An enrollment request from an agent that has proven possession of the private key for
 * `publicKey`.
 */
export interface Applicant {
  readonly name: string
  readonly publicKey: string
  /** Undefined if the agent sent no join key. */
  readonly joinKeyHash?: string | undefined
  readonly address: string
  readonly platform?: string | undefined
  /** Set if the agent claims to have been enrolled before. */
  readonly receipt?: Receipt | undefined
  /** Set when an operator approves a candidate: that candidate's `agentKey`. */
  readonly approved?: string | undefined
}

/**
 * Why an agent is denied a token. The agent retries if Retry-After is set, and gives up otherwise.
 */
export type Refusal = Pick<LocalReply, 'status' | 'error' | 'fields'>

export function temporaryRefusal(status: number, error: string, retryAfterS = 1): Refusal {
  return { status, error, fields: { 'Retry-After': String(retryAfterS) } }
}

export function forbidden(error: string): Refusal {
  return { status: 403, error }
}

/** The record to write for an accepted enrollment request. */
export interface Admitted extends Enrolled, Pick<Candidate, 'replaces'> {
  /** If true, the record goes on the waiting list and the agent is not enrolled yet. */
  readonly isCandidate?: boolean
}

interface AdmissionFacts {
  readonly roster: Roster
  /** Undefined if the join key or its tenant does not exist. */
  readonly joinKey: JoinKey | undefined
  readonly usesOf: (joinKeyId: string) => number
  readonly candidateOf: (key: string) => Candidate | undefined
  readonly candidateWith: (publicKey: string) => Candidate | undefined
  readonly contestOf: (applicant: Enrolled) => Contest | undefined
  /** Whether the enrolled agent with this public key has no tunnel on any node. */
  readonly isGone: (publicKey: string) => boolean
  /** Whether an operator has recently cleared this key pair. */
  readonly isCleared: (publicKey: string) => boolean
  /** Looks up a tenant ('' for none). Returns undefined if agents cannot enroll there. */
  readonly tenantOf: (id: string) => { readonly incarnation: string | undefined } | undefined
  readonly nowMs: number
}

/**
 * Decides an enrollment request for a new key pair. Has no side effects on the records.
 *
 *     join key   name       outcome
 *     valid      free       enrolled; pending if the key needs approval or an endpoint is in use
 *     valid      enrolled   re-imaged, if the key permits that: enrolled, or a candidate
 *     other      free       with a receipt, treated as forgotten: a candidate
 */
export function admit(applicant: Applicant, facts: AdmissionFacts): Admitted | Refusal {
  const { name, joinKeyHash, approved } = applicant
  const { roster, joinKey, usesOf, nowMs } = facts
  const unless = (error: string) => admitForgotten(applicant, facts) ?? forbidden(error)
  if (approved !== undefined) return admitApproved(applicant, approved, facts)
  if (joinKeyHash === undefined && applicant.receipt === undefined) {
    // This is how `piko doctor` probes. Report an existing waiting list entry, but do not create or
    // renew one.
    const candidate = facts.candidateWith(applicant.publicKey)
    if (candidate !== undefined) return waitingRefusal(candidate.agent)
  }
  if (joinKeyHash === undefined) return unless('this key pair is not enrolled: give a join key')
  if (joinKey === undefined) return unless('unknown join key')
  const { tenantId, names } = joinKey
  if (joinKey.endsAtMs <= nowMs) return unless('the join key has expired')
  if (!matches(names, name)) return unless(`the join key is for ${names}, not for ${name}`)
  const key = agentKey({ tenantId, name })
  const agent = roster.get(key)
  if (agent !== undefined) return admitReimaged(applicant, { key, agent }, joinKey, facts)
  if (usesOf(joinKeyId(joinKey.hash)) >= joinKey.uses) return unless('the join key is used up')
  return admitNew(applicant, joinKey, facts)
}

function admitNew(applicant: Applicant, joinKey: JoinKey, facts: AdmissionFacts) {
  const { name, publicKey } = applicant
  const { tenantId, tenantIncarnation, labels, needsApproval, shared = [] } = joinKey
  const key = agentKey({ tenantId, name })
  const listen = [...new Set([...listenOf(joinKey, name), ...shared])]
  const terms = { labels, listen, ...(shared.length > 0 && { shared }) }
  const origin = { joinKeyId: joinKeyId(joinKey.hash), enrolledAtMs: facts.nowMs }
  const agent = { publicKey, state: 'approved', ...terms, ...origin, tenantIncarnation } as const
  const overlap = overlapRefusal(facts.roster, { key, agent })
  if (overlap !== undefined) return overlap
  const contest = facts.contestOf({ key, agent })
  if (contest === undefined && !needsApproval) return { key, agent }
  if (contest?.isSettled === false && !needsApproval) {
    return temporaryRefusal(409, `another identity serves ${contest.pattern}`)
  }
  return { key, agent: { ...agent, ...pending(applicant, 'new', contest) } }
}

/**
 * Handles a re-imaged device. Only the key pair changes: the name keeps its labels, patterns and
 * join key, so no join key use is consumed.
 */
function admitReimaged(
  applicant: Applicant,
  old: Enrolled,
  joinKey: JoinKey,
  facts: AdmissionFacts,
): Admitted | Refusal {
  const { name, publicKey, receipt } = applicant
  const reenroll = reenrollOf(joinKey)
  if (reenroll === 'never' || facts.roster.isRevoked(old)) {
    const advice = 'choose another name, or have an operator clear it'
    return { status: 409, error: `${name} is enrolled with another key pair; ${advice}` }
  }
  const { key, agent } = old
  const replaces = agent.publicKey
  if (!facts.isGone(replaces)) return stillOnline(name)
  // A request with a receipt comes from the old device, which must not displace its replacement.
  if (reenroll === 'allow' && agent.state === 'approved' && receipt === undefined) {
    return { key, agent: { ...agent, publicKey }, replaces }
  }
  const candidate = { ...agent, publicKey, ...pending(applicant, 'reimaged') }
  return { key, agent: candidate, replaces, isCandidate: true }
}

/**
 * Handles an agent that claims the cluster has forgotten it. Returns undefined if it cannot become
 * a candidate; an unauthenticated client is not told why.
 */
function admitForgotten(applicant: Applicant, facts: AdmissionFacts) {
  const { name, publicKey, receipt } = applicant
  if (receipt === undefined || facts.isCleared(publicKey)) return undefined
  const { tenant_id: tenantId, join_key_id: id, listen, shared, labels } = receipt
  const tenant = facts.tenantOf(tenantId)
  if (tenant === undefined) return temporaryRefusal(403, 'the tenant of the agent is unknown', 5)
  const key = agentKey({ tenantId, name })
  if (facts.roster.get(key) !== undefined) return undefined
  const origin = { joinKeyId: id, enrolledAtMs: facts.nowMs, tenantIncarnation: tenant.incarnation }
  const agent = { publicKey, state: 'pending', labels, listen, shared, ...origin } as const
  const waiting = pending(applicant, 'forgotten', facts.contestOf({ key, agent }))
  return { key, agent: { ...agent, ...waiting }, isCandidate: true }
}

/**
 * Handles an operator's approval. Revalidates the candidate, because the cluster may have changed
 * while it waited.
 */
function admitApproved({ name, publicKey }: Applicant, key: string, facts: AdmissionFacts) {
  const candidate = facts.candidateOf(key)
  const old = facts.roster.get(key)
  if (candidate?.agent.publicKey !== publicKey || candidate.replaces !== old?.publicKey) {
    return { status: 409, error: `${name} was changed at the same time; try again` }
  }
  const { waiting: _, ...terms } = old ?? { ...candidate.agent, enrolledAtMs: facts.nowMs }
  const agent = { ...terms, publicKey, state: 'approved' } as const
  if (old === undefined) return overlapRefusal(facts.roster, { key, agent }) ?? { key, agent }
  return facts.isGone(old.publicKey) ? { key, agent, replaces: old.publicKey } : stillOnline(name)
}

function pending({ address, platform = '' }: Applicant, cause: Waiting['cause'], at?: Contest) {
  const waiting = { cause, address, platform, contested: at?.pattern }
  return { state: 'pending', waiting } as const
}

export function overlapRefusal(roster: Roster, enrolled: Enrolled): Refusal | undefined {
  const overlap = roster.overlapOf(enrolled)
  if (overlap === undefined) return undefined
  return { status: 409, error: `${overlap} overlaps the endpoints of another agent` }
}

function stillOnline(name: string): Refusal {
  return temporaryRefusal(409, `${name} is online with another key pair`, 2)
}

const CAUSES = {
  new: 'it is new',
  reimaged: 'it is reimaged, and asks for its name with a new key pair',
  forgotten: 'the cluster has forgotten it',
} as const satisfies Record<Waiting['cause'], string>

/**
 * Builds the refusal that tells an agent why it is pending, including the fingerprint by which an
 * operator can identify it.
 */
export function waitingRefusal({ publicKey, waiting }: Enrolled['agent']): Refusal {
  const { cause = 'new', contested } = waiting ?? {}
  const served = contested === undefined ? '' : `, and another identity served ${contested}`
  const fingerprint = `its key fingerprint is ${keyFingerprint(publicKey)}`
  return temporaryRefusal(403, `${WAITING_TEXT}: ${CAUSES[cause]}${served}; ${fingerprint}`, 2)
}

export function isWaitingRefusal({ error }: Refusal): boolean {
  return error.startsWith(WAITING_TEXT)
}
