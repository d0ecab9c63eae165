import {
  isNamed,
  type TenantConfig,
  tenantMistakes,
  tenantSection,
} from '../../../auth/settings.ts'
import { ConfigError } from '../../../config/diagnostics/diagnostic.ts'
import { loadText } from '../../../config/read/load-config.ts'
import type { Logger } from '../../../log/logger.ts'
import { ApiError } from '../../admin/api/operation.ts'
import {
  type TenantDocument,
  type TenantsDocument,
  type TenantSettings,
  type TenantWrittenDocument,
  unknownTenant,
} from './tenant-operations.ts'
import type { TenantDirectory } from '../../tenants/tenant-directory.ts'
import type { SharedRecord } from '../../records/record.ts'
import type { RecordStore } from '../../records/record-store.ts'
import { writeRecord } from '../../admin/api/write-record.ts'

export interface TenantRecordsOptions {
  readonly records: RecordStore
  readonly directory: TenantDirectory
  /** Called after the tenants of the directory have changed. */
  readonly changed: () => void
  readonly logger: Logger
}

type Outcome = Promise<TenantWrittenDocument | ApiError>

/** Operators make tenants on any node; each node then serves them beside those of its file. */
export class TenantRecords {
  private readonly options: TenantRecordsOptions
  /** What the records say; a record that did not change keeps its tenant, and that its keys. */
  private readonly read = new WeakMap<SharedRecord, TenantConfig | undefined>()

  constructor(options: TenantRecordsOptions) {
    this.options = options
  }

  /** Takes over the records after any of them has changed. */
  update(): void {
    const { records, directory, changed } = this.options
    // In the same order on each node: the first of two tenants with the same domain has it.
    const sorted = records.list('tenant').toSorted((a, b) => (a.key < b.key ? -1 : 1))
    directory.replaceMade(sorted.flatMap((record) => this.tenantOf(record) ?? []))
    changed()
  }

  list(): TenantsDocument {
    return { tenants: this.options.directory.all().map((tenant) => this.documentOf(tenant)) }
  }

  get(id: string): TenantDocument | undefined {
    const tenant = this.options.directory.get(id)
    return tenant === undefined ? undefined : this.documentOf(tenant)
  }

  async create(id: string, settings: TenantSettings): Outcome {
    const isKnown = this.options.directory.get(id) !== undefined
    if (isKnown) return new ApiError(409, `the tenant ${JSON.stringify(id)} exists`)
    return this.put(id, settings)
  }

  async put(id: string, settings: TenantSettings): Outcome {
    const { records, directory } = this.options
    if (directory.isOfFile(id)) return ofFile(id)
    const tenant = readTenant(id, settings)
    if (typeof tenant === 'string') return new ApiError(400, tenant)
    const others = directory.all().filter((other) => other.id !== id)
    for (const mistake of tenantMistakes([...others, tenant])) {
      return new ApiError(409, typeof mistake === 'string' ? mistake : mistake.text)
    }
    return this.written(id, () => records.put('tenant', id, { sinceMs: Date.now(), settings }))
  }

  async delete(id: string): Outcome {
    const { records, directory } = this.options
    if (directory.isOfFile(id)) return ofFile(id)
    if (records.get('tenant', id) === undefined) return unknownTenant(id)
    return this.written(id, () => records.delete('tenant', id))
  }

  private async written(id: string, write: () => void): Outcome {
    const result = await writeRecord(this.options.records, write)
    return result instanceof ApiError ? result : { id, ...result }
  }

  private tenantOf(record: SharedRecord): TenantConfig | undefined {
    if (this.read.has(record)) return this.read.get(record)
    const tenant = readTenant(record.key, record.value?.['settings'] as TenantSettings)
    if (typeof tenant === 'string') {
      const about = { 'tenant-id': record.key, reason: tenant }
      this.options.logger.warn('a tenant made on another node is not served here', about)
    }
    const usable = typeof tenant === 'string' ? undefined : tenant
    this.read.set(record, usable)
    return usable
  }

  private documentOf({ id, auth, domains, hosts, limits }: TenantConfig): TenantDocument {
    const { records, directory } = this.options
    const isOfFile = directory.isOfFile(id)
    const sinceMs = isOfFile ? undefined : records.get('tenant', id)?.value?.['sinceMs']
    const keys = {
      hmac: auth.hmacSecretKey.isSet,
      rsa: isNamed(auth.rsaPublicKey),
      ecdsa: isNamed(auth.ecdsaPublicKey),
      jwks: isNamed(auth.jwks.endpoint),
    }
    return {
      id,
      source: isOfFile ? 'file' : 'api',
      ...(typeof sinceMs === 'number' && { since: new Date(sinceMs).toISOString() }),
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
