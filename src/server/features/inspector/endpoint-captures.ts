import { randomUUID } from 'node:crypto'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { shapeValidator, tryParseJson } from '#std/shape.ts'
import { type EndpointName, validateEndpoint } from '../../admin/api/property-schemas.ts'
import { formatTimestamp } from '../../admin/api/schema.ts'
import { defineCall, createCallHandler } from '../../cluster/rpc/call.ts'
import {
  defineRecordKind,
  recordHandler,
  type LiveRecord,
} from '../../state/records/record-kind.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import {
  type CaptureDocument,
  type CapturedRequestsDocument,
  type CapturesDocument,
  type DeletedCaptureDocument,
  type CaptureStore,
  CAPTURE_OPERATIONS,
} from './capture-operations.ts'
import { ApiError } from '../../admin/api/api-error.ts'
import {
  checkTenantQuota,
  keepAccessible,
  type TenantBinding,
} from '../../admin/api/scoped-access.ts'
import { gather, type MissingNode, reachableIds } from '../../cluster/rpc/gather.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { type CapturePage, mergePages } from './capture-log.ts'
import { CaptureRecorder } from './capture-recorder.ts'

/** The record of an endpoint's capture, keyed by route key. Times are Unix time in ms. */
interface CaptureRecord {
  readonly id: string
  readonly sinceMs: number
  readonly untilMs: number
}

const CAPTURE = defineRecordKind<CaptureRecord>({
  name: 'capture',
  isTransient: true,
  auditedFields: ['id', 'untilMs'],
  parse: shapeValidator({ id: 'text', sinceMs: 'integer', untilMs: 'integer' }),
  budget: 10_000,
  getTenantId: (key) => splitRouteKey(asRouteKey(key)).tenantId,
})

/**
 * RPC that fetches captured requests. `after` maps each capture log ID to the last sequence number
 * that the caller has received.
 */
const READ_CALL = defineCall({
  name: 'captured-requests',
  parse: shapeValidator({ routeKey: 'text', captureId: 'text', after: 'object' }),
  // Require the cluster secret, because requests may contain private data and untrusted peers may
  // reach the gossip port.
  needsSecret: true,
  merge: (results: readonly CapturePage[][]) => mergePages(results.flat()),
})

/** How long requests are kept after their capture ends. */
const RETENTION_MS = 3_600_000

/**
 * The maximum number of captures in the cluster. Bounds memory use, since each capture can fill its
 * buffer in every process.
 */
const CAPTURES_MAX = 4

const GONE_NODES_MAX = 1_000

/**
 * Lets operators capture an endpoint's requests. The capture's end time is replicated to all nodes,
 * including nodes that join later. Each node keeps its captured requests in memory and serves them
 * by RPC.
 */
class EndpointCaptures implements CaptureStore {
  readonly handlers = [
    createCallHandler(READ_CALL, ({ routeKey, captureId, after }) => {
      const log = this.watcher.getLog(asRouteKey(routeKey), captureId)
      const page = log?.readPage(Number(after[log.id] ?? 0))
      return page === undefined ? [] : [{ ...page, startedMs: this.startedMs }]
    }),
  ]
  readonly recordHandlers = [
    recordHandler(CAPTURE, (key, record) => {
      if (record === undefined) return this.watcher.delete(asRouteKey(key))
      const schedule = { ...record.value, keptUntilMs: record.expiresAtMs ?? 0 }
      return this.watcher.set(asRouteKey(key), schedule)
    }),
  ]
  /** Holds the requests captured by this process. */
  readonly watcher: CaptureRecorder
  private readonly node: NodeServices
  private readonly startedMs = Date.now()
  /** When each stopped or unreachable node was lost. Kept longer than gossip keeps the node. */
  private readonly goneAtMs = new BoundedMap<string, number>(GONE_NODES_MAX)

  constructor(node: NodeServices) {
    const { nodeId, config, tenants } = node
    this.node = node
    this.watcher = new CaptureRecorder({
      nodeId,
      capturesBodies: config.admin.inspector.bodies,
      tenants,
    })
    node.table.watch({
      nodeChanged: ({ id, status }) => {
        if (status === 'reachable') this.goneAtMs.delete(id)
        else if (!this.goneAtMs.has(id)) this.goneAtMs.set(id, Date.now())
      },
    })
  }

  list(): CapturesDocument {
    return { captures: this.node.records.list(CAPTURE).map(toCaptureDocument) }
  }

  async begin(
    name: EndpointName,
    durationMs: number,
    caller: TenantBinding,
  ): Promise<CaptureDocument | ApiError> {
    const { tenants } = this.node
    const error = validateEndpoint(tenants, name.tenant, name.id)
    if (error !== undefined) return error
    const routeKey = tenants.toRouteKey(name.tenant, name.id)
    const allCaptures = this.list().captures
    const existingCapture = this.find(name)
    if (existingCapture !== undefined && toCaptureDocument(existingCapture).running) {
      return new ApiError(
        'already-exists',
        'a capture of this endpoint is already running; stop it first with "piko capture stop"',
      )
    }
    const quotaError = checkTenantQuota(caller, 'captures', () =>
      allCaptures.map((capture) => capture.tenant_id),
    )
    if (existingCapture === undefined && quotaError !== undefined) return quotaError
    if (existingCapture === undefined && allCaptures.length >= CAPTURES_MAX) {
      const ids = keepAccessible(caller, allCaptures)
        .map(({ endpoint_id: id }) => JSON.stringify(id))
        .join(', ')
      const remedy = ids === '' ? 'ask an operator to delete one' : `delete one of ${ids}`
      return new ApiError('limit-reached', `there are ${CAPTURES_MAX} captures already; ${remedy}`)
    }
    const sinceMs = Date.now()
    const untilMs = Math.ceil(sinceMs + durationMs)
    return this.write(routeKey, { id: randomUUID(), sinceMs, untilMs })
  }

  async stop(name: EndpointName): Promise<CaptureDocument | undefined> {
    const existingCapture = this.find(name)
    if (existingCapture === undefined || !toCaptureDocument(existingCapture).running)
      return existingCapture && toCaptureDocument(existingCapture)
    return this.write(existingCapture.key, { ...existingCapture.value, untilMs: Date.now() })
  }

  async delete(name: EndpointName): Promise<DeletedCaptureDocument | undefined> {
    const existingCapture = this.find(name)
    return existingCapture && this.node.records.delete(CAPTURE, existingCapture.key)
  }

  async read(name: EndpointName, cursor?: string): Promise<CapturedRequestsDocument | undefined> {
    const existingCapture = this.find(name)
    if (existingCapture === undefined) return undefined
    const { table, calls, config } = this.node
    const after = parseCursor(cursor)
    const query = { routeKey: existingCapture.key, captureId: existingCapture.value.id, after }
    const { results, resultsByNode, missing } = await gather(
      calls,
      reachableIds(table),
      READ_CALL,
      query,
    )
    const pages = results.flat()
    const latestCursor = encodeCursor({
      ...after,
      ...Object.fromEntries(pages.map(({ logId, last }) => [logId, last])),
    })
    return {
      ...toCaptureDocument(existingCapture),
      bodies: config.admin.inspector.bodies,
      requests: pages
        .flatMap(({ requests }) => requests)
        .sort((a, b) => a.time.localeCompare(b.time)),
      total: pages.reduce((sum, { total }) => sum + total, 0),
      dropped: pages.reduce((sum, { dropped }) => sum + dropped, 0),
      ...(pages.some(({ hasMore }) => hasMore) && { next: latestCursor }),
      latest: latestCursor,
      missing_nodes: [...missing, ...this.findLostLogs(existingCapture.value, resultsByNode)],
    }
  }

  /** Requests are kept only in memory, so they are lost with the process that recorded them. */
  private findLostLogs(
    { sinceMs }: CaptureRecord,
    pagesByNode: ReadonlyMap<string, readonly CapturePage[]>,
  ): MissingNode[] {
    const restarted = [...pagesByNode]
      .filter(([, pages]) => pages.some(({ startedMs = 0 }) => startedMs > sinceMs))
      .map(([id]) => ({ id, error: 'started or restarted after the capture began' }))
    const gone = [...this.goneAtMs]
      .filter(([id, atMs]) => atMs > sinceMs && !pagesByNode.has(id))
      .map(([id]) => ({ id, error: 'stopped or became unreachable after the capture began' }))
    return [...restarted, ...gone]
  }

  private find({ tenant, id }: EndpointName): LiveRecord<CaptureRecord> | undefined {
    const { records, tenants } = this.node
    return records.get(CAPTURE, tenants.toRouteKey(tenant, id))
  }

  private async write(key: string, value: CaptureRecord): Promise<CaptureDocument> {
    const expiresAtMs = value.untilMs + RETENTION_MS
    await this.node.records.put(CAPTURE, key, value, expiresAtMs)
    return toCaptureDocument({ key, value, expiresAtMs })
  }
}

export const captures = defineFeature({
  operations: CAPTURE_OPERATIONS,
  build: (node) => new EndpointCaptures(node),
})

function toCaptureDocument({
  key,
  value,
  expiresAtMs = 0,
}: LiveRecord<CaptureRecord>): CaptureDocument {
  const { endpointId, tenantId } = splitRouteKey(asRouteKey(key))
  return {
    endpoint_id: endpointId,
    tenant_id: tenantId,
    since: formatTimestamp(value.sinceMs),
    until: formatTimestamp(value.untilMs),
    running: Date.now() < value.untilMs,
    kept_until: formatTimestamp(expiresAtMs),
  }
}

/** Maps each capture log ID to the last sequence number that the client has received. */
type CaptureCursor = Readonly<Record<string, number>>

function encodeCursor(cursor: CaptureCursor): string {
  return Buffer.from(JSON.stringify(cursor)).toString('base64url')
}

/** Parses a cursor. An invalid cursor reads from the beginning. */
function parseCursor(text = ''): CaptureCursor {
  const cursorJson = tryParseJson(Buffer.from(text, 'base64url').toString())
  const entries = Object.entries(cursorJson ?? {})
  return Object.fromEntries(entries.filter(([, number]) => Number.isSafeInteger(number)))
}
