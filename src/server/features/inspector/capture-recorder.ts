import { brotliDecompressSync, constants, gunzipSync, inflateSync } from 'node:zlib'
import type { RouteKey } from '../../../cluster/route-key.ts'
import { type Fields, fieldValue } from '../../../http/fields.ts'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import type { RequestUse, RequestWatcher } from '../../proxy/request-telemetry.ts'
import type { BodyObserver, Outcome } from '../../routing/client-exchange.ts'
import type { TenantDirectory } from '../../tenants/tenant-directory.ts'
import { TIMER_MAX_MS } from '../../../std/duration.ts'
import { CaptureLog } from './capture-log.ts'
import type { CapturedBodyDocument } from './capture-operations.ts'
import { RequestDocuments } from './request-documents.ts'

/** A capture's ID and schedule, as replicated to all nodes. Times are Unix time in ms. */
export interface CaptureTerms {
  /** Unique per capture, even for the same endpoint. */
  readonly id: string
  readonly untilMs: number
  /** When the capture and its requests are deleted. */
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
 * Records the requests for captured endpoints that clients send to this process. A request is
 * recorded if it was in flight while the capture was running. With no captures, the overhead is two
 * comparisons per request.
 */
export class CaptureRecorder implements RequestWatcher {
  private readonly options: CaptureRecorderOptions
  private readonly documents: RequestDocuments
  private readonly recordings = new Map<RouteKey, Recording>()
  /** The body excerpts of in-flight requests. */
  private readonly bodies = new WeakMap<EdgeRequest, CapturedBodies>()
  isActive = false

  constructor(options: CaptureRecorderOptions) {
    this.options = options
    this.documents = new RequestDocuments(options.nodeId, ['*'])
  }

  /** Starts a capture, or updates the end time of an existing one. */
  set(routeKey: RouteKey, terms: CaptureTerms): void {
    const known = this.recordings.get(routeKey)
    clearTimeout(known?.expiry)
    const keptMs = Math.min(terms.keptUntilMs - Date.now(), TIMER_MAX_MS)
    const expiry = setTimeout(() => this.delete(routeKey), keptMs).unref()
    const log = known?.terms.id === terms.id ? known.log : new CaptureLog()
    this.recordings.set(routeKey, { terms, log, expiry })
    this.isActive = true
  }

  delete(routeKey: RouteKey): void {
    clearTimeout(this.recordings.get(routeKey)?.expiry)
    this.recordings.delete(routeKey)
    this.isActive = this.recordings.size > 0
  }

  /**
   * Returns the capture's log, or undefined if the capture has not been replicated to this process
   * yet.
   */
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

  /** An upgraded connection may last for days, so it is recorded when it opens. */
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

  /**
   * Returns the route key that a request asks for. The tenant is unknown if the token was rejected.
   */
  private keyOf({ endpointId, tenantId = '' }: EdgeRequest): RouteKey | undefined {
    if (endpointId === undefined) return undefined
    return this.options.tenants.routeKeyOf(tenantId, endpointId)
  }

  /** Returns the recording that covers a request which started at `startedAtMs`. */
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

/** The number of bytes of each body that are kept and shown. */
export const BODY_BYTES_MAX = 4_096

/** A body that decompresses to more than this is shown as it was sent. */
const DECODED_BYTES_MAX = 256 * 1024

/** Decompressors that tolerate truncated input, since only the start of a body is kept. */
const DECODERS: Readonly<Record<string, (bytes: Uint8Array) => Uint8Array>> = {
  gzip: (bytes) =>
    gunzipSync(bytes, {
      finishFlush: constants.Z_SYNC_FLUSH,
      maxOutputLength: DECODED_BYTES_MAX,
    }),
  deflate: (bytes) =>
    inflateSync(bytes, {
      finishFlush: constants.Z_SYNC_FLUSH,
      maxOutputLength: DECODED_BYTES_MAX,
    }),
  br: (bytes) =>
    brotliDecompressSync(bytes, {
      finishFlush: constants.BROTLI_OPERATION_FLUSH,
      maxOutputLength: DECODED_BYTES_MAX,
    }),
}

/** Control characters that do not occur in text. */
// oxlint-disable-next-line no-control-regex -- the pattern is meant to match them
const BINARY = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/

/** Keeps the first BODY_BYTES_MAX bytes of a body. */
export class BodyExcerpt {
  private readonly pieces: Uint8Array[] = []
  private keptBytes = 0
  private isCut = false

  add(bytes: Uint8Array): void {
    const piece = bytes.subarray(0, BODY_BYTES_MAX - this.keptBytes)
    if (piece.length < bytes.length) this.isCut = true
    if (piece.length === 0) return
    this.keptBytes += piece.length
    // Copy the bytes, because the connection reuses its buffer.
    this.pieces.push(Buffer.from(piece))
  }

  /**
   * Returns the excerpt in API form, decoded according to `Content-Encoding` in `headers`. Returns
   * undefined if there is no body.
   */
  shown(fields: Readonly<Fields>): CapturedBodyDocument | undefined {
    if (this.keptBytes === 0) return undefined
    const sent = Buffer.concat(this.pieces)
    const coding = fieldValue(fields, 'content-encoding')?.trim().toLowerCase() ?? ''
    const decoded = decode(sent, coding)
    const excerpt = decoded.subarray(0, BODY_BYTES_MAX)
    return {
      ...(textOf(excerpt) ?? { base64: Buffer.from(excerpt).toString('base64') }),
      truncated: this.isCut || excerpt.length < decoded.length,
    }
  }
}

function decode(bytes: Uint8Array, coding: string): Uint8Array {
  const decoder = Object.hasOwn(DECODERS, coding) ? DECODERS[coding] : undefined
  try {
    return decoder?.(bytes) ?? bytes
  } catch {
    // The body is malformed or a decompression bomb.
    return bytes
  }
}

/** Decodes UTF-8 text. Returns undefined if the bytes are binary. */
function textOf(bytes: Uint8Array): { readonly text: string } | undefined {
  try {
    // Use stream mode, because the last character may be truncated.
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: true })
    return BINARY.test(text) ? undefined : { text }
  } catch {
    return undefined
  }
}
