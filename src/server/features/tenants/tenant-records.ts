import { randomUUID } from 'node:crypto'
import { coversHost } from '#io/auth/tokens/host-grant.ts'
import {
  isAuthEnabled,
  isNonEmpty,
  type TenantConfig,
  validateTenantDomains,
  getTenantDomains,
  tenantSection,
} from '#io/auth/settings.ts'
import { ConfigError } from '#io/config/diagnostics/diagnostic.ts'
import { loadValue } from '#io/config/read/load-config.ts'
import { oncePerMicrotask } from '#io/net/loop/once-per-microtask.ts'
import { shapeValidator } from '#std/shape.ts'
import { unknownTenantError, validateNewName } from '../../admin/api/property-schemas.ts'
import { ApiError } from '../../admin/api/api-error.ts'
import { formatTimestamp } from '../../admin/api/schema.ts'
import { unscopedTokenRequired } from '../../admin/api/scoped-access.ts'
import type { WriteResult } from '../../state/records/record-backend.ts'
import {
  type RecordHandler,
  defineRecordKind,
  recordHandler,
} from '../../state/records/record-kind.ts'
import { type NodeServices, type PrimaryServices, defineFeature } from '../feature.ts'
import { findDomainConflicts } from './domain-conflicts.ts'
import { findKeyReuseProblems, getKeyReuseWarning } from './key-reuse-warnings.ts'
import { TenantDeletions } from './tenant-deletions.ts'
import {
  type TenantDocument,
  type TenantsDocument,
  type TenantSettings,
  type TenantUpdate,
  type TenantWrittenDocument,
  TENANT_OPERATIONS,
} from './tenant-operations.ts'

/**
 * A tenant created through the API, keyed by ID. `incarnation` is a random ID assigned at creation,
 * which lets a node distinguish a deleted and recreated tenant from an updated one. Records stored
 * by 0.2.0 lack it. A keyless tenant has no `settings.auth`.
 */
const TENANT = defineRecordKind({
  name: 'tenant',
  auditedFields: [
    'settings.domains',
    'settings.hosts',
    'settings.limits',
    'settings.auth.audience',
    'settings.auth.issuer',
    'settings.auth.leeway',
    'settings.auth.min_key_bytes',
    'settings.auth.require_endpoints',
    'settings.auth.disable_disconnect_on_expiry',
  ],
  parse: shapeValidator({ sinceMs: 'integer?', settings: 'object?', incarnation: 'text?' }),
  budget: 100_000,
  getSubjectTenantId: (id) => id,
})

type TenantValue = NonNullable<ReturnType<typeof TENANT.parse>>

const KEYED_TENANT_ERROR = unscopedTokenRequired('changing a tenant that has its own key')
const CONCURRENT_CHANGE_ERROR = new ApiError(
  'concurrent-change',
  'the tenant changed concurrently; try again',
)

function hasOwnKeys({ settings }: TenantValue): boolean {
  return settings?.['auth'] !== undefined
}

type WriteOutcome = Promise<TenantWrittenDocument | ApiError>

/**
 * Lets operators create tenants through any node. Every node then serves them alongside the tenants
 * in its configuration file.
 */
class TenantRecords {
  readonly recordHandlers: readonly RecordHandler[]
  private readonly node: NodeServices
  private readonly deletions: TenantDeletions
  /**
   * The IDs of deleted tenants whose tunnels still have to be closed, even if the ID has since been
   * reused.
   */
  private readonly deletedTenantIds = new Set<string>()
  /** The IDs of tenants that got their first key, so that the operator's no longer admits them. */
  private readonly newlyKeyedTenantIds = new Set<string>()

  /**
   * Closes the tunnels of deleted tenants, those that the operator's key admitted for a tenant that
   * now has its own, and those whose claimed hosts are no longer permitted.
   */
  private readonly closeInvalidTunnels = oncePerMicrotask(() => {
    const { upstream, tenants, logger } = this.node
    const invalidTunnels = [...upstream.tunnels.all()].filter(({ tenantId, hosts, grant }) => {
      if (tenantId === '') return false
      const permittedHosts = tenants.get(tenantId)?.hosts ?? []
      return (
        this.deletedTenantIds.has(tenantId) ||
        (this.newlyKeyedTenantIds.has(tenantId) && grant?.agentPublicKey === undefined) ||
        hosts.some((host) => !coversHost(permittedHosts, host))
      )
    })
    this.deletedTenantIds.clear()
    this.newlyKeyedTenantIds.clear()
    for (const tunnel of invalidTunnels) tunnel.revoke()
    if (invalidTunnels.length === 0) return
    const text =
      'closed tunnels because their tenant was deleted or no longer permits their key or hosts'
    logger.child('upstream').info(text, { tunnels: invalidTunnels.length })
  })

  constructor(node: NodeServices, primary: PrimaryServices | undefined) {
    this.node = node
    this.deletions = new TenantDeletions(node)
    this.recordHandlers = [
      ...this.deletions.recordHandlers,
      recordHandler(TENANT, (id, record) => this.onRecordChanged(id, record?.value)),
    ]
    primary?.problems.watch(() => findKeyReuseProblems(node.authentication.keySharing))
    primary?.problems.watch(() => findDomainConflicts(node.authentication.listContestedDomains()))
  }

  list(): TenantsDocument {
    return { tenants: this.node.tenants.all().map((tenant) => this.toDocument(tenant)) }
  }

  get(id: string): TenantDocument | undefined {
    const tenant = this.node.tenants.get(id)
    return tenant === undefined ? undefined : this.toDocument(tenant)
  }

  async create(id: string, settings: TenantSettings, isScoped: boolean): WriteOutcome {
    const { records, tenants } = this.node
    const quotedId = JSON.stringify(id)
    const existsError = new ApiError('already-exists', `the tenant ${quotedId} already exists`)
    if (tenants.get(id) !== undefined) return existsError
    const error = validateNewName(id) ?? this.validate(id, settings)
    if (error !== undefined) return error
    const warnings = await this.deletions.prepareCreation(id, records.getDeletedAtMs(TENANT, id))
    const created = { value: { sinceMs: Date.now(), settings, incarnation: randomUUID() } }
    const result = await records.compareAndSet(
      TENANT,
      id,
      (value) => (value ? undefined : created),
      isScoped ? 'exact' : 'best-effort',
    )
    return result === undefined ? existsError : this.toWrittenDocument(id, result, warnings)
  }

  async put(id: string, settings: TenantSettings): WriteOutcome {
    const { records, tenants } = this.node
    if (tenants.isFromFile(id)) return configuredTenantError(id)
    const error = this.validate(id, settings)
    if (error !== undefined) return error
    const previous = records.get(TENANT, id)?.value
    if (settings['auth'] === undefined && previous?.settings?.['auth'] !== undefined)
      return new ApiError(
        'invalid-request',
        `the tenant ${JSON.stringify(id)} has its own keys; include auth, or remove the keys ` +
          `first with "piko tenant update ${id} --unset auth"`,
      )
    const warnings = previous
      ? []
      : await this.deletions.prepareCreation(id, records.getDeletedAtMs(TENANT, id))
    const { incarnation } = previous ?? { incarnation: randomUUID() }
    const value = { sinceMs: Date.now(), settings, ...(incarnation && { incarnation }) }
    return this.toWrittenDocument(id, await records.put(TENANT, id, value), warnings)
  }

  async update(id: string, update: TenantUpdate, isScoped: boolean): WriteOutcome {
    const { records, tenants } = this.node
    if (tenants.isFromFile(id)) return configuredTenantError(id)
    // The write is conditional, so it cannot restore a key that a concurrent write replaced.
    const { value, swap } = await records.beginCompareAndSet(
      TENANT,
      id,
      isScoped ? 'exact' : 'best-effort',
    )
    if (value === undefined) return unknownTenantError(id)
    if (isScoped && hasOwnKeys(value)) return KEYED_TENANT_ERROR
    const settings = applyUpdate(value.settings ?? {}, update)
    if (settings instanceof ApiError) return settings
    const error = this.validate(id, settings)
    if (error !== undefined) return error
    const result = await swap({ value: { ...value, sinceMs: Date.now(), settings } })
    return result === undefined ? CONCURRENT_CHANGE_ERROR : this.toWrittenDocument(id, result)
  }

  async delete(id: string, isScoped: boolean, issuedBeforeMs: number): WriteOutcome {
    const { records, tenants } = this.node
    if (tenants.isFromFile(id)) return configuredTenantError(id)
    // Delete the tenant record first, which revokes all access. If a later write fails, a retry
    // completes the deletion.
    const deleteResult = isScoped
      ? await this.deleteIfKeyless(id)
      : records.get(TENANT, id) && (await records.delete(TENANT, id))
    if (deleteResult instanceof ApiError) return deleteResult
    const cutoffResult = await this.deletions.storeCutoff(id, records.getDeletedAtMs(TENANT, id))
    const extension = await this.deletions.extendCutoff(id, issuedBeforeMs)
    const cleanupResult = await records.deleteTenantRecords(id)
    const writeResult = deleteResult ?? cutoffResult ?? extension.result ?? cleanupResult
    if (writeResult === undefined) return unknownTenantError(id)
    const warnings = [...this.deletions.describeRemainingAccess(id), ...extension.warnings]
    return this.toWrittenDocument(id, writeResult, warnings)
  }

  private async deleteIfKeyless(id: string): Promise<WriteResult | ApiError | undefined> {
    const { value, swap } = await this.node.records.beginCompareAndSet(TENANT, id)
    if (value === undefined) return undefined
    return hasOwnKeys(value) ? KEYED_TENANT_ERROR : ((await swap({})) ?? CONCURRENT_CHANGE_ERROR)
  }

  private toWrittenDocument(
    id: string,
    result: WriteResult,
    reuseWarnings: readonly string[] = [],
  ): TenantWrittenDocument {
    const keyWarning = getKeyReuseWarning(this.node.authentication.keySharing, id) ?? []
    const warnings = (result.warnings ?? []).concat(keyWarning, reuseWarnings)
    return { id, ...result, ...(warnings.length > 0 && { warnings }) }
  }

  private validate(id: string, settings: TenantSettings): ApiError | undefined {
    const tenant = parseTenant(id, settings)
    if (tenant instanceof ApiError) return tenant
    const validationError = validateTenantDomains(tenant)
    if (validationError !== undefined) return new ApiError('invalid-request', validationError)
    if (getTenantDomains(tenant).some((name) => this.node.shareDomain.contains(name)))
      return new ApiError('invalid-request', 'a tenant cannot have a domain within sharing.domain')
    const domain = this.findTakenDomain(tenant)
    if (domain === undefined) return undefined
    return new ApiError('already-exists', `the domain ${domain} already belongs to another tenant`)
  }

  /**
   * Returns a domain of this tenant that another tenant already has. Conflicts among other tenants
   * are ignored.
   */
  private findTakenDomain(tenant: TenantConfig): string | undefined {
    return getTenantDomains(tenant).find((domain) =>
      this.node.authentication.getDomainClaimants(domain).some((id) => id !== tenant.id),
    )
  }

  private onRecordChanged(id: string, value: TenantValue | undefined): void {
    const { tenants, authentication, quotas } = this.node
    if (tenants.isFromFile(id)) return
    const tenant = value?.settings && this.parseStoredTenant(id, value.settings)
    const previousTenant = tenants.get(id)
    const previousIncarnation = tenants.getIncarnation(id)
    const incarnation = tenant && (value?.incarnation ?? '')
    tenants.setRuntimeTenant(id, tenant, incarnation)
    authentication.setTenant(id, tenant)
    quotas.setTenant(id, tenant)
    if (previousIncarnation === undefined) return
    this.node.openConnections.invalidate()
    if (previousIncarnation !== incarnation) this.deletedTenantIds.add(id)
    if (
      previousTenant &&
      tenant &&
      !isAuthEnabled(previousTenant.auth) &&
      isAuthEnabled(tenant.auth)
    )
      this.newlyKeyedTenantIds.add(id)
    this.closeInvalidTunnels()
  }

  private parseStoredTenant(id: string, settings: TenantSettings): TenantConfig | undefined {
    const tenant = parseTenant(id, settings, true)
    if (!(tenant instanceof ApiError)) return tenant
    const logFields = { 'tenant-id': id, reason: tenant.message }
    this.node.logger
      .child('records')
      .warn(
        'a tenant created on another node failed validation on this node and is not served',
        logFields,
      )
    return undefined
  }

  private toDocument({ id, auth, domains, hosts, limits }: TenantConfig): TenantDocument {
    const { records, tenants } = this.node
    const isFromConfig = tenants.isFromFile(id)
    const sinceMs = isFromConfig ? undefined : records.get(TENANT, id)?.value.sinceMs
    const keys = {
      hmac: auth.hmacSecretKey.isSet,
      rsa: isNonEmpty(auth.rsaPublicKey),
      ecdsa: isNonEmpty(auth.ecdsaPublicKey),
      jwks: isNonEmpty(auth.jwks.endpoint),
      issuers: auth.issuers.length > 0,
    }
    return {
      id,
      source: isFromConfig ? 'file' : 'api',
      ...(sinceMs !== undefined && { since: formatTimestamp(sinceMs) }),
      keys: (['hmac', 'rsa', 'ecdsa', 'jwks', 'issuers'] as const).filter((kind) => keys[kind]),
      domains,
      hosts,
      limits: {
        endpoints: limits.endpoints,
        connections: limits.connections,
        requests_in_flight: limits.requestsInFlight,
        bytes_per_second: limits.bytesPerSecond,
      },
    }
  }
}

export const tenantRecords = defineFeature({
  operations: TENANT_OPERATIONS,
  build: (node, primary) => new TenantRecords(node, primary),
})

/** Parses a tenant the same way as one in the configuration file. */
function parseTenant(
  id: string,
  settings: TenantSettings,
  isStored = false,
): TenantConfig | ApiError {
  try {
    return loadValue(tenantSection, { ...settings, id }, { isStored })
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    return new ApiError('invalid-request', error.problems.map(({ text }) => text).join('; '))
  }
}

/** Merges an update into stored settings. `prefix` is the dotted path of a nested section. */
function applyUpdate(
  stored: TenantSettings,
  { set = {}, unset = [] }: TenantUpdate,
  prefix = '',
): TenantSettings | ApiError {
  const conflict = Object.keys(set).find((name) => unset.includes(prefix + name))
  if (conflict !== undefined)
    return new ApiError(
      'invalid-request',
      `${prefix}${conflict} cannot be both set and unset in one request`,
    )
  const kept = Object.entries(stored).filter(([name]) => !unset.includes(prefix + name))
  const settings: Record<string, unknown> = { ...Object.fromEntries(kept), ...set }
  for (const name of ['auth', 'limits'] as const) {
    if (settings[name] === undefined) continue
    const update = { set: set[name], unset } as TenantUpdate
    const section = applyUpdate((stored[name] ?? {}) as TenantSettings, update, `${name}.`)
    if (section instanceof ApiError) return section
    settings[name] = section
  }
  return settings
}

function configuredTenantError(id: string): ApiError {
  return new ApiError(
    'defined-in-config',
    `the tenant ${JSON.stringify(id)} is defined in the config file; change or remove it there`,
  )
}
