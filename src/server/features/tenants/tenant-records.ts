import {
  isNamed,
  type TenantConfig,
  tenantMistakes,
  tenantSection,
} from '../../../auth/settings.ts'
import { ConfigError } from '../../../config/diagnostics/diagnostic.ts'
import { loadText } from '../../../config/read/load-config.ts'
import { oncePerTurn } from '../../../net/loop/once-per-turn.ts'
import { shaped } from '../../../std/shape.ts'
import { unknownTenant } from '../../admin/api/members.ts'
import { ApiError } from '../../admin/api/operation.ts'
import { timeText } from '../../admin/api/schema.ts'
import { defineRecordKind, recordHandler } from '../../records/record-kind.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import {
  type TenantDocument,
  type TenantsDocument,
  type TenantSettings,
  type TenantWrittenDocument,
  TENANT_OPERATIONS,
} from './tenant-operations.ts'

/** A tenant that was made by the API, under its id. */
const TENANT = defineRecordKind({
  name: 'tenant',
  parse: shaped({ sinceMs: 'integer?', settings: 'object?' }),
  budget: 100_000,
})

type Outcome = Promise<TenantWrittenDocument | ApiError>

/** Operators make tenants on any node; each node then serves them beside those of its file. */
class TenantRecords {
  readonly recordHandlers = [
    recordHandler(
      TENANT,
      oncePerTurn(() => this.update()),
    ),
  ]
  private readonly node: NodeServices
  /** The tenants of the records: one that did not change keeps its tenant, and that its keys. */
  private readonly read = new WeakMap<object, TenantConfig | undefined>()

  constructor(node: NodeServices) {
    this.node = node
  }

  list(): TenantsDocument {
    return { tenants: this.node.tenants.all().map((tenant) => this.documentOf(tenant)) }
  }

  get(id: string): TenantDocument | undefined {
    const tenant = this.node.tenants.get(id)
    return tenant === undefined ? undefined : this.documentOf(tenant)
  }

  async create(id: string, settings: TenantSettings): Outcome {
    const isKnown = this.node.tenants.get(id) !== undefined
    if (isKnown) return new ApiError(409, `the tenant ${JSON.stringify(id)} exists`)
    return this.put(id, settings)
  }

  async put(id: string, settings: TenantSettings): Outcome {
    const { records, tenants } = this.node
    if (tenants.isOfFile(id)) return ofFile(id)
    const tenant = readTenant(id, settings)
    if (typeof tenant === 'string') return new ApiError(400, tenant)
    const others = tenants.all().filter((other) => other.id !== id)
    for (const mistake of tenantMistakes([...others, tenant])) {
      return new ApiError(409, typeof mistake === 'string' ? mistake : mistake.text)
    }
    return { id, ...(await records.put(TENANT, id, { sinceMs: Date.now(), settings })) }
  }

  async delete(id: string): Outcome {
    const { records, tenants } = this.node
    if (tenants.isOfFile(id)) return ofFile(id)
    if (records.get(TENANT, id) === undefined) return unknownTenant(id)
    return { id, ...(await records.delete(TENANT, id)) }
  }

  private update(): void {
    const { records, tenants, authentication, quotas, endRefusedTunnels } = this.node
    // In the same order on each node: the first of two tenants with the same domain has it.
    const sorted = records.list(TENANT).toSorted((a, b) => (a.key < b.key ? -1 : 1))
    tenants.replaceMade(sorted.flatMap(({ key, value }) => this.tenantOf(key, value) ?? []))
    authentication.replaceTenants(tenants.all(), records.knows(TENANT))
    quotas.replaceTenants(tenants.all())
    endRefusedTunnels()
  }

  private tenantOf(
    id: string,
    value: { settings?: TenantSettings | undefined },
  ): TenantConfig | undefined {
    if (this.read.has(value)) return this.read.get(value)
    const tenant = readTenant(id, value.settings ?? {})
    if (typeof tenant === 'string') {
      const about = { 'tenant-id': id, reason: tenant }
      this.node.logger
        .child('records')
        .warn('a tenant made on another node is not served here', about)
    }
    const usable = typeof tenant === 'string' ? undefined : tenant
    this.read.set(value, usable)
    return usable
  }

  private documentOf({ id, auth, domains, hosts, limits }: TenantConfig): TenantDocument {
    const { records, tenants } = this.node
    const isOfFile = tenants.isOfFile(id)
    const sinceMs = isOfFile ? undefined : records.get(TENANT, id)?.value.sinceMs
    const keys = {
      hmac: auth.hmacSecretKey.isSet,
      rsa: isNamed(auth.rsaPublicKey),
      ecdsa: isNamed(auth.ecdsaPublicKey),
      jwks: isNamed(auth.jwks.endpoint),
    }
    return {
      id,
      source: isOfFile ? 'file' : 'api',
      ...(sinceMs !== undefined && { since: timeText(sinceMs) }),
      keys: (['hmac', 'rsa', 'ecdsa', 'jwks'] as const).filter((kind) => keys[kind]),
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
  build: (node) => new TenantRecords(node),
})

/** The tenant, or what is wrong with its settings: they are read like those of the file. */
function readTenant(id: string, settings: TenantSettings): TenantConfig | string {
  try {
    return loadText(tenantSection, JSON.stringify({ ...settings, id }))
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    return error.problems.map(({ text }) => text).join('; ')
  }
}

function ofFile(id: string): ApiError {
  return new ApiError(409, `the configuration has the tenant ${JSON.stringify(id)}, and wins`)
}
