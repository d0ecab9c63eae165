import { randomUUID } from 'node:crypto'
import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import { asRouteKey, type RouteKey } from '../../../cluster/route-key.ts'
import type {
  CaptureDocument,
  CapturedRequestsDocument,
  CapturesDocument,
  DeletedCaptureDocument,
} from './capture-operations.ts'
import type { EndpointName } from '../presence/endpoint-operations.ts'
import { ApiError } from '../../admin/api/operation.ts'
import { gather, reachableIds, type PresenceCalls } from '../../calls/gather.ts'
import type { EndpointKeys } from '../../admin/api/endpoint-keys.ts'
import type { RecordStore } from '../../records/record-store.ts'
import type { SharedRecord } from '../../records/record.ts'
import { writeRecord } from '../../admin/api/write-record.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'
import { cursorOf, readCursor, type CaptureCursor } from './capture-cursor.ts'
import type { CapturePart } from './capture-log.ts'
import type { CaptureRecorder } from './capture-recorder.ts'

const READ_CALL = 'captured-requests'

/** How long requests are kept after the end of their capture. */
const KEPT_MS = 3_600_000

/** Each may fill its part of the memory of every process. */
const CAPTURES_MAX = 4

interface ReadQuestion {
  readonly routeKey: RouteKey
  readonly captureId: string
  readonly after: CaptureCursor
}

export interface EndpointCapturesOptions {
  readonly records: RecordStore
  readonly table: ClusterTable
  readonly calls: PresenceCalls
  readonly keys: EndpointKeys
  /** The requests of this process. */
  readonly recorder: CaptureRecorder
  /** Whether this node records bodies. */
  readonly bodies: boolean
}

/**
 * Operators capture the requests of an endpoint: a shared record tells all nodes, also those that
 * join later, until when. Each node keeps what it records, and is asked for it.
 */
export class EndpointCaptures {
  private readonly options: EndpointCapturesOptions

  constructor(options: EndpointCapturesOptions) {
    const { records, calls, recorder } = options
    this.options = options
    records.onChange((kind, key) => {
      if (kind === 'capture') this.enforce(asRouteKey(key))
    })
    const read = (body: unknown): CapturePart[] => {
      const { routeKey, captureId, after } = body as ReadQuestion
      const log = recorder.logOf(routeKey, captureId)
      return log === undefined ? [] : [log.page(after[log.id] ?? 0)]
    }
    // Requests are private: strangers that reach the gossip port must not read them.
    calls.handle(READ_CALL, read, { needsSecret: true })
  }

  list(): CapturesDocument {
    return { captures: this.options.records.list('capture').map(documentOf) }
  }

  async start(name: EndpointName, durationMs: number): Promise<CaptureDocument | ApiError> {
    const { records, keys } = this.options
    const error = keys.errorOf(name)
    if (error !== undefined) return error
    const routeKey = keys.of(name)
    const others = this.list().captures
    const known = records.get('capture', routeKey)
    if (known !== undefined && documentOf(known).running) {
      return new ApiError(409, 'the endpoint is being captured; stop that capture first')
    }
    if (known === undefined && others.length >= CAPTURES_MAX) {
      const ids = others.map(({ endpoint_id: id }) => JSON.stringify(id)).join(', ')
      return new ApiError(409, `there are ${CAPTURES_MAX} captures already; delete one of ${ids}`)
    }
    const sinceMs = Date.now()
    return this.write(routeKey, { id: randomUUID(), sinceMs, untilMs: sinceMs + durationMs })
  }

  async stop(name: EndpointName): Promise<CaptureDocument | ApiError | undefined> {
    const known = this.find(name)
    if (known === undefined || !documentOf(known).running) return known && documentOf(known)
    return this.write(asRouteKey(known.key), { ...termsOf(known), untilMs: Date.now() })
  }

  async delete(name: EndpointName): Promise<DeletedCaptureDocument | ApiError | undefined> {
    const { records } = this.options
    const known = this.find(name)
    return known && writeRecord(records, () => records.delete('capture', known.key))
  }

  async read(name: EndpointName, cursor?: string): Promise<CapturedRequestsDocument | undefined> {
    const known = this.find(name)
    if (known === undefined) return undefined
    const { table, calls, bodies } = this.options
    const after = readCursor(cursor)
    const question = { routeKey: known.key, captureId: termsOf(known).id, after }
    const call = { name: READ_CALL, body: question }
    const { results, missing } = await gather<CapturePart[]>(calls, reachableIds(table), call)
    const parts = results.flat()
    const latest = cursorOf({
      ...after,
      ...Object.fromEntries(parts.map(({ logId, last }) => [logId, last])),
    })
    return {
      ...documentOf(known),
      bodies,
      requests: parts
        .flatMap(({ requests }) => requests)
        .sort((a, b) => a.time.localeCompare(b.time)),
      total: parts.reduce((sum, { total }) => sum + total, 0),
      dropped: parts.reduce((sum, { dropped }) => sum + dropped, 0),
      ...(parts.some(({ hasMore }) => hasMore) && { next: latest }),
      latest,
      missing_nodes: missing,
    }
  }

  private find(name: EndpointName): SharedRecord | undefined {
    const { records, keys } = this.options
    return records.get('capture', keys.of(name))
  }

  private async write(routeKey: RouteKey, terms: Terms): Promise<CaptureDocument | ApiError> {
    const { records } = this.options
    const expiresAtMs = terms.untilMs + KEPT_MS
    const value = { ...terms }
    const written = await writeRecord(records, () =>
      records.put('capture', routeKey, value, { expiresAtMs }),
    )
    if (written instanceof ApiError) return written
    return documentOf({ key: routeKey, value, expiresAtMs })
  }

  private enforce(routeKey: RouteKey): void {
    const { records, recorder } = this.options
    const record = records.get('capture', routeKey)
    if (record === undefined) return recorder.delete(routeKey)
    return recorder.set(routeKey, { ...termsOf(record), keptUntilMs: record.expiresAtMs ?? 0 })
  }
}

interface Terms {
  readonly id: string
  readonly sinceMs: number
  readonly untilMs: number
}

function termsOf({ value = {} }: Pick<SharedRecord, 'value'>): Terms {
  return {
    id: String(value['id']),
    sinceMs: Number(value['sinceMs']),
    untilMs: Number(value['untilMs']),
  }
}

function documentOf(record: Pick<SharedRecord, 'key' | 'value' | 'expiresAtMs'>): CaptureDocument {
  const { endpointId, tenantId } = splitRouteKey(asRouteKey(record.key))
  const { sinceMs, untilMs } = termsOf(record)
  return {
    endpoint_id: endpointId,
    tenant_id: tenantId,
    since: new Date(sinceMs).toISOString(),
    until: new Date(untilMs).toISOString(),
    running: Date.now() < untilMs,
    kept_until: new Date(record.expiresAtMs ?? 0).toISOString(),
  }
}
