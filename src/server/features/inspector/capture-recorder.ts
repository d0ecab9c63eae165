import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { RawHeaders } from '#core/http/headers.ts'
import { decompressSync, getContentCoding, toTextOrBase64 } from '#io/net/http/body-decoding.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import type { RequestUsage, RequestWatcher } from '../../proxy/request-telemetry.ts'
import type { BodyObserver, Outcome } from '../../proxy/routing/client-exchange.ts'
import type { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import { TIMER_MAX_MS } from '#std/duration.ts'
import { CaptureLog } from './capture-log.ts'
import type { CapturedBodyDocument } from './capture-operations.ts'
import { RequestDocumentBuilder } from './request-documents.ts'

/** A capture's ID and schedule, as replicated to all nodes. Times are Unix time in ms. */
export interface CaptureSchedule {
  /** The capture ID. A new capture of the same endpoint gets a new ID. */
  readonly id: string
  readonly untilMs: number
  /** When the capture and its requests are deleted. */
  readonly keptUntilMs: number
}

interface Recording {
  schedule: CaptureSchedule
  readonly log: CaptureLog
  expiryTimer: NodeJS.Timeout
}

export interface CaptureRecorderOptions {
  readonly nodeId: string
  /** Whether bodies are recorded. */
  readonly capturesBodies: boolean
  readonly tenants: Pick<TenantDirectory, 'toRouteKey'>
}

/**
 * Records this process's requests for endpoints that have a running capture. A request is recorded
 * if it was in flight at any time during the capture. With no captures, the overhead is two
 * comparisons per request.
 */
export class CaptureRecorder implements RequestWatcher {
  private readonly options: CaptureRecorderOptions
  private readonly documentBuilder: RequestDocumentBuilder
  private readonly recordings = new Map<RouteKey, Recording>()
  /** The body excerpts of in-flight requests. */
  private readonly bodies = new WeakMap<EdgeRequest, CapturedBodies>()
  isActive = false

  constructor(options: CaptureRecorderOptions) {
    this.options = options
    this.documentBuilder = new RequestDocumentBuilder(options.nodeId, ['*'])
  }

  /** Starts a capture, or updates the end time of an existing one. */
  set(routeKey: RouteKey, schedule: CaptureSchedule): void {
    const existingRecording = this.recordings.get(routeKey)
    clearTimeout(existingRecording?.expiryTimer)
    const ttlMs = Math.min(schedule.keptUntilMs - Date.now(), TIMER_MAX_MS)
    const expiryTimer = setTimeout(() => this.delete(routeKey), ttlMs).unref()
    const log =
      existingRecording?.schedule.id === schedule.id ? existingRecording.log : new CaptureLog()
    this.recordings.set(routeKey, { schedule, log, expiryTimer })
    this.isActive = true
  }

  delete(routeKey: RouteKey): void {
    clearTimeout(this.recordings.get(routeKey)?.expiryTimer)
    this.recordings.delete(routeKey)
    this.isActive = this.recordings.size > 0
  }

  /**
   * Returns the capture's log, or undefined if the capture has not been replicated to this process
   * yet.
   */
  getLog(routeKey: RouteKey, captureId: string): CaptureLog | undefined {
    const recording = this.recordings.get(routeKey)
    return recording?.schedule.id === captureId ? recording.log : undefined
  }

  bodyObserver(request: EdgeRequest): BodyObserver | undefined {
    if (!this.options.capturesBodies) return undefined
    if (this.findRecording(this.getRouteKey(request), Date.now()) === undefined) return undefined
    const bodies = new CapturedBodies()
    this.bodies.set(request, bodies)
    return bodies
  }

  /** An upgraded connection may last for days, so it is recorded when it opens. */
  connected(outcome: Outcome, getUsage: () => RequestUsage): void {
    this.record(outcome, getUsage().durationMs)
  }

  finished(outcome: Outcome, { durationMs }: RequestUsage): void {
    if (outcome.status !== 101) this.record(outcome, durationMs)
  }

  private record(outcome: Outcome, durationMs: number): void {
    const { request, responseHeaders } = outcome
    const routeKey = outcome.routeKey ?? this.getRouteKey(request)
    const recording = this.findRecording(routeKey, Date.now() - durationMs)
    if (recording === undefined) return
    const bodies = this.bodies.get(request)
    recording.log.add({
      ...this.documentBuilder.build(outcome, durationMs),
      request_body: bodies?.request.toDocument(request.headers),
      response_body: bodies?.response.toDocument(responseHeaders),
    })
  }

  /**
   * Returns the route key of the requested endpoint. If the request's token was rejected, the
   * tenant is unknown and defaults to ''.
   */
  private getRouteKey({ endpointId, tenantId = '' }: EdgeRequest): RouteKey | undefined {
    if (endpointId === undefined) return undefined
    return this.options.tenants.toRouteKey(tenantId, endpointId)
  }

  /** Returns the recording that covers a request which started at `startedAtMs`. */
  private findRecording(
    routeKey: RouteKey | undefined,
    startedAtMs: number,
  ): Recording | undefined {
    const recording = routeKey && this.recordings.get(routeKey)
    return recording === undefined || startedAtMs > recording.schedule.untilMs
      ? undefined
      : recording
  }
}

class CapturedBodies implements BodyObserver {
  readonly request = new BodyExcerpt()
  readonly response = new BodyExcerpt()

  requestData(bytes: Uint8Array): void {
    this.request.add(bytes)
  }

  responseData(bytes: Uint8Array): void {
    this.response.add(bytes)
  }
}

/** The number of bytes of each body that are kept and shown. */
export const BODY_BYTES_MAX = 4_096

/** The maximum decompressed size of a body excerpt. A larger excerpt is shown undecoded. */
const DECODED_BYTES_MAX = 256 * 1024

/** Keeps the first BODY_BYTES_MAX bytes of a body. */
export class BodyExcerpt {
  private readonly chunks: Uint8Array[] = []
  private keptBytes = 0
  private isTruncated = false

  add(bytes: Uint8Array): void {
    const chunk = bytes.subarray(0, BODY_BYTES_MAX - this.keptBytes)
    if (chunk.length < bytes.length) this.isTruncated = true
    if (chunk.length === 0) return
    this.keptBytes += chunk.length
    // Copy the bytes, because the connection reuses its buffer.
    this.chunks.push(Buffer.from(chunk))
  }

  /**
   * Returns the excerpt in API form, decoded according to `Content-Encoding` in `headers`. Returns
   * undefined if there is no body.
   */
  toDocument(headers: Readonly<RawHeaders>): CapturedBodyDocument | undefined {
    if (this.keptBytes === 0) return undefined
    const rawBody = Buffer.concat(this.chunks)
    // Any body may be incomplete, because the excerpt is not notified of an aborted transfer.
    const recorded = { bytes: rawBody, isTruncated: true }
    const body = decompressSync(recorded, getContentCoding(headers), DECODED_BYTES_MAX) ?? rawBody
    const bytes = body.subarray(0, BODY_BYTES_MAX)
    const isTruncated = this.isTruncated || bytes.length < body.length
    return { ...toTextOrBase64({ bytes, isTruncated }, 'printable'), truncated: isTruncated }
  }
}
