import type { Fields } from '../http/fields.ts'
import type { HeadRewrite } from '../net/http/head-rewrite.ts'
import type { ClientTls } from '../net/tls/client-tls.ts'
import type { ServiceAddress } from './service/service-address.ts'

/** The agent remembers this many requests. */
export const REQUESTS_MAX = 100

/** Longer bodies are not kept, so that 100 requests take 6.4 MB at most. */
const BODY_BYTES_MAX = 64 * 1024

/** The service that a request went to. */
export interface Destination {
  readonly service: ServiceAddress
  /** Used when the service speaks TLS. */
  readonly serviceTls: () => ClientTls
  readonly rewrite?: HeadRewrite | undefined
}

/** A request that has its response. */
export interface PastRequest {
  readonly id: number
  readonly endpointId: string
  readonly destination: Destination
  /** When it came, in milliseconds since 1970. */
  readonly timeMs: number
  readonly method: string
  readonly target: string
  readonly fields: Readonly<Fields>
  /** Undefined if it was too long to keep. */
  readonly body: Buffer | undefined
  /** Whether the client asked for another protocol, such as WebSocket. */
  readonly isUpgrade: boolean
  /** 499 if the client left before the response. */
  readonly status: number
  readonly responseFields: Readonly<Fields>
  readonly responseBytes: number
  readonly durationMs: number
  /** Why the service gave no whole response. */
  readonly reason: string | undefined
  /** The id of the request that this one repeats. */
  readonly repeats: number | undefined
}

/** The ids of requests of one process of an agent; the next process has those that follow. */
const IDS_PER_PROCESS = 1e12

/** The number of the process that has the request. */
export function processOf(requestId: number): number {
  return Math.floor(requestId / IDS_PER_PROCESS)
}

/** The last requests of a process of an agent. */
export class RequestHistory {
  private readonly requests: PastRequest[] = []
  private lastId: number

  /** `process`: its number, 0 for the first. */
  constructor(process = 0) {
    this.lastId = process * IDS_PER_PROCESS
  }

  /** The newest first. */
  get all(): readonly PastRequest[] {
    return this.requests
  }

  add(request: Omit<PastRequest, 'id'>): PastRequest {
    this.lastId += 1
    const added = { ...request, id: this.lastId }
    this.requests.unshift(added)
    if (this.requests.length > REQUESTS_MAX) this.requests.pop()
    return added
  }

  get(id: number): PastRequest | undefined {
    return this.requests.find((request) => request.id === id)
  }
}

/** Copies the body of a request while it passes, up to a limit. */
export class BodyCopy {
  private readonly pieces: Buffer[] = []
  private byteCount = 0

  push(bytes: Uint8Array): void {
    this.byteCount += bytes.length
    if (this.byteCount <= BODY_BYTES_MAX) this.pieces.push(Buffer.from(bytes))
    else this.pieces.length = 0
  }

  /** Undefined if it was too long to keep. */
  get whole(): Buffer | undefined {
    return this.byteCount > BODY_BYTES_MAX ? undefined : Buffer.concat(this.pieces)
  }
}
