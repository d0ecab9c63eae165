import { joinKeyId } from '#io/auth/keys/join-key-format.ts'
import { shapeValidator } from '#std/shape.ts'
import { defineRecordKind } from '../../../state/records/record-kind.ts'
import type { RecordStore } from '../../../state/records/record-store.ts'

/** The policies for whether a new key pair may take over the name of an offline agent. */
export const REENROLL_POLICIES = ['never', 'approve', 'allow'] as const

/**
 * A join key and what it permits. The record is immutable: the use count is derived from the
 * enrolled agents, not stored here.
 */
export interface JoinKey {
  /** The SHA-256 hash of the key, in hex. The key itself is not stored. */
  readonly hash: string
  /** The allowed agent names: one name, or a prefix ending in `*`. */
  readonly names: string
  /** Endpoint patterns, in which `{name}` expands to the agent name. */
  readonly listen: readonly string[]
  /** Endpoint patterns that all agents of this key may listen on. */
  readonly shared?: readonly string[] | undefined
  /** The re-enrollment policy, one of REENROLL_POLICIES. Read it with `getReenrollPolicy`. */
  readonly reenroll?: string | undefined
  /** The maximum number of agents that may enroll. */
  readonly uses: number
  readonly tenantId: string
  /** See `AgentRecord.tenantIncarnation`. */
  readonly tenantIncarnation?: string | undefined
  readonly labels: Readonly<Record<string, string>>
  readonly needsApproval: boolean
  readonly createdAtMs: number
  readonly endsAtMs: number
}

const parseShape = shapeValidator({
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

/** The join key records, keyed by `joinKeyId`. */
export const JOIN_KEY = defineRecordKind<JoinKey>({
  name: 'join-key',
  auditedFields: [
    'names',
    'listen',
    'shared',
    'reenroll',
    'uses',
    'tenantId',
    'labels',
    'needsApproval',
  ],
  parse: (value) => {
    const key = parseShape(value) as JoinKey | undefined
    const strings = key && [...key.listen, ...(key.shared ?? []), ...Object.values(key.labels)]
    const isValid = strings?.every((text) => typeof text === 'string') === true
    return isValid && typeof key?.needsApproval === 'boolean' ? key : undefined
  },
  budget: 50_000,
  getTenantId: (_id, { tenantId }) => tenantId,
})

/**
 * A tombstone for an agent that an operator has deleted, keyed by enrollment ID. It still counts as
 * a use of the join key, and stops the ledger from recreating the agent record.
 */
export const AGENT_TOMBSTONE = defineRecordKind({
  name: 'cleared-agent',
  parse: shapeValidator({ joinKeyId: 'text' }),
  budget: 200_000,
  revokesAccess: true,
})

/**
 * Looks up a join key by its hash. The comparison need not be constant-time, since it could only
 * leak a hash and never a key.
 */
export function findJoinKey(records: RecordStore, hash: string): JoinKey | undefined {
  const key = records.get(JOIN_KEY, joinKeyId(hash))?.value
  return key?.hash === hash ? key : undefined
}

/**
 * Returns the join key's re-enrollment policy. Defaults to `never` for keys stored without one, and
 * for unknown values from a newer release.
 */
export function getReenrollPolicy({
  reenroll: reenrollPolicy,
}: JoinKey): (typeof REENROLL_POLICIES)[number] {
  return REENROLL_POLICIES.find((policy) => policy === reenrollPolicy) ?? 'never'
}

/** Returns a join key's `listen` patterns with `{name}` expanded. */
export function expandListenPatterns(
  { listen: listenPatterns }: Pick<JoinKey, 'listen'>,
  name: string,
): readonly string[] {
  return listenPatterns.map((pattern) => pattern.replaceAll('{name}', name))
}
