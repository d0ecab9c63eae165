import { createHash, randomBytes } from 'node:crypto'
import { shaped } from '../../../../std/shape.ts'
import { defineRecordKind } from '../../../records/record-kind.ts'
import type { RecordStore } from '../../../records/record-store.ts'

/** What a join key permits. It never changes: its uses are counted from the agents (roster.ts). */
export interface JoinKey {
  /** SHA-256 of the key, in hex. */
  readonly hash: string
  /** A name, or the beginning of names and `*`. */
  readonly names: string
  /** Patterns of endpoints, with `{name}`. */
  readonly listen: readonly string[]
  readonly uses: number
  readonly tenantId: string
  /** As in AgentRecord. */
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
  uses: 'integer',
  tenantId: 'text',
  tenantIncarnation: 'text?',
  labels: 'object',
  createdAtMs: 'integer',
  endsAtMs: 'integer',
})

/** Join keys, under their ids. */
export const JOIN_KEY = defineRecordKind<JoinKey>({
  name: 'join-key',
  parse: (value) => {
    const key = parseShape(value) as JoinKey | undefined
    const texts = key && [...key.listen, ...Object.values(key.labels)]
    const isValid = texts?.every((text) => typeof text === 'string') === true
    return isValid && typeof key?.needsApproval === 'boolean' ? key : undefined
  },
  budget: 50_000,
})

/**
 * The enrollment of an agent that was cleared, under `enrollmentId`. It keeps the use of the join
 * key spent, and keeps the ledger from bringing the agent back.
 */
export const CLEARED = defineRecordKind({
  name: 'cleared-agent',
  parse: shaped({ joinKeyId: 'text' }),
  budget: 200_000,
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

/** The time of the comparison tells of a hash at most, and nothing of a key. */
export function findJoinKey(records: RecordStore, hash: string): JoinKey | undefined {
  const key = records.get(JOIN_KEY, joinKeyId(hash))?.value
  return key?.hash === hash ? key : undefined
}

/** The endpoints of the agent with this name. */
export function listenOf({ listen }: Pick<JoinKey, 'listen'>, name: string): readonly string[] {
  return listen.map((pattern) => pattern.replaceAll('{name}', name))
}
