import { AGENT_NAME_RULE, isAgentName } from '../../../../protocol/enrollment.ts'
import { isAuthEnabled } from '../../../../auth/settings.ts'
import { DAY_MS, parseDuration } from '../../../../std/duration.ts'
import { unknownTenant, WRITTEN } from '../../../admin/api/members.ts'
import { ApiError, olderNodeError, operation } from '../../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  nonEmpty,
  object,
  optional,
  table,
  text,
  time,
  timeText,
  type ValueOf,
  word,
} from '../../../admin/api/schema.ts'
import type { NodeServices } from '../../feature.ts'
import { AGENT } from '../agent-record.ts'
import { EndpointClaims } from './endpoint-claims.ts'
import {
  JOIN_KEY,
  type JoinKey,
  joinKeyHash,
  joinKeyId,
  listenOf,
  makeJoinKey,
  REENROLL,
  reenrollOf,
} from './join-key.ts'
import { hasDurableStorage, NEEDS_STORAGE } from './registrar.ts'
import type { Roster } from './roster.ts'
import { mistakeInTerms } from './terms.ts'

const LIFETIME_MAX_MS = 3_660 * DAY_MS
/**
 * How long an expired key stays listed. During that time, agents that use it are told "expired"
 * rather than "unknown".
 */
const KEPT_MS = 7 * DAY_MS
const DEFAULT_LISTEN = ['{name}', '{name}--*']

const NAMES = 'The allowed agent names: one name, or a prefix ending in `*`.'
const LISTEN = "Each agent's endpoints: IDs, or prefixes ending in `*`. `{name}` expands to the agent name."
const APPROVE = "Whether new agents need an operator's approval."
const SHARED = 'The endpoints that all agents of this key may serve together, as replicas.'
const reenrollWord = word(
  'Whether a re-imaged device may take over the name of an offline agent: never (the ' +
    "default), with an operator's approval, or immediately.",
  REENROLL,
)
const labelTable = table('The labels assigned to agents that enroll with this key.', text('The label value.'))

const members = {
  id: text('The ID of the join key. It is not secret.'),
  names: text(NAMES),
  listen: list(LISTEN, text('A pattern.')),
  shared: list(SHARED, text('A pattern.')),
  reenroll: reenrollWord,
  uses: integer('The maximum number of agents that may enroll with this key.'),
  used: integer('The number of agents that have enrolled with this key.'),
  tenant_id: text('The tenant that agents enroll in; empty for none.'),
  labels: labelTable,
  approve: flag(APPROVE),
  created_at: time('When the key was created.'),
  expires_at: time('When the key expires. Agents that are already enrolled are not affected.'),
}

const joinKey = object('JoinKey', 'A key with which agents enroll.', members)

const joinKeyList = object('JoinKeys', 'The join keys.', {
  join_keys: list('The keys, newest first. A key is deleted a week after it expires.', joinKey),
})

const created = object('CreatedJoinKey', 'The new join key.', {
  key: text('The secret to pass to `--connect.join-key`. It is shown only once.'),
  ...members,
  ...WRITTEN,
})

const request = object('JoinKeyRequest', 'What the join key permits.', {
  names: nonEmpty(text(NAMES, { maxLength: 64 })),
  listen: optional(
    nonEmpty(list(`${LISTEN} Defaults to \`{name}\` and \`{name}--*\`.`, text('A pattern.'))),
  ),
  shared: optional(mayBeEmpty(list(SHARED, text('A pattern.')))),
  reenroll: optional(reenrollWord),
  uses: optional(
    integer('The maximum number of agents that may enroll. Defaults to 1.', { minimum: 1, maximum: AGENT.budget }),
  ),
  expires_in: optional(
    nonEmpty(text('How long the key is valid, at most `3660d`. Defaults to `24h`.')),
  ),
  // The 0.3.0 CLI and dashboard send '' for no tenant.
  tenant: optional(
    mayBeEmpty(text('The tenant that agents enroll in; empty for none.', { maxLength: 64 })),
  ),
  labels: optional(mayBeEmpty(labelTable)),
  approve: optional(flag(APPROVE)),
})

type JoinKeyDocument = ValueOf<typeof joinKey>
export type JoinKeysDocument = ValueOf<typeof joinKeyList>
export type CreatedJoinKeyDocument = ValueOf<typeof created>
export type JoinKeyRequestDocument = ValueOf<typeof request>

interface Source {
  readonly node: NodeServices
  readonly roster: Roster
  /** Ensures that the cluster has a current signing key, creating one if necessary. */
  rotate(): Promise<void>
}

const listJoinKeys = operation({
  id: 'listJoinKeys',
  method: 'GET',
  path: '/join-keys',
  scope: 'read',
  summary: 'Lists the join keys, without their secrets.',
  response: joinKeyList,
  respond: ({ node: { records }, roster }: Source) => {
    const usesOf = roster.usesOfJoinKeys(records)
    const keys = records
      .list(JOIN_KEY)
      .toSorted((a, b) => b.value.createdAtMs - a.value.createdAtMs)
    return { join_keys: keys.map(({ key, value }) => documentOf(value, usesOf(key))) }
  },
})

const createJoinKey = operation({
  id: 'createJoinKey',
  method: 'POST',
  path: '/join-keys',
  scope: 'write',
  summary: 'Creates a join key for enrolling agents.',
  description: 'Requires `state_dir` or `state_url`, and authentication keys on the upstream port.',
  body: request,
  auditFields: ({ names, uses = 1, tenant = '' }) => ({ names, uses: String(uses), tenant }),
  response: created,
  respond: async (source: Source, { body }) => {
    const { names, listen = DEFAULT_LISTEN, uses = 1, tenant: tenantId = '', labels = {} } = body
    const lifetimeMs = Math.ceil(parseDuration(body.expires_in ?? '24h') ?? 0)
    if (lifetimeMs <= 0 || lifetimeMs > LIFETIME_MAX_MS) {
      return new ApiError(400, 'expires_in must be a duration above 0 of at most 3660d: 7d')
    }
    const [key, createdAtMs] = [makeJoinKey(), Date.now()]
    const { shared = [], reenroll = 'never', approve: needsApproval = false } = body
    const terms = { names, listen, shared, reenroll, uses, tenantId, labels, needsApproval }
    const endsAtMs = createdAtMs + lifetimeMs
    const tenantIncarnation = source.node.tenants.incarnationOf(tenantId)
    const value = { hash: joinKeyHash(key), ...terms, tenantIncarnation, createdAtMs, endsAtMs }
    const mistake = mistakeIn(value)
    if (mistake !== undefined) return new ApiError(400, mistake)
    const isPlain = shared.length === 0 && reenroll === 'never'
    const obstacle =
      obstacleAt(source.node, tenantId) ??
      (isPlain
        ? undefined
        : olderNodeError(source.node.table, 'changes-agents', 'shared and reenroll'))
    if (obstacle !== undefined) return obstacle
    await source.rotate()
    const id = joinKeyId(value.hash)
    const written = await source.node.records.put(JOIN_KEY, id, value, endsAtMs + KEPT_MS)
    return { key, ...documentOf(value, 0), ...written }
  },
})

const deleteJoinKey = operation({
  id: 'deleteJoinKey',
  method: 'DELETE',
  path: '/join-keys/{id}',
  scope: 'write',
  summary: 'Deletes a join key. Agents that enrolled with it are not affected.',
  params: { id: text('The ID of the join key.') },
  response: object('DeletedJoinKey', 'The key can no longer be used to enroll.', WRITTEN),
  respond: async ({ node: { records } }: Source, { params: { id } }) =>
    records.get(JOIN_KEY, id) === undefined
      ? new ApiError(404, 'no such join key; GET /api/v1/join-keys lists all')
      : records.delete(JOIN_KEY, id),
})

export const JOIN_KEY_OPERATIONS = [listJoinKeys, createJoinKey, deleteJoinKey]

function documentOf(key: JoinKey, used: number): JoinKeyDocument {
  const { names, listen, shared = [], uses, labels } = key
  return {
    id: joinKeyId(key.hash),
    names,
    listen,
    shared,
    reenroll: reenrollOf(key),
    uses,
    used,
    tenant_id: key.tenantId,
    labels,
    approve: key.needsApproval,
    created_at: timeText(key.createdAtMs),
    expires_at: timeText(key.endsAtMs),
  }
}

/** Returns a validation error for the requested join key, or undefined if it is valid. */
function mistakeIn(key: JoinKey): string | undefined {
  const { names, listen, shared = [], uses, tenantId, labels } = key
  const name = names.replace(/\*$/, 'x')
  if (!isAgentName(name)) {
    return `names must be a name, or its beginning and *; a name has ${AGENT_NAME_RULE}`
  }
  const mistake = mistakeInTerms({ listen: [...listen, ...shared], labels }, tenantId)
  if (mistake !== undefined) return mistake
  const common = listen.find((pattern) => uses > 1 && !pattern.includes('{name}'))
  if (common !== undefined) {
    const advice = 'add {name}, or move it to shared'
    return `listen has ${JSON.stringify(common)}: agents cannot share it; ${advice}`
  }
  const own = new EndpointClaims()
  for (const pattern of listenOf(key, name)) own.add(pattern)
  const mixed = shared.find((pattern) => pattern.includes('{name}') || own.overlaps(pattern))
  if (mixed === undefined) return undefined
  return `shared has ${JSON.stringify(mixed)}: it must have no {name}, and not overlap listen`
}

/** Returns the error that prevents this cluster from enrolling agents of the tenant, if any. */
function obstacleAt({ config, tenants }: NodeServices, tenantId: string): ApiError | undefined {
  if (!hasDurableStorage(config)) return new ApiError(409, NEEDS_STORAGE)
  if (tenantId !== '') return tenants.get(tenantId) ? undefined : unknownTenant(tenantId)
  if (config.upstream.tenants.length > 0) {
    return new ApiError(400, 'the upstream port requires a tenant: name one for the join key')
  }
  if (isAuthEnabled(config.upstream.auth)) return undefined
  const reason = 'without them, anybody can listen on the endpoints of an enrolled agent'
  return new ApiError(409, `enrollment needs keys in upstream.auth: ${reason}`)
}
