import { tenantSection } from '../../../auth/settings.ts'
import { WRITTEN, unknownTenant } from '../../admin/api/members.ts'
import { type ApiError, operation } from '../../admin/api/operation.ts'
import {
  type Input,
  list,
  mayBeEmpty,
  nonEmpty,
  object,
  optional,
  text,
  time,
  type ValueOf,
  word,
} from '../../admin/api/schema.ts'
import { settingsMembers } from '../../admin/api/settings-members.ts'

const { auth: authSection, limits: limitsSection } = tenantSection.fields
const issuerSection = authSection.fields.issuers.of

/** Not `file:`, which the configuration permits: a caller must not make a node read its files. */
const HTTP_URL = { pattern: '^https?://' }

const limits = object(
  'TenantLimits',
  'What it may use of each node; 0 and missing are no limit.',
  settingsMembers(limitsSection),
)

const mapping = object('TenantMapping', 'What tokens with certain claims permit.', {
  ...settingsMembers(issuerSection.fields.mappings.of, ['admin', 'tenant']),
  claims: nonEmpty(list('Claims that a token must have: `sub: repo:{ns}/{name}:*`.', text(''))),
})

const issuer = object('TenantIssuer', 'An issuer of workload tokens.', {
  ...settingsMembers(issuerSection, ['token']),
  jwks_url: optional(mayBeEmpty(text('Its key set, instead of discovery.', HTTP_URL))),
  mappings: nonEmpty(list('The first that matches decides.', mapping satisfies Input)),
})

const jwks = object('', 'A key set.', {
  ...settingsMembers(authSection.fields.jwks),
  endpoint: nonEmpty(text('Its URL: https or http.', HTTP_URL)),
})

const auth = object('TenantAuth', 'How its tokens are verified: by keys, a key set or issuers.', {
  ...settingsMembers(authSection),
  // A tenant without any key is refused, so one empty key beside another opens nothing.
  hmac_secret_key: optional(mayBeEmpty(text(authSection.fields.hmacSecretKey.options.help))),
  rsa_public_key: optional(mayBeEmpty(text(authSection.fields.rsaPublicKey.options.help))),
  ecdsa_public_key: optional(mayBeEmpty(text(authSection.fields.ecdsaPublicKey.options.help))),
  jwks: optional(jwks),
  issuers: optional(mayBeEmpty(list('Issuers of workload tokens.', issuer satisfies Input))),
})

const settings = { auth, ...settingsMembers(tenantSection, ['id']), limits: optional(limits) }

const tenant = object('Tenant', 'A group of endpoints with keys and limits of its own.', {
  id: text('What listeners and clients send as `x-piko-tenant-id`.'),
  source: word('`file`: it is in the configuration, which wins.', ['file', 'api']),
  since: optional(time('When it was made or changed by the API.')),
  keys: list('How its tokens are verified.', word('', ['hmac', 'rsa', 'ecdsa', 'jwks', 'issuers'])),
  domains: list('Domains whose subdomains name its endpoints.', text('')),
  hosts: list('Hosts that its listeners may claim.', text('')),
  limits,
})

const tenants = object('Tenants', 'The tenants.', { tenants: list('The tenants.', tenant) })
const written = object('TenantWritten', 'The change is made.', {
  id: text('The tenant.'),
  ...WRITTEN,
})

export type TenantDocument = ValueOf<typeof tenant>
export type TenantsDocument = ValueOf<typeof tenants>
export type TenantWrittenDocument = ValueOf<typeof written>

/** The settings of a tenant as in `upstream.tenants`, without the id. */
export type TenantSettings = Readonly<Record<string, unknown>>

type Outcome = Promise<TenantWrittenDocument | ApiError>

export interface TenantSource {
  list(): TenantsDocument
  get(id: string): TenantDocument | undefined
  /** Refuses a tenant that exists. */
  create(id: string, settings: TenantSettings): Outcome
  put(id: string, settings: TenantSettings): Outcome
  delete(id: string): Outcome
}

const params = { id: text('The id of a tenant.', { maxLength: 64 }) }

const listTenants = operation({
  id: 'listTenants',
  method: 'GET',
  path: '/tenants',
  scope: 'read',
  summary: 'The tenants of the configuration, and those made by the API.',
  response: tenants,
  respond: (source: TenantSource) => source.list(),
})

const getTenant = operation({
  id: 'getTenant',
  method: 'GET',
  path: '/tenants/{id}',
  scope: 'read',
  summary: 'One tenant.',
  params,
  response: tenant,
  respond: (source: TenantSource, { params: { id } }) => source.get(id) ?? unknownTenant(id),
})

const createTenant = operation({
  id: 'createTenant',
  method: 'POST',
  path: '/tenants',
  scope: 'write',
  summary: 'Makes a tenant, on all nodes.',
  body: object('NewTenant', 'A tenant, with the settings of `upstream.tenants`.', {
    id: nonEmpty(text('Up to 64 of `A-Z a-z 0-9 . _ -`.', { pattern: '^[A-Za-z0-9._-]{1,64}$' })),
    ...settings,
  }),
  auditFields: ({ id }) => ({ 'target-id': id }),
  response: written,
  respond: async (source: TenantSource, { body: { id, ...rest } }) => source.create(id, rest),
})

const putTenant = operation({
  id: 'putTenant',
  method: 'PUT',
  path: '/tenants/{id}',
  scope: 'write',
  summary: 'Makes a tenant, or replaces all of its settings.',
  description:
    'Tunnels stay when keys change: revoke their tokens to end them. Tunnels that claim a host ' +
    'which `hosts` no longer permits end. A tenant of the configuration cannot be changed.',
  params: { id: text('Up to 64 of `A-Z a-z 0-9 . _ -`.', { pattern: '^[A-Za-z0-9._-]{1,64}$' }) },
  body: object('TenantSettings', 'The settings of a tenant, as in `upstream.tenants`.', settings),
  response: written,
  respond: async (source: TenantSource, { params: { id }, body }) => source.put(id, body),
})

const deleteTenant = operation({
  id: 'deleteTenant',
  method: 'DELETE',
  path: '/tenants/{id}',
  scope: 'write',
  summary: 'Deletes a tenant that the API made, and ends its tunnels.',
  description:
    'Its enrolled agents, join keys and network services are deleted too. After a 503, call ' +
    'it again to delete the rest.',
  params,
  response: written,
  respond: async (source: TenantSource, { params: { id } }) => source.delete(id),
})

export const TENANT_OPERATIONS = [
  listTenants,
  getTenant,
  createTenant,
  putTenant,
  deleteTenant,
] as const
