import { randomUUID } from 'node:crypto'
import { asRouteKey } from '../../../cluster/route-key.ts'
import { shaped, jsonOf } from '../../../std/shape.ts'
import { type EndpointName, endpointError } from '../../admin/api/members.ts'
import { timeText } from '../../admin/api/schema.ts'
import { defineCall, handler } from '../../rpc/call.ts'
import { defineRecordKind, recordHandler, type LiveRecord } from '../../records/record-kind.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import {
  type CaptureDocument,
  type CapturedRequestsDocument,
  type CapturesDocument,
  type DeletedCaptureDocument,
  type CaptureSource,
  CAPTURE_OPERATIONS,
} from './capture-operations.ts'
import { ApiError } from '../../admin/api/operation.ts'
import { gather, reachableIds } from '../../rpc/gather.ts'
import { splitRouteKey } from '../../tenants/route-key.ts'
import { type CapturePart, joinParts } from './capture-log.ts'
import { CaptureRecorder } from './capture-recorder.ts'

/** The record of an endpoint's capture, keyed by route key. Times are Unix time in ms. */
interface Terms {
  readonly id: string
  readonly sinceMs: number
  readonly untilMs: number
}

const CAPTURE = defineRecordKind<Terms>({
  name: 'capture',
  parse: shaped({ id: 'text', sinceMs: 'integer', untilMs: 'integer' }),
  budget: 10_000,
})

/**
 * RPC that reads captured requests. `after` maps each log ID to the sequence number of the last
 * request that the reader has.
 */
const READ_CALL = defineCall({
  name: 'captured-requests',
  parse: shaped({ routeKey: 'text', captureId: 'text', after: 'object' }),
  // Requests are private, so untrusted peers that can reach the gossip port must not read them.
  needsSecret: true,
  merge: (results: readonly CapturePart[][]) => joinParts(results.flat()),
})

/** How long requests are kept after their capture ends. */
const KEPT_MS = 3_600_000

/**
 * The maximum number of captures, since each can use its full memory allowance in every process.
 */
const CAPTURES_MAX = 4

/**
 * Lets operators capture an endpoint's requests. A replicated record tells all nodes, including
 * those that join later, how long to record. Each node stores what it records and serves it by RPC.
 */
class EndpointCaptures implements CaptureSource {
  readonly handlers = [
    handler(READ_CALL, ({ routeKey, captureId, after }) => {
      const log = this.watcher.logOf(asRouteKey(routeKey), captureId)
      return log === undefined ? [] : [log.page(Number(after[log.id] ?? 0))]
    }),
  ]
  readonly recordHandlers = [
    recordHandler(CAPTURE, (key, record) => {
      if (record === undefined) return this.watcher.delete(asRouteKey(key))
      const terms = { ...record.value, keptUntilMs: record.expiresAtMs ?? 0 }
      return this.watcher.set(asRouteKey(key), terms)
    }),
  ]
  /** Holds the requests captured by this process. */
  readonly watcher: CaptureRecorder
  private readonly node: NodeServices

  constructor(node: NodeServices) {
    const { nodeId, config, tenants } = node
    this.node = node
    this.watcher = new CaptureRecorder({
      nodeId,
      bodies: config.admin.inspector.bodies,
      tenants,
    })
  }

  list(): CapturesDocument {
    return { captures: this.node.records.list(CAPTURE).map(documentOf) }
  }

  async begin(name: EndpointName, durationMs: number): Promise<CaptureDocument | ApiError> {
    const { tenants } = this.node
    const error = endpointError(tenants, name.tenant, name.id)
    if (error !== undefined) return error
    const routeKey = tenants.routeKeyOf(name.tenant, name.id)
    const others = this.list().captures
    const known = this.find(name)
    if (known !== undefined && documentOf(known).running) {
      return new ApiError(409, 'the endpoint is being captured; stop that capture first')
    }
    if (known === undefined && others.length >= CAPTURES_MAX) {
      const ids = others.map(({ endpoint_id: id }) => JSON.stringify(id)).join(', ')
      return new ApiError(409, `there are ${CAPTURES_MAX} captures already; delete one of ${ids}`)
    }
    const sinceMs = Date.now()
    const untilMs = Math.ceil(sinceMs + durationMs)
    return this.write(routeKey, { id: randomUUID(), sinceMs, untilMs })
  }

  async stop(name: EndpointName): Promise<CaptureDocument | undefined> {
    const known = this.find(name)
    if (known === undefined || !documentOf(known).running) return known && documentOf(known)
    return this.write(known.key, { ...known.value, untilMs: Date.now() })
  }

  async delete(name: EndpointName): Promise<DeletedCaptureDocument | undefined> {
    const known = this.find(name)
    return known && this.node.records.delete(CAPTURE, known.key)
  }

  async read(name: EndpointName, cursor?: string): Promise<CapturedRequestsDocument | undefined> {
    const known = this.find(name)
    if (known === undefined) return undefined
    const { table, calls, config } = this.node
    const after = readCursor(cursor)
    const question = { routeKey: known.key, captureId: known.value.id, after }
    const { results, missing } = await gather(calls, reachableIds(table), READ_CALL, question)
    const parts = results.flat()
    const latest = cursorOf({
      ...after,
      ...Object.fromEntries(parts.map(({ logId, last }) => [logId, last])),
    })
    return {
      ...documentOf(known),
      bodies: config.admin.inspector.bodies,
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

  private find({ tenant, id }: EndpointName): LiveRecord<Terms> | undefined {
    const { records, tenants } = this.node
    return records.get(CAPTURE, tenants.routeKeyOf(tenant, id))
  }

  private async write(key: string, value: Terms): Promise<CaptureDocument> {
    const expiresAtMs = value.untilMs + KEPT_MS
    await this.node.records.put(CAPTURE, key, value, expiresAtMs)
    return documentOf({ key, value, expiresAtMs })
  }
}

export const captures = defineFeature({
  operations: CAPTURE_OPERATIONS,
  build: (node) => new EndpointCaptures(node),
})

function documentOf({ key, value, expiresAtMs = 0 }: LiveRecord<Terms>): CaptureDocument {
  const { endpointId, tenantId } = splitRouteKey(asRouteKey(key))
  return {
    endpoint_id: endpointId,
    tenant_id: tenantId,
    since: timeText(value.sinceMs),
    until: timeText(value.untilMs),
    running: Date.now() < value.untilMs,
    kept_until: timeText(expiresAtMs),
  }
}

/** Maps each log ID to the sequence number of the last request that the client has. */
type CaptureCursor = Readonly<Record<string, number>>

function cursorOf(cursor: CaptureCursor): string {
  return Buffer.from(JSON.stringify(cursor)).toString('base64url')
}

/** Parses a cursor. An invalid cursor reads from the beginning. */
function readCursor(text = ''): CaptureCursor {
  const parsed = jsonOf(Buffer.from(text, 'base64url').toString())
  const entries = Object.entries(parsed ?? {})
  return Object.fromEntries(entries.filter(([, number]) => Number.isSafeInteger(number)))
}
