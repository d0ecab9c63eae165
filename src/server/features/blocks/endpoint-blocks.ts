import { asRouteKey } from '../../../cluster/route-key.ts'
import type {
  BlockDocument,
  BlockedDocument,
  BlockRequest,
  BlocksDocument,
  UnblockedDocument,
} from './block-operations.ts'
import type { EndpointName } from '../presence/endpoint-operations.ts'
import { ApiError } from '../../admin/api/operation.ts'
import type { EndpointPolicies } from '../../policy/endpoint-policy.ts'
import { blockFilter } from './block-filter.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'
import type { EndpointKeys } from '../../admin/api/endpoint-keys.ts'
import type { SharedRecord } from '../../records/record.ts'
import type { RecordStore } from '../../records/record-store.ts'
import { writeRecord } from '../../admin/api/write-record.ts'

export interface EndpointBlocksOptions {
  readonly records: RecordStore
  readonly policies: EndpointPolicies
  /** Ends the tunnels of this node whose listeners it would refuse now. */
  readonly endRefused: () => void
  readonly keys: EndpointKeys
}

/** Operators block endpoints on any node; each node then enforces it. */
export class EndpointBlocks {
  private readonly options: EndpointBlocksOptions

  constructor(options: EndpointBlocksOptions) {
    this.options = options
    const { records, policies, endRefused } = options
    policies.add((routeKey) => {
      const block = records.get('block', routeKey)
      return block && blockFilter(block.expiresAtMs ?? Number.POSITIVE_INFINITY)
    })
    records.onChange((kind, key) => {
      if (kind !== 'block') return
      policies.changed(asRouteKey(key))
      endRefused()
    })
  }

  list(): BlocksDocument {
    return { blocks: this.options.records.list('block').map(documentOf) }
  }

  async block(
    name: EndpointName,
    { durationMs, reason }: BlockRequest,
  ): Promise<BlockedDocument | ApiError> {
    const { records, keys } = this.options
    const error = keys.errorOf(name)
    if (error !== undefined) return error
    const sinceMs = Date.now()
    const expiresAtMs = sinceMs + durationMs
    const written = await writeRecord(records, () =>
      records.put('block', keys.of(name), { sinceMs, reason }, { expiresAtMs }),
    )
    return written instanceof ApiError
      ? written
      : { until: new Date(expiresAtMs).toISOString(), ...written }
  }

  async unblock(name: EndpointName): Promise<UnblockedDocument | ApiError | undefined> {
    const { records, keys } = this.options
    const routeKey = keys.of(name)
    if (records.get('block', routeKey) === undefined) return undefined
    return writeRecord(records, () => records.delete('block', routeKey))
  }
}

function documentOf({ key, value, expiresAtMs = 0 }: SharedRecord): BlockDocument {
  const { endpointId, tenantId } = splitRouteKey(asRouteKey(key))
  const { sinceMs, reason } = value ?? {}
  return {
    endpoint_id: endpointId,
    tenant_id: tenantId,
    since: new Date(Number(sinceMs)).toISOString(),
    until: new Date(expiresAtMs).toISOString(),
    ...(typeof reason === 'string' && { reason }),
  }
}
