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

/** The capture of an endpoint, under its route key. Times are in milliseconds since 1970. */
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

/** `after` has the number of the last request that the reader has, by the id of its log. */
const READ_CALL = defineCall({
  name: 'captured-requests',
  parse: shaped({ routeKey: 'text', captureId: 'text', after: 'object' }),
  // Requests are private: strangers that reach the gossip port must not read them.
  needsSecret: true,
  merge: (results: readonly CapturePart[][]) => joinParts(results.flat()),
})

/** How long requests are kept after the end of their capture. */
const KEPT_MS = 3_600_000

/** Each may fill its part of the memory of every process. */
const CAPTURES_MAX = 4

/**
 * Operators capture the requests of an endpoint: a shared record tells all nodes, also those that
 * join later, until when. Each node keeps what it records, and is asked for it.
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
  /** Has the requests of this process. */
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

/** The number of the last request that a client has, by the id of its log. */
type CaptureCursor = Readonly<Record<string, number>>

function cursorOf(cursor: CaptureCursor): string {
  return Buffer.from(JSON.stringify(cursor)).toString('base64url')
}

/** A text that is no cursor begins at the start. */
function readCursor(text = ''): CaptureCursor {
  const parsed = jsonOf(Buffer.from(text, 'base64url').toString())
  const entries = Object.entries(parsed ?? {})
  return Object.fromEntries(entries.filter(([, number]) => Number.isSafeInteger(number)))
}
