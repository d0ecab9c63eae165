import { tenantSection } from '#io/auth/settings.ts'
import { WRITE_RESULT_PROPERTIES, unknownTenantError } from '../../admin/api/property-schemas.ts'
import { ApiError, toApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  type InputSchema,
  list,
  mayBeEmpty,
  nonEmpty,
  object,
  optional,
  text,
  time,
  type InferValue,
  stringEnum,
} from '../../admin/api/schema.ts'
import { settingsToSchemas } from '../../admin/api/settings-schemas.ts'
import { canAccessTenant, unscopedTokenRequired } from '../../admin/api/scoped-access.ts'
import { issuedBeforeSchema, parseIssuedBefore } from '../../admin/api/token-cutoffs.ts'

const { auth: authSection, limits: limitsSection } = tenantSection.fields
const issuerSection = authSection.fields.issuers.of

/**
 * Allows only HTTP(S) URLs. The configuration file also allows `file:` URLs, but an API caller must
 * not be able to make a node read local files.
 */
const HTTP_URL = { pattern: '^https?://' }

const limitsSchema = object(
  'TenantLimits',
  "The tenant's per-node quotas. 0 or omitted means unlimited.",
  settingsToSchemas(limitsSection),
)

const mappingSchema = object(
  'TenantMapping',
  'A rule that grants permissions to tokens whose claims match.',
  {
    ...settingsToSchemas(issuerSection.fields.mappings.of, [
      'account',
      'admin',
      'admin_scopes',
      'tenant',
    ]),
    claims: nonEmpty(
      list('The claims that a token must have, such as `sub: repo:{ns}/{name}:*`.', text('')),
    ),
  },
)

const issuerSchema = object('TenantIssuer', 'An issuer of workload tokens.', {
  ...settingsToSchemas(issuerSection, [
    'token',
    'client_id',
    'client_secret',
    'callback_port',
    'scopes',
  ]),
  jwks_url: optional(
    mayBeEmpty(text("The issuer's JWKS URL, used instead of OIDC discovery.", HTTP_URL)),
  ),
  mappings: nonEmpty(
    list(
      "Rules that map a token's claims to permissions. The first matching rule applies.",
      mappingSchema satisfies InputSchema,
    ),
  ),
})

const jwksSchema = object('', 'A JSON Web Key Set (JWKS).', {
  ...settingsToSchemas(authSection.fields.jwks),
  endpoint: nonEmpty(text('The URL of the key set (https or http).', HTTP_URL)),
})

// Unlike on creation, an empty key is rejected: removing a key takes `unset`.
const keyUpdates = {
  hmac_secret_key: optional(nonEmpty(text(authSection.fields.hmacSecretKey.options.help))),
  rsa_public_key: optional(nonEmpty(text(authSection.fields.rsaPublicKey.options.help))),
  ecdsa_public_key: optional(nonEmpty(text(authSection.fields.ecdsaPublicKey.options.help))),
}

const updateSchema = object('TenantUpdate', 'The settings to change. All others are kept.', {
  set: optional(
    object('PartialTenantSettings', 'New values. A list is replaced as a whole.', {
      auth: optional(object('', 'Keys. Each replaces only the key of its own kind.', keyUpdates)),
      ...settingsToSchemas(tenantSection, ['id']),
      limits: optional(
        object('', 'Per-node quotas. 0 is unlimited.', settingsToSchemas(limitsSection)),
      ),
    }),
  ),
  unset: optional(
    mayBeEmpty(
      list(
        "The settings to remove. `auth` removes all of the tenant's keys, which makes it keyless.",
        stringEnum('', [
          'auth',
          ...Object.keys(keyUpdates).map((name) => `auth.${name}`),
          ...Object.keys(settingsToSchemas(tenantSection, ['id'])),
          ...Object.keys(settingsToSchemas(limitsSection)).map((name) => `limits.${name}`),
        ]),
      ),
    ),
  ),
})

export type TenantUpdate = InferValue<typeof updateSchema>

const authSchema = object(
  'TenantAuth',
  "The tenant's own keys: static keys, a JWKS or issuers. If omitted, the tenant's tokens are " +
    "signed with the ports' keys and must name the tenant in `piko.tenant_id`.",
  {
    ...settingsToSchemas(authSection),
    // Accepting empty keys is safe, because validation rejects an `auth` without any key.
    hmac_secret_key: optional(mayBeEmpty(text(authSection.fields.hmacSecretKey.options.help))),
    rsa_public_key: optional(mayBeEmpty(text(authSection.fields.rsaPublicKey.options.help))),
    ecdsa_public_key: optional(mayBeEmpty(text(authSection.fields.ecdsaPublicKey.options.help))),
    jwks: optional(jwksSchema),
    issuers: optional(
      mayBeEmpty(list('Issuers of workload tokens.', issuerSchema satisfies InputSchema)),
    ),
  },
)

const settings = {
  auth: optional(authSchema),
  ...settingsToSchemas(tenantSection, ['id']),
  limits: optional(limitsSchema),
}

const tenantSchema = object('Tenant', 'A group of endpoints with its own tokens and limits.', {
  id: text('The tenant ID, which listeners and clients send in `x-piko-tenant-id`.'),
  source: stringEnum(
    'Where the tenant is defined: in the configuration (`file`) or through the API (`api`). ' +
      'If it is defined in both, the configuration takes precedence.',
    ['file', 'api'],
  ),
  since: optional(time('When the tenant was created or last changed through the API.')),
  keys: list(
    "The kinds of the tenant's own keys. Empty if the ports' keys verify its tokens.",
    stringEnum('', ['hmac', 'rsa', 'ecdsa', 'jwks', 'issuers']),
  ),
  domains: list("The domains whose subdomains map to the tenant's endpoints.", text('')),
  hosts: list("The custom host names that the tenant's listeners may register.", text('')),
  limits: limitsSchema,
})

const tenantsSchema = object('Tenants', 'The tenants.', {
  tenants: list('The tenants.', tenantSchema),
})
const writeResultSchema = object('TenantWritten', 'The result of changing a tenant.', {
  id: text('The tenant ID.'),
  ...WRITE_RESULT_PROPERTIES,
})

export type TenantDocument = InferValue<typeof tenantSchema>
export type TenantsDocument = InferValue<typeof tenantsSchema>
export type TenantWrittenDocument = InferValue<typeof writeResultSchema>

/** A tenant's settings as in `upstream.tenants`, without the ID. */
export type TenantSettings = Readonly<Record<string, unknown>>

type WriteOutcome = Promise<TenantWrittenDocument | ApiError>

/**
 * The writes of a scoped token (`isScoped`) must never affect a tenant that has its own keys. They
 * are conditional and need a quorum, because this node may not have received the latest record.
 */
export interface TenantStore {
  list(): TenantsDocument
  get(id: string): TenantDocument | undefined
  /** Creates a tenant. Fails if the tenant already exists. */
  create(id: string, settings: TenantSettings, isScoped: boolean): WriteOutcome
  put(id: string, settings: TenantSettings): WriteOutcome
  update(id: string, update: TenantUpdate, isScoped: boolean): WriteOutcome
  /** `issuedBeforeMs` is a later cutoff for the tenant's tokens, or 0. */
  delete(id: string, isScoped: boolean, issuedBeforeMs: number): WriteOutcome
}

const params = { id: text('The tenant ID.', { maxLength: 64 }) }

const listTenants = operation({
  id: 'listTenants',
  method: 'GET',
  path: '/tenants',
  scope: 'read',
  resource: 'tenant',
  confinedBy: 'handler',
  summary: 'Lists the tenants from the configuration and those created through the API.',
  response: tenantsSchema,
  respond: (store: TenantStore, request) => ({
    tenants: store.list().tenants.filter(({ id }) => canAccessTenant(request, id)),
  }),
})

const getTenant = operation({
  id: 'getTenant',
  method: 'GET',
  path: '/tenants/{id}',
  scope: 'read',
  resource: 'tenant',
  confinedBy: 'handler',
  summary: 'Returns one tenant.',
  params,
  response: tenantSchema,
  respond: (store: TenantStore, request) => {
    const { id } = request.params
    return (canAccessTenant(request, id) ? store.get(id) : undefined) ?? unknownTenantError(id)
  },
})

const createTenant = operation({
  id: 'createTenant',
  method: 'POST',
  path: '/tenants',
  scope: 'write',
  resource: 'tenant',
  summary: 'Creates a tenant on all nodes.',
  description:
    'Of two concurrent requests for one ID, one fails with 409, unless the cluster is ' +
    'partitioned. ' +
    'If a deleted tenant had the same ID, `warnings` lists the rules, blocks, revocations and ' +
    'issuer mappings that remain. Issue the tokens of the new tenant after this request has ' +
    'returned.',
  body: object('NewTenant', 'A tenant, with the same settings as in `upstream.tenants`.', {
    id: nonEmpty(
      text('The tenant ID: up to 64 characters from `A-Z a-z 0-9 . _ -`.', {
        pattern: '^[A-Za-z0-9._-]{1,64}$',
      }),
    ),
    ...settings,
  }),
  auditFields: ({ id }) => ({ 'target-id': id }),
  response: writeResultSchema,
  respond: async (store: TenantStore, { body: { id, ...rest }, isScoped }) =>
    checkScopedSettings(isScoped, Object.keys(rest)) ??
    explainQuorum(store.create(id, rest, isScoped), isScoped),
})

const putTenant = operation({
  id: 'putTenant',
  method: 'PUT',
  path: '/tenants/{id}',
  scope: 'write',
  resource: 'unscoped',
  summary: 'Creates a tenant, or replaces all of its settings.',
  description:
    'Replacing or removing a key or an issuer closes the tunnels and connections that it ' +
    'admitted within 5 s, unless a listener presents a valid token. ' +
    'Removing a host from `hosts` closes the tunnels that registered it. A tenant ' +
    'defined in the configuration cannot be changed.',
  params: {
    id: text('The tenant ID: up to 64 characters from `A-Z a-z 0-9 . _ -`.', {
      pattern: '^[A-Za-z0-9._-]{1,64}$',
    }),
  },
  body: object('TenantSettings', 'The settings of a tenant, as in `upstream.tenants`.', settings),
  response: writeResultSchema,
  respond: async (store: TenantStore, { params: { id }, body }) => store.put(id, body),
})

const updateTenant = operation({
  id: 'updateTenant',
  method: 'PATCH',
  path: '/tenants/{id}',
  scope: 'write',
  resource: 'tenant',
  summary: "Changes a tenant's domains, hosts, limits or static keys, and keeps the rest.",
  description:
    'The resulting tenant is validated as for PUT. Fails with 409 if another write changes the ' +
    'tenant at the same time.',
  params,
  body: updateSchema,
  response: writeResultSchema,
  respond: async (store: TenantStore, { params: { id }, body, isScoped }) => {
    const settingNames = [...Object.keys(body.set ?? {}), ...(body.unset ?? [])]
    return (
      checkScopedSettings(isScoped, settingNames) ??
      explainQuorum(store.update(id, body, isScoped), isScoped)
    )
  },
})

const deleteTenant = operation({
  id: 'deleteTenant',
  method: 'DELETE',
  path: '/tenants/{id}',
  scope: 'write',
  resource: 'tenant',
  summary: 'Deletes a tenant that was created through the API, and closes its tunnels.',
  description:
    "Also deletes the tenant's enrolled agents, join keys, network services and captures. " +
    'Its tokens and access rules stay unusable, even for a new tenant with the same ID. If the ' +
    'status is 503, retry the request to complete the deletion. Without PostgreSQL, a scoped ' +
    'token needs a quorum for it. `warnings` lists the issuer mappings that still grant the ID, ' +
    'and any cutoff for future-dated tokens. `issued_before` also works for a deleted tenant.',
  params,
  query: { issued_before: issuedBeforeSchema },
  response: writeResultSchema,
  respond: async (store: TenantStore, { params: { id }, query, isScoped }) => {
    const issuedBeforeMs = parseIssuedBefore(query.issued_before)
    if (issuedBeforeMs instanceof ApiError) return issuedBeforeMs
    return explainQuorum(store.delete(id, isScoped, issuedBeforeMs), isScoped)
  },
})

/** A scoped write needs a quorum, to be sure that the tenant has no keys. Others do not. */
async function explainQuorum(write: WriteOutcome, isScoped: boolean): WriteOutcome {
  if (!isScoped) return write
  return write.catch((cause: unknown) => {
    const error = toApiError(cause)
    if (error.code !== 'no-quorum') throw cause
    const remedy = 'An admin token without scopes can make this change without a quorum'
    return new ApiError(error.code, `${error.message}. ${remedy}`)
  })
}

/**
 * A scoped token may set only a tenant's limits. Keys, domains and hosts would let it take over the
 * traffic of others.
 */
function checkScopedSettings(isScoped: boolean, names: readonly string[]): ApiError | undefined {
  const forbiddenName = names.find((name) => name.split('.')[0] !== 'limits')
  if (!isScoped || forbiddenName === undefined) return undefined
  return unscopedTokenRequired(`setting a tenant's ${forbiddenName}`)
}

export const TENANT_OPERATIONS = [
  listTenants,
  getTenant,
  createTenant,
  putTenant,
  updateTenant,
  deleteTenant,
] as const
