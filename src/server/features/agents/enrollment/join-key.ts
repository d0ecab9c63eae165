import { createHash, randomBytes } from 'node:crypto'
import { shaped } from '../../../../std/shape.ts'
import { defineRecordKind } from '../../../records/record-kind.ts'
import type { RecordStore } from '../../../records/record-store.ts'

/** Whether a new key pair may take the name of an agent that is gone. */
export const REENROLL = ['never', 'approve', 'allow'] as const

/** What a join key permits. The record never changes: `Roster.usesOfJoinKeys` counts the uses. */
export interface JoinKey {
  /** The SHA-256 of the key, in hex. The key itself is not stored. */
  readonly hash: string
  /** The names that agents may take: one name, or a prefix that ends in `*`. */
  readonly names: string
  /** Patterns of endpoints, in which `{name}` stands for the name of the agent. */
  readonly listen: readonly string[]
  /** Patterns of endpoints that all its agents may listen on. */
  readonly shared?: readonly string[] | undefined
  /** One of REENROLL. Read it with `reenrollOf`. */
  readonly reenroll?: string | undefined
  /** How many agents may enroll. */
  readonly uses: number
  readonly tenantId: string
  /** See `AgentRecord.tenantIncarnation`. */
  readonly tenantIncarnation?: string | undefined
  readonly labels: Readonly<Record<string, string>>
  readonly needsApproval: boolean
  readonly createdAtMs: number
  readonly endsAtMs: number
}

const parseShape = shaped({
  hash: 'text',
  names: 'text',
  listen: 'list',
  shared: 'list?',
  reenroll: 'text?',
  uses: 'integer',
  tenantId: 'text',
  tenantIncarnation: 'text?',
  labels: 'object',
  createdAtMs: 'integer',
  endsAtMs: 'integer',
})

/** The records of join keys, by `joinKeyId`. */
export const JOIN_KEY = defineRecordKind<JoinKey>({
  name: 'join-key',
  parse: (value) => {
    const key = parseShape(value) as JoinKey | undefined
    const texts = key && [...key.listen, ...(key.shared ?? []), ...Object.values(key.labels)]
    const isValid = texts?.every((text) => typeof text === 'string') === true
    return isValid && typeof key?.needsApproval === 'boolean' ? key : undefined
  },
  budget: 50_000,
  tenantOf: (_id, { tenantId }) => tenantId,
})

/**
 * Marks an enrollment whose AGENT record an operator has deleted, by `enrollmentId`. The mark keeps
 * counting as a use of the join key, and stops the ledger from writing the AGENT record again.
 */
export const CLEARED = defineRecordKind({
  name: 'cleared-agent',
  parse: shaped({ joinKeyId: 'text' }),
  budget: 200_000,
  takesAccessAway: true,
})

const ID_CHARACTERS = 16

export function makeJoinKey(): string {
  return `piko_join_${randomBytes(24).toString('hex')}`
}

export function joinKeyHash(key: string): string {
  return createHash('sha256').update(key).digest('hex')
}

export function joinKeyId(hash: string): string {
  return hash.slice(0, ID_CHARACTERS)
}

/** The comparison need not take constant time: it could leak only a hash, and never a key. */
export function findJoinKey(records: RecordStore, hash: string): JoinKey | undefined {
  const key = records.get(JOIN_KEY, joinKeyId(hash))?.value
  return key?.hash === hash ? key : undefined
}

/** Keys of 0.3.0 have no `reenroll`, and a word of a later release permits nothing here. */
export function reenrollOf({ reenroll }: JoinKey): (typeof REENROLL)[number] {
  return REENROLL.find((word) => word === reenroll) ?? 'never'
}

/** The `listen` patterns of a join key for the agent with this name. */
export function listenOf({ listen }: Pick<JoinKey, 'listen'>, name: string): readonly string[] {
  return listen.map((pattern) => pattern.replaceAll('{name}', name))
}
