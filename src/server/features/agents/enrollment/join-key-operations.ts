import { AGENT_NAME_RULE, isAgentName } from '#core/protocol/enrollment.ts'
import {
  JOIN_KEY_DAYS_MAX,
  joinKeyHash,
  joinKeyId,
  generateJoinKey,
} from '#io/auth/keys/join-key-format.ts'
import { isAuthEnabled } from '#io/auth/settings.ts'
import { DAY_MS, parseDuration } from '#std/duration.ts'
import {
  unknownTenantError,
  withWarning,
  WRITE_RESULT_PROPERTIES,
} from '../../../admin/api/property-schemas.ts'
import { ApiError, invalidDurationError } from '../../../admin/api/api-error.ts'
import { operation } from '../../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  nonEmpty,
  object,
  optional,
  dictionary,
  text,
  time,
  formatTimestamp,
  type InferValue,
  stringEnum,
} from '../../../admin/api/schema.ts'
import {
  checkTenantQuota,
  canAccessTenant,
  resolveTenant,
} from '../../../admin/api/scoped-access.ts'
import type { NodeServices } from '../../feature.ts'
import { AGENT_RECORD } from '../agent-record.ts'
import { EndpointClaims } from './endpoint-claims.ts'
import {
  JOIN_KEY,
  type JoinKey,
  expandListenPatterns,
  REENROLL_POLICIES,
  getReenrollPolicy,
} from './join-key.ts'
import { findJoinKeyWarning } from './join-key-warnings.ts'
import { hasDurableStorage, NEEDS_STORAGE_MESSAGE } from './registrar.ts'
import type { AgentIndex } from './agent-index.ts'
import { validateAgentAttributes } from './agent-attributes.ts'

const LIFETIME_MAX_MS = JOIN_KEY_DAYS_MAX * DAY_MS
/**
 * How long an expired join key is retained. During that time, agents that use it get an "expired"
 * error instead of "unknown".
 */
const EXPIRED_RETENTION_MS = 7 * DAY_MS
const DEFAULT_LISTEN = ['{name}', '{name}--*']

const NAMES_HELP = 'The allowed agent names: one name, or a prefix ending in `*`.'
const LISTEN_HELP =
  'The endpoints that each agent may listen on: IDs, or prefixes ending in `*`. `{name}` ' +
  'expands to the agent name.'
const APPROVE_HELP = "Whether new agents need an operator's approval."
const SHARED_HELP =
  'The endpoints that several agents enrolled with this key may serve at the same time, as ' +
  'replicas. A later key with the same tenant and names can add replicas.'
const reenrollSchema = stringEnum(
  'Whether a reinstalled (re-imaged) device may take over the name of an offline agent. The ' +
    "options are never (the default), after an operator's approval, or immediately.",
  REENROLL_POLICIES,
)
const labelsSchema = dictionary(
  'The labels assigned to agents that enroll with this key.',
  text('The label value.'),
)

const joinKeyProperties = {
  id: text('The ID of the join key. It is not secret.'),
  names: text(NAMES_HELP),
  listen: list(LISTEN_HELP, text('A pattern.')),
  shared: list(SHARED_HELP, text('A pattern.')),
  reenroll: reenrollSchema,
  uses: integer('The maximum number of agents that may enroll with this key.'),
  used: integer('The number of agents that have enrolled with this key.'),
  tenant_id: text('The tenant that agents enroll in; empty for none.'),
  labels: labelsSchema,
  approve: flag(APPROVE_HELP),
  created_at: time('When the key was created.'),
  expires_at: time('When the key expires. Agents that are already enrolled are not affected.'),
}

const joinKeySchema = object('JoinKey', 'A key that agents use to enroll.', joinKeyProperties)

const joinKeyListSchema = object('JoinKeys', 'The join keys.', {
  join_keys: list(
    'The keys, newest first. A key is deleted a week after it expires.',
    joinKeySchema,
  ),
})

const createdJoinKeySchema = object('CreatedJoinKey', 'The new join key.', {
  key: text('The secret to pass to `--connect.join-key`. It is shown only once.'),
  ...joinKeyProperties,
  ...WRITE_RESULT_PROPERTIES,
})

const joinKeyRequestSchema = object('JoinKeyRequest', 'The settings of the join key to create.', {
  names: nonEmpty(text(NAMES_HELP, { maxLength: 64 })),
  listen: optional(
    nonEmpty(list(`${LISTEN_HELP} Defaults to \`{name}\` and \`{name}--*\`.`, text('A pattern.'))),
  ),
  shared: optional(mayBeEmpty(list(SHARED_HELP, text('A pattern.')))),
  reenroll: optional(reenrollSchema),
  uses: optional(
    integer('The maximum number of agents that may enroll. Defaults to 1.', {
      minimum: 1,
      maximum: AGENT_RECORD.budget,
    }),
  ),
  expires_in: optional(
    nonEmpty(text('How long the key is valid, at most `3660d`. Defaults to `24h`.')),
  ),
  // The CLI and dashboard send '' for no tenant.
  tenant: optional(
    mayBeEmpty(text('The tenant that agents enroll in; empty for none.', { maxLength: 64 })),
  ),
  labels: optional(mayBeEmpty(labelsSchema)),
  approve: optional(flag(APPROVE_HELP)),
})

type JoinKeyDocument = InferValue<typeof joinKeySchema>
export type JoinKeysDocument = InferValue<typeof joinKeyListSchema>
export type CreatedJoinKeyDocument = InferValue<typeof createdJoinKeySchema>
export type JoinKeyRequestDocument = InferValue<typeof joinKeyRequestSchema>

interface JoinKeyContext {
  readonly node: NodeServices
  readonly agentIndex: AgentIndex
  /** Ensures that the cluster has a current signing key, creating one if necessary. */
  rotate(): Promise<void>
}

const listJoinKeys = operation({
  id: 'listJoinKeys',
  method: 'GET',
  path: '/join-keys',
  scope: 'read',
  resource: 'join-key',
  confinedBy: 'handler',
  summary: 'Lists the join keys, without their secrets.',
  response: joinKeyListSchema,
  respond: ({ node: { records }, agentIndex }: JoinKeyContext, request) => {
    const countJoinKeyUses = agentIndex.createUseCounter(records)
    const keys = records
      .list(JOIN_KEY)
      .filter(({ value }) => canAccessTenant(request, value.tenantId))
      .toSorted((a, b) => b.value.createdAtMs - a.value.createdAtMs)
    return {
      join_keys: keys.map(({ key, value }) => toJoinKeyDocument(value, countJoinKeyUses(key))),
    }
  },
})

const createJoinKey = operation({
  id: 'createJoinKey',
  method: 'POST',
  path: '/join-keys',
  scope: 'write',
  resource: 'join-key',
  confinedBy: 'handler',
  summary: 'Creates a join key for enrolling agents.',
  description:
    'The node must have `state_dir` or `state_url` set, and authentication keys configured ' +
    'for the upstream port.',
  body: joinKeyRequestSchema,
  auditFields: ({ names, uses = 1, tenant = '' }) => ({ names, uses: String(uses), tenant }),
  response: createdJoinKeySchema,
  respond: async (context: JoinKeyContext, request) => {
    const { body } = request
    const tenantId = resolveTenant(request, body.tenant)
    if (tenantId instanceof ApiError) return tenantId
    const { names, listen: listenPatterns = DEFAULT_LISTEN, uses = 1, labels = {} } = body
    const lifetimeMs = Math.ceil(parseDuration(body.expires_in ?? '24h') ?? 0)
    if (lifetimeMs <= 0 || lifetimeMs > LIFETIME_MAX_MS) {
      return invalidDurationError('expires_in', 'above 0 and up to 3660d')
    }
    const [key, createdAtMs] = [generateJoinKey(), Date.now()]
    const {
      shared: sharedPatterns = [],
      reenroll: reenrollPolicy = 'never',
      approve: needsApproval = false,
    } = body
    const settings = {
      names,
      listen: listenPatterns,
      shared: sharedPatterns,
      reenroll: reenrollPolicy,
      uses,
      tenantId,
      labels,
      needsApproval,
    }
    const expiresAtMs = createdAtMs + lifetimeMs
    const tenantIncarnation = context.node.tenants.getIncarnation(tenantId)
    const value = {
      hash: joinKeyHash(key),
      ...settings,
      tenantIncarnation,
      createdAtMs,
      endsAtMs: expiresAtMs,
    }
    const validationError = validateJoinKey(value)
    if (validationError !== undefined) return validationError
    const preconditionError =
      checkPreconditions(context.node, tenantId) ??
      checkTenantQuota(request, 'join keys', () =>
        context.node.records.list(JOIN_KEY).map((record) => record.value.tenantId),
      )
    if (preconditionError !== undefined) return preconditionError
    return { key, ...toJoinKeyDocument(value, 0), ...(await storeJoinKey(context, value)) }
  },
})

async function storeJoinKey(context: JoinKeyContext, key: JoinKey) {
  const { records } = context.node
  await context.rotate()
  const retainUntilMs = key.endsAtMs + EXPIRED_RETENTION_MS
  const result = await records.put(JOIN_KEY, joinKeyId(key.hash), key, retainUntilMs)
  return withWarning(result, findJoinKeyWarning(key, context.agentIndex))
}

const deleteJoinKey = operation({
  id: 'deleteJoinKey',
  method: 'DELETE',
  path: '/join-keys/{id}',
  scope: 'write',
  resource: 'join-key',
  confinedBy: 'handler',
  summary: 'Deletes a join key. Agents that enrolled with it are not affected.',
  params: { id: text('The ID of the join key.') },
  response: object(
    'DeletedJoinKey',
    'The result of deleting a join key. The key can no longer be used to enroll.',
    WRITE_RESULT_PROPERTIES,
  ),
  respond: async ({ node: { records } }: JoinKeyContext, request) => {
    const { id } = request.params
    const key = records.get(JOIN_KEY, id)?.value
    if (key !== undefined && canAccessTenant(request, key.tenantId))
      return records.delete(JOIN_KEY, id)
    return new ApiError('not-found', 'no such join key')
  },
})

export const JOIN_KEY_OPERATIONS = [listJoinKeys, createJoinKey, deleteJoinKey]

function toJoinKeyDocument(key: JoinKey, usedCount: number): JoinKeyDocument {
  const { names, listen: listenPatterns, shared: sharedPatterns = [], uses, labels } = key
  return {
    id: joinKeyId(key.hash),
    names,
    listen: listenPatterns,
    shared: sharedPatterns,
    reenroll: getReenrollPolicy(key),
    uses,
    used: usedCount,
    tenant_id: key.tenantId,
    labels,
    approve: key.needsApproval,
    created_at: formatTimestamp(key.createdAtMs),
    expires_at: formatTimestamp(key.endsAtMs),
  }
}

/** Returns a validation error for the requested join key, or undefined if it is valid. */
function validateJoinKey(key: JoinKey): ApiError | undefined {
  const { names, listen: listenPatterns, shared: sharedPatterns = [], uses, tenantId, labels } = key
  const name = names.replace(/\*$/, 'x')
  if (!isAgentName(name)) {
    return new ApiError(
      'invalid-request',
      `"names" must be a device name, or a prefix followed by *; a name has ${AGENT_NAME_RULE}`,
    )
  }
  const validationError = validateAgentAttributes(
    { listen: [...listenPatterns, ...sharedPatterns], labels },
    tenantId,
  )
  if (validationError !== undefined) return validationError
  const fixedPattern = listenPatterns.find((pattern) => uses > 1 && !pattern.includes('{name}'))
  if (fixedPattern !== undefined) {
    const quotedPattern = JSON.stringify(fixedPattern)
    return new ApiError(
      'invalid-request',
      `every device of this key would get the same endpoint ${quotedPattern}; put {name} in ` +
        'the "listen" pattern, or list it in "shared" if the devices are replicas',
    )
  }
  const listenClaims = new EndpointClaims()
  for (const pattern of expandListenPatterns(key, name)) listenClaims.add(pattern)
  const invalidSharedPattern = sharedPatterns.find(
    (pattern) => pattern.includes('{name}') || listenClaims.overlaps(pattern),
  )
  if (invalidSharedPattern === undefined) return undefined
  const quotedPattern = JSON.stringify(invalidSharedPattern)
  return new ApiError(
    'invalid-request',
    `the shared endpoint ${quotedPattern} must not contain {name} or overlap a "listen" pattern`,
  )
}

/** Returns the error that prevents this cluster from enrolling agents of the tenant, if any. */
function checkPreconditions(
  { config, tenants }: NodeServices,
  tenantId: string,
): ApiError | undefined {
  if (!hasDurableStorage(config)) return new ApiError('not-configured', NEEDS_STORAGE_MESSAGE)
  if (tenantId !== '') return tenants.get(tenantId) ? undefined : unknownTenantError(tenantId)
  if (config.upstream.tenants.length > 0) {
    return new ApiError(
      'invalid-request',
      'the join key needs a tenant (--tenant), because upstream.tenants is configured',
    )
  }
  if (isAuthEnabled(config.upstream.auth)) return undefined
  const reason = 'without them, anybody can listen on the endpoints of an enrolled agent'
  return new ApiError('not-configured', `enrollment needs keys in upstream.auth: ${reason}`)
}
