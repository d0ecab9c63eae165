import { matches } from '../../../../auth/grant.ts'
import type { LocalReply } from '../../../../net/http/local-reply.ts'
import { agentKey } from '../agent-record.ts'
import { type JoinKey, joinKeyId, listenOf } from './join-key.ts'
import type { Enrolled, Roster } from './roster.ts'

/** An agent that asks to enroll, and has proven that it owns the private key of `publicKey`. */
export interface Applicant {
  readonly name: string
  readonly publicKey: string
  /** Undefined if the agent sent no join key. */
  readonly joinKeyHash?: string | undefined
  readonly address: string
}

/** Why an agent gets no token. With Retry-After the agent asks again; without, it gives up. */
export type Refusal = Pick<LocalReply, 'status' | 'error' | 'fields'>

export function temporaryRefusal(status: number, error: string, retryAfterS = 1): Refusal {
  return { status, error, fields: { 'Retry-After': String(retryAfterS) } }
}

interface AdmissionFacts {
  readonly roster: Roster
  /** Undefined if the join key or its tenant does not exist. */
  readonly joinKey: JoinKey | undefined
  readonly usesOf: (joinKeyId: string) => number
  readonly nowMs: number
}

/** Returns the record for an applicant with a new key pair, or the refusal. It writes nothing. */
export function admit(applicant: Applicant, facts: AdmissionFacts): Enrolled | Refusal {
  const { name, publicKey, joinKeyHash } = applicant
  const { roster, joinKey, usesOf, nowMs } = facts
  if (joinKeyHash === undefined) return forbidden('this key pair is not enrolled: give a join key')
  if (joinKey === undefined) return forbidden('unknown join key')
  const { tenantId, names, tenantIncarnation, labels, needsApproval } = joinKey
  const id = joinKeyId(joinKey.hash)
  if (joinKey.endsAtMs <= nowMs) return forbidden('the join key has expired')
  if (!matches(names, name)) return forbidden(`the join key is for ${names}, not for ${name}`)
  const key = agentKey({ tenantId, name })
  if (roster.get(key) !== undefined) {
    const advice = 'choose another name, or have an operator clear it'
    return { status: 409, error: `${name} is enrolled with another key pair; ${advice}` }
  }
  if (usesOf(id) >= joinKey.uses) return forbidden('the join key is used up')
  const state = needsApproval ? 'pending' : 'approved'
  const listen = listenOf(joinKey, name)
  const origin = { joinKeyId: id, enrolledAtMs: nowMs, tenantIncarnation }
  const agent = { publicKey, state, labels, listen, ...origin } as const
  const overlap = roster.overlapOf({ key, agent })
  if (overlap === undefined) return { key, agent }
  return { status: 409, error: `${overlap} overlaps the endpoints of another agent` }
}

export function forbidden(error: string): Refusal {
  return { status: 403, error }
}
