import type { Socket } from 'node:net'
import { headerValue } from '#core/http/headers.ts'
import { isGrpc } from '#core/http/grpc.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import type { ReceiveBudget } from '#std/receive-budget.ts'
import type { HandshakeQueue } from '#io/net/pool/handshake-queue.ts'
import type { Http1AlpnProbe } from '#io/net/pool/http1-alpn-probe.ts'
import {
  type Http2AcquireCallback,
  Http2Pool,
  type Http2PoolOptions,
} from '#io/net/pool/http2-pool.ts'
import {
  DEDICATED_CONNECTIONS_MAX,
  DedicatedConnectionQuota,
} from './dedicated-connection-quota.ts'
import type { ServiceRequest } from './service-request.ts'
import { getSender } from './request-sender.ts'

export interface Http2PoolsOptions extends Omit<
  Http2PoolOptions,
  'budget' | 'memory' | 'streamsMax' | 'requiresHttp1'
> {
  /** If set, requests that do not need HTTP/2 use HTTP/1.1 when the service supports it. */
  readonly offer?: Pick<Http1AlpnProbe, 'isHttp1Supported' | 'check'> | undefined
  /** TLS services only: queues the handshakes of new dedicated connections. */
  readonly handshakes?: Pick<HandshakeQueue, 'add'> | undefined
}

/** A request's requirements for a connection. */
export interface ConnectionRequest {
  readonly request: ServiceRequest
  readonly needsHttp2: boolean
  /**
   * True if the request can safely be multiplexed with other clients' requests on one connection.
   */
  readonly isShareable: boolean
  /** Returns false once the request has ended. */
  readonly isActive: () => boolean
}

/**
 * Idle timeout for dedicated connections. It is short because the service may close an idle
 * connection just as it is reused, and a request with a large body cannot be retried.
 */
const DEDICATED_IDLE_TIMEOUT_MS = 2_000

/**
 * Maximum body size for a request on a shared connection: half of the smallest connection-level
 * flow-control window. Servers send WINDOW_UPDATE by the time half the window is used, so such a
 * body always fits on a healthy connection.
 */
const SHAREABLE_BODY_BYTES_MAX = 32 * 1024

/**
 * Limits on a shareable request's head, measured as in RFC 9113 §6.5.2. By default, nginx closes
 * the connection on a header over 8 KiB, and haproxy on a head of 20 kB or 250 headers.
 */
const SHAREABLE_HEAD_LIMITS = {
  bytesMax: 8 * 1024,
  headerBytesMax: 4 * 1024,
  headersMax: 64,
} as const
const HEADER_OVERHEAD_BYTES = 32

/** How long to avoid HTTP/2 after a service has asked for HTTP/1.1. */
const HTTP1_FALLBACK_TTL_MS = 10 * 60_000

/**
 * The HTTP/2 connection pools for a service, which isolate clients from each other. A server closes
 * the whole connection on an oversized head or on trailers, and an unread body exhausts the
 * connection's window. A request that can cause neither problem is "shareable". Other requests use
 * separate connections:
 *
 *     HTTP/2 not needed, and the service supports HTTP/1.1 ──▶ the HTTP/1.1 pool
 *     shareable ────▶ shared: many requests per connection
 *     unshareable ──▶ dedicated: one request at a time ── quota used ──▶ overflow: many at a time
 */
export class Http2Pools {
  private readonly http1Offer: Http2PoolsOptions['offer']
  private readonly handshakeQueue: Http2PoolsOptions['handshakes']
  private readonly sharedPool: Http2Pool
  private readonly dedicatedPool: Http2Pool
  private readonly dedicatedQuota = new DedicatedConnectionQuota()
  private readonly overflowPool: Http2Pool
  /**
   * Number of requests waiting to dial a dedicated connection. They count towards
   * DEDICATED_CONNECTIONS_MAX.
   */
  private queuedCount = 0
  /**
   * Time until which the service is assumed not to support HTTP/2. Set when the service selects
   * HTTP/1.1 in an ALPN negotiation that offered both versions.
   */
  private noHttp2ExpiresAtMs = 0
  /**
   * Time until which non-gRPC requests use HTTP/1.1. Set when the service rejects a request with
   * HTTP_1_1_REQUIRED.
   */
  private http1OnlyExpiresAtMs = 0

  constructor({ offer: http1Offer, handshakes: handshakeQueue, ...options }: Http2PoolsOptions) {
    this.handshakeQueue = handshakeQueue
    this.http1Offer = http1Offer
    const commonOptions = {
      ...options,
      budget: WINDOW_BUDGET,
      memory: CLIENT_BUDGET.memory,
      onHttp1Socket: (socket: Socket) => {
        this.noHttp2ExpiresAtMs = performance.now() + HTTP1_FALLBACK_TTL_MS
        options.onHttp1Socket(socket)
      },
      requiresHttp1: () => {
        this.http1OnlyExpiresAtMs = performance.now() + HTTP1_FALLBACK_TTL_MS
      },
    }
    const idleTimeoutMs = Math.min(options.idleTimeoutMs || Infinity, DEDICATED_IDLE_TIMEOUT_MS)
    this.sharedPool = new Http2Pool(commonOptions)
    this.dedicatedPool = new Http2Pool({ ...commonOptions, streamsMax: 1, idleTimeoutMs })
    this.overflowPool = new Http2Pool(commonOptions)
  }

  /** Returns true if the request is already known to go over HTTP/1.1. */
  prefersHttp1({ headers }: ServiceRequest, isHttp2Needed: boolean): boolean {
    if (!isHttp2Needed && this.http1Offer?.isHttp1Supported === true) return true
    const nowMs = performance.now()
    // gRPC calls stay on HTTP/2 even after the service has sent HTTP_1_1_REQUIRED. Otherwise one
    // client requesting an HTTP/1.1-only path would break every other client's gRPC calls.
    return (
      nowMs < this.noHttp2ExpiresAtMs || (nowMs < this.http1OnlyExpiresAtMs && !isGrpc(headers))
    )
  }

  /** Gets a connection for the request. `callback` may be called synchronously. */
  acquire(connectionRequest: ConnectionRequest, callback: Http2AcquireCallback): void {
    if (connectionRequest.needsHttp2 || this.http1Offer === undefined)
      return this.acquireHttp2(connectionRequest, callback)
    this.http1Offer.check((answer) => {
      if (answer === false) this.acquireHttp2(connectionRequest, callback)
      else callback(answer === true ? 'http/1.1' : answer)
    })
  }

  /** Closes one idle connection. Returns false if there is none. */
  closeIdle(): boolean {
    return [this.dedicatedPool, this.overflowPool, this.sharedPool].some((pool) => pool.closeIdle())
  }

  /** Closes all connections immediately. Requests waiting for one are dropped. */
  close(): void {
    for (const pool of [this.sharedPool, this.dedicatedPool, this.overflowPool]) pool.close()
  }

  /** Returns true if the request could get a dedicated connection now. */
  hasDedicatedConnectionFor(request: ServiceRequest): boolean {
    if (!this.dedicatedQuota.permits(getSender(request))) return false
    return (
      this.dedicatedPool.size + this.queuedCount < DEDICATED_CONNECTIONS_MAX.all ||
      this.hasIdleDedicatedConnectionFor(request)
    )
  }

  private hasIdleDedicatedConnectionFor(request: ServiceRequest): boolean {
    return this.dedicatedPool.findAvailable(requiredWindowBytes(request)) !== undefined
  }

  private acquireHttp2(connectionRequest: ConnectionRequest, callback: Http2AcquireCallback): void {
    const { request, isShareable, isActive } = connectionRequest
    if (isShareable) this.sharedPool.acquire(callback, requiredWindowBytes(request), isActive)
    else if (this.hasDedicatedConnectionFor(request))
      this.acquireDedicated(connectionRequest, callback)
    else this.overflowPool.acquire(callback, requiredWindowBytes(request), isActive)
  }

  private acquireDedicated(
    { request, isActive }: ConnectionRequest,
    callback: Http2AcquireCallback,
  ): void {
    const { handshakeQueue, dedicatedPool } = this
    const bytes = requiredWindowBytes(request)
    const sender = getSender(request)
    this.dedicatedQuota.add(sender, isActive)
    if (handshakeQueue === undefined || this.hasIdleDedicatedConnectionFor(request))
      return dedicatedPool.acquire(callback, bytes, isActive)
    this.queuedCount += 1
    handshakeQueue.add(sender.address, (releaseSlot) => {
      this.queuedCount -= 1
      if (!isActive()) return releaseSlot()
      dedicatedPool.acquire((result) => {
        releaseSlot()
        callback(result)
      }, bytes)
    })
  }
}

/**
 * Returns true if the request may need HTTP/2. That is the case for gRPC, for a client that asks
 * for trailers, and for an HTTP/2 client that streams its body (it may expect a full-duplex
 * exchange).
 *
 * `isClientVersionKnown` means that the node marks requests from HTTP/2 clients, so unmarked
 * requests are known to be HTTP/1.1.
 */
export function needsHttp2(request: ServiceRequest, isClientVersionKnown: boolean): boolean {
  const { headers, framing, acceptsTrailers } = request
  if (framing.kind === 'chunked' && (acceptsTrailers || !isClientVersionKnown)) return true
  return headerValue(headers, 'te') !== undefined || isGrpc(headers)
}

/**
 * Decides whether a request can use a shared connection. `if-whole` allows sharing only if the
 * whole body has already arrived without trailers. The request can then be sent at once and
 * retried. gRPC calls stream their bodies, but are too numerous for dedicated connections, so they
 * use shared connections unless they announce trailers.
 */
export function getSharingPolicy(request: ServiceRequest): 'always' | 'if-whole' | 'never' {
  if (!hasShareableHead(request)) return 'never'
  const { framing, headers } = request
  if (framing.kind === 'none') return 'always'
  if (framing.kind === 'length' && framing.bytes > SHAREABLE_BODY_BYTES_MAX) return 'never'
  if (headerValue(headers, 'trailer') !== undefined) return 'never'
  if (isGrpc(headers)) return 'always'
  return framing.kind === 'length' ? 'if-whole' : 'never'
}

function hasShareableHead({ head, target, headers }: ServiceRequest): boolean {
  const { bytesMax, headerBytesMax, headersMax } = SHAREABLE_HEAD_LIMITS
  let bytes = head.method.length + target.length
  if (bytes > headerBytesMax || headers.length > 2 * headersMax) return false
  for (let i = 0; i < headers.length; i += 2) {
    const headerBytes = (headers[i] as string).length + (headers[i + 1] as string).length
    if (headerBytes > headerBytesMax) return false
    bytes += headerBytes + HEADER_OVERHEAD_BYTES
  }
  return bytes <= bytesMax
}

/** Returns how much flow-control window the body needs up front. */
function requiredWindowBytes({ framing }: ServiceRequest): number {
  if (framing.kind === 'none') return 0
  return Math.min(framing.kind === 'length' ? framing.bytes : Infinity, SHAREABLE_BODY_BYTES_MAX)
}

/** Sizes the windows of responses. Their bytes are charged in the tunnel's send queue. */
const WINDOW_BUDGET: ReceiveBudget = {
  adjustBufferedBytes() {},
  grow: (byteCount) => CLIENT_BUDGET.grow(byteCount),
  getPressure: (client) => CLIENT_BUDGET.getPressure(client),
}
