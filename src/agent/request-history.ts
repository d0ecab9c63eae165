import type { RawHeaders } from '../http/headers.ts'
import type { HeadRewriter } from '../net/http/head-rewrite.ts'
import type { ClientTls } from '../net/tls/client-tls.ts'
import type { ServiceAddress } from './service/service-address.ts'

/** Number of recent requests that the agent keeps. */
export const REQUESTS_MAX = 100

/**
 * Maximum size of a stored request body. Larger bodies are not stored, which limits 100 requests to
 * 6.4 MB.
 */
const BODY_BYTES_MAX = 64 * 1024

/** The service that a request was sent to. */
export interface Destination {
  readonly service: ServiceAddress
  /** TLS settings, used if the service uses TLS. */
  readonly serviceTls: () => ClientTls
  readonly rewrite?: HeadRewriter | undefined
}

/** A completed request and its response metadata. */
export interface RecordedRequest {
  readonly id: number
  readonly endpointId: string
  readonly destination: Destination
  /** When the request arrived (Unix time in ms). */
  readonly timeMs: number
  readonly method: string
  readonly target: string
  readonly headers: Readonly<RawHeaders>
  /** The request body, or undefined if it was too large to store. */
  readonly body: Buffer | undefined
  /** Whether the client requested a protocol upgrade, such as WebSocket. */
  readonly isUpgrade: boolean
  /** The response status, or 499 if the client disconnected before the response. */
  readonly status: number
  readonly responseHeaders: Readonly<RawHeaders>
  readonly responseBytes: number
  readonly durationMs: number
  /** Why the service did not send a complete response. */
  readonly reason: string | undefined
  /** If this request is a replay, the ID of the original request. */
  readonly repeats: number | undefined
}

/** Size of each agent process's request ID range. The ranges are consecutive. */
const IDS_PER_PROCESS = 1e12

/** Returns the index of the process that recorded the request. */
export function getProcessIndex(requestId: number): number {
  return Math.floor(requestId / IDS_PER_PROCESS)
}

/** The most recent requests of one agent process. */
export class RequestHistory {
  private readonly requests: RecordedRequest[] = []
  private lastId: number

  /** `processIndex` is 0 for the primary process. */
  constructor(processIndex = 0) {
    this.lastId = processIndex * IDS_PER_PROCESS
  }

  /** All recorded requests, newest first. */
  get allRequests(): readonly RecordedRequest[] {
    return this.requests
  }

  add(request: Omit<RecordedRequest, 'id'>): RecordedRequest {
    this.lastId += 1
    const recordedRequest = { ...request, id: this.lastId }
    this.requests.unshift(recordedRequest)
    if (this.requests.length > REQUESTS_MAX) this.requests.pop()
    return recordedRequest
  }

  get(id: number): RecordedRequest | undefined {
    return this.requests.find((request) => request.id === id)
  }
}

/** Keeps a copy of a request body as it streams through, up to a size limit. */
export class BodyCopy {
  private readonly chunks: Buffer[] = []
  private byteCount = 0

  push(bytes: Uint8Array): void {
    this.byteCount += bytes.length
    if (this.byteCount <= BODY_BYTES_MAX) this.chunks.push(Buffer.from(bytes))
    else this.chunks.length = 0
  }

  /** The complete body, or undefined if it exceeded the limit. */
  get body(): Buffer | undefined {
    return this.byteCount > BODY_BYTES_MAX ? undefined : Buffer.concat(this.chunks)
  }
}
