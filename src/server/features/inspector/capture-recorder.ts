import type { RouteKey } from '../../../cluster/route-key.ts'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import { RequestDocuments } from './request-documents.ts'
import type { RequestUse, RequestWatcher } from '../../proxy/request-telemetry.ts'
import type { BodyObserver, Outcome } from '../../routing/client-exchange.ts'
import type { TenantDirectory } from '../../tenants/tenant-directory.ts'
import { BodyExcerpt } from './body-excerpt.ts'
import { CaptureLog } from './capture-log.ts'

/** A capture as all nodes know it. Times are in milliseconds since 1970. */
export interface CaptureTerms {
  /** Another capture of the same endpoint has another id. */
  readonly id: string
  readonly untilMs: number
  /** When it is deleted with its requests. */
  readonly keptUntilMs: number
}

interface Recording {
  terms: CaptureTerms
  readonly log: CaptureLog
  expiry: NodeJS.Timeout
}

export interface CaptureRecorderOptions {
  readonly nodeId: string
  /** Whether bodies are recorded. */
  readonly bodies: boolean
  readonly tenants: Pick<TenantDirectory, 'routeKeyOf'>
}

/**
 * Records the requests of captured endpoints that clients send to this process: each one that was
 * in flight while its capture ran. Without a capture each request costs two comparisons.
 */
export class CaptureRecorder implements RequestWatcher {
  private readonly options: CaptureRecorderOptions
  private readonly documents: RequestDocuments
  private readonly recordings = new Map<RouteKey, Recording>()
  /** Of requests in flight. */
  private readonly bodies = new WeakMap<EdgeRequest, CapturedBodies>()
  isActive = false

  constructor(options: CaptureRecorderOptions) {
    this.options = options
    this.documents = new RequestDocuments(options.nodeId, ['*'])
  }

  /** Begins a capture, or changes the end of one. */
  set(routeKey: RouteKey, terms: CaptureTerms): void {
    const known = this.recordings.get(routeKey)
    clearTimeout(known?.expiry)
    const expiry = setTimeout(() => this.delete(routeKey), terms.keptUntilMs - Date.now()).unref()
    const log = known?.terms.id === terms.id ? known.log : new CaptureLog()
    this.recordings.set(routeKey, { terms, log, expiry })
    this.isActive = true
  }

  delete(routeKey: RouteKey): void {
    clearTimeout(this.recordings.get(routeKey)?.expiry)
    this.recordings.delete(routeKey)
    this.isActive = this.recordings.size > 0
  }

  /** Undefined while this process has not heard of the capture. */
  logOf(routeKey: RouteKey, captureId: string): CaptureLog | undefined {
    const recording = this.recordings.get(routeKey)
    return recording?.terms.id === captureId ? recording.log : undefined
  }

  bodyObserver(request: EdgeRequest): BodyObserver | undefined {
    if (!this.options.bodies) return undefined
    if (this.recordingOf(this.keyOf(request), Date.now()) === undefined) return undefined
    const bodies = new CapturedBodies()
    this.bodies.set(request, bodies)
    return bodies
  }

  /** A connection may last for days, so it is recorded when it begins. */
  connected(outcome: Outcome, useSoFar: () => RequestUse): void {
    this.record(outcome, useSoFar().durationMs)
  }

  finished(outcome: Outcome, { durationMs }: RequestUse): void {
    if (outcome.status !== 101) this.record(outcome, durationMs)
  }

  private record(outcome: Outcome, durationMs: number): void {
    const { request, responseFields } = outcome
    const routeKey = outcome.routeKey ?? this.keyOf(request)
    const recording = this.recordingOf(routeKey, Date.now() - durationMs)
    if (recording === undefined) return
    const bodies = this.bodies.get(request)
    recording.log.add({
      ...this.documents.of(outcome, durationMs),
      request_body: bodies?.request.shown(request.fields),
      response_body: bodies?.response.shown(responseFields),
    })
  }

  /** The endpoint that a request names. Its tenant is unknown when the token was refused. */
  private keyOf({ endpointId, tenantId = '' }: EdgeRequest): RouteKey | undefined {
    if (endpointId === undefined) return undefined
    return this.options.tenants.routeKeyOf(tenantId, endpointId)
  }

  /** The recording for a request that began at this time. */
  private recordingOf(routeKey: RouteKey | undefined, beganAtMs: number): Recording | undefined {
    const recording = routeKey && this.recordings.get(routeKey)
    return recording === undefined || beganAtMs > recording.terms.untilMs ? undefined : recording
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
