import type { Socket } from 'node:net'
import { fieldValue } from '../../http/fields.ts'
import { isGrpc } from '../../http/grpc.ts'
import { GrowthBudget } from '../../net/pool/growth-budget.ts'
import type { HandshakeQueue } from '../../net/pool/handshake-queue.ts'
import type { Http1Offer } from '../../net/pool/http1-offer.ts'
import {
  GROWTH_BYTES_MAX,
  type Http2Obtained,
  Http2Pool,
  type Http2PoolOptions,
} from '../../net/pool/http2-pool.ts'
import { OWN_CONNECTIONS_MAX, OwnConnections } from './own-connections.ts'
import { senderOf, type ServiceRequest } from './service-request.ts'

export interface Http2PoolsOptions extends Omit<
  Http2PoolOptions,
  'budget' | 'streamsMax' | 'requiresHttp1'
> {
  /** If set, requests that do not need HTTP/2 use HTTP/1.1 when the service supports it. */
  readonly offer?: Pick<Http1Offer, 'isOffered' | 'ask'> | undefined
  /** TLS services only: queues the handshakes of new dedicated connections. */
  readonly handshakes?: Pick<HandshakeQueue, 'add'> | undefined
}

/** A request's requirements for a connection. */
export interface Demand {
  readonly request: ServiceRequest
  readonly needsHttp2: boolean
  /** True if the request cannot harm other requests on the same connection. */
  readonly isOrdinary: boolean
  /** Returns false once the request has ended. */
  readonly isWanted: () => boolean
}

/** Kept short: a service may close an idle connection, and a large body cannot be retried. */
const OWN_IDLE_TIMEOUT_MS = 2_000

/**
 * Maximum body size of a shareable request: half of the smallest connection window. Servers return
 * credit once half the window is used, at the latest, so a healthy connection always has room.
 */
const ORDINARY_BODY_BYTES_MAX = 32 * 1024

/**
 * Limits on a shareable request's head, measured as in RFC 9113 §6.5.2. By default, nginx closes
 * the connection on a header over 8 KiB, and haproxy on a head of 20 kB or 250 headers.
 */
const ORDINARY_HEAD = { bytesMax: 8 * 1024, fieldBytesMax: 4 * 1024, fieldsMax: 64 } as const
const FIELD_OVERHEAD_BYTES = 32

/** How long to avoid HTTP/2 after a service has asked for HTTP/1.1. */
const HTTP1_MEMORY_MS = 10 * 60_000

/**
 * The HTTP/2 connection pools for a service, which isolate clients from each other. A server closes
 * the whole connection on an oversized head or on trailers, and an unread body exhausts the
 * connection's window. Requests that might cause this are kept apart from shareable ones:
 *
 *     HTTP/2 not needed, and the service supports HTTP/1.1 ──▶ the HTTP/1.1 pool
 *     shareable ────▶ shared: many requests per connection
 *     unshareable ──▶ dedicated: one request at a time ── quota used ──▶ overflow: many at a time
 */
export class Http2Pools {
  private readonly offer: Http2PoolsOptions['offer']
  private readonly handshakes: Http2PoolsOptions['handshakes']
  private readonly shared: Http2Pool
  private readonly own: Http2Pool
  private readonly ownUses = new OwnConnections()
  private readonly overflow: Http2Pool
  /** Requests queued for a dial. They count towards DEDICATED_CONNECTIONS_MAX. */
  private queuedCount = 0
  /** Set when the service picks HTTP/1.1 in an ALPN negotiation that offered both versions. */
  private lacksHttp2UntilMs = 0
  /** Set when the service rejects a request with HTTP_1_1_REQUIRED. */
  private requiresHttp1UntilMs = 0

  constructor({ offer, handshakes, ...options }: Http2PoolsOptions) {
    this.handshakes = handshakes
    this.offer = offer
    const common = {
      ...options,
      budget: new GrowthBudget(GROWTH_BYTES_MAX),
      http1: (socket: Socket) => {
        this.lacksHttp2UntilMs = performance.now() + HTTP1_MEMORY_MS
        options.http1(socket)
      },
      requiresHttp1: () => {
        this.requiresHttp1UntilMs = performance.now() + HTTP1_MEMORY_MS
      },
    }
    const idleTimeoutMs = Math.min(options.idleTimeoutMs || Infinity, OWN_IDLE_TIMEOUT_MS)
    this.shared = new Http2Pool(common)
    this.own = new Http2Pool({ ...common, streamsMax: 1, idleTimeoutMs })
    this.overflow = new Http2Pool(common)
  }

  /** Returns true if the request is already known to go over HTTP/1.1. */
  prefersHttp1({ fields }: ServiceRequest, isHttp2Needed: boolean): boolean {
    if (!isHttp2Needed && this.offer?.isOffered === true) return true
    const nowMs = performance.now()
    // Any client can hit a path that requires HTTP/1.1. That must not break others' gRPC calls.
    return nowMs < this.lacksHttp2UntilMs || (nowMs < this.requiresHttp1UntilMs && !isGrpc(fields))
  }

  /** Gets a connection for the request. `callback` may be called synchronously. */
  obtain(demand: Demand, obtained: Http2Obtained): void {
    if (demand.needsHttp2 || this.offer === undefined) return this.obtainHttp2(demand, obtained)
    this.offer.ask((answer) => {
      if (answer === false) this.obtainHttp2(demand, obtained)
      else obtained(answer === true ? 'http/1.1' : answer)
    })
  }

  /** Closes all connections immediately. Requests waiting for one are dropped. */
  close(): void {
    for (const pool of [this.shared, this.own, this.overflow]) pool.close()
  }

  /** Returns true if the request could get a dedicated connection now. */
  hasOwnFor(request: ServiceRequest): boolean {
    if (!this.ownUses.permits(senderOf(request))) return false
    return this.own.size + this.queuedCount < OWN_CONNECTIONS_MAX.all || this.hasIdleOwnFor(request)
  }

  private hasIdleOwnFor(request: ServiceRequest): boolean {
    return this.own.withRoom(creditBytes(request)) !== undefined
  }

  private obtainHttp2(demand: Demand, obtained: Http2Obtained): void {
    const { request, isOrdinary } = demand
    if (isOrdinary) this.shared.obtain(obtained, creditBytes(request))
    else if (this.hasOwnFor(request)) this.obtainOwn(demand, obtained)
    else this.overflow.obtain(obtained, creditBytes(request))
  }

  private obtainOwn({ request, isWanted }: Demand, obtained: Http2Obtained): void {
    const { handshakes, own } = this
    const bytes = creditBytes(request)
    const sender = senderOf(request)
    this.ownUses.add(sender, isWanted)
    if (handshakes === undefined || this.hasIdleOwnFor(request)) return own.obtain(obtained, bytes)
    this.queuedCount += 1
    handshakes.add(sender.address, (over) => {
      this.queuedCount -= 1
      if (!isWanted()) return over()
      own.obtain((outcome) => {
        over()
        obtained(outcome)
      }, bytes)
    })
  }
}

/**
 * Returns true if HTTP/1.1 may be insufficient: for gRPC, a client that asks for trailers, or an
 * HTTP/2 client that streams its body and may expect the response meanwhile. `isClientVersionKnown`
 * means that the node marks requests from HTTP/2 clients, so unmarked requests are known to be
 * HTTP/1.1.
 */
export function needsHttp2(request: ServiceRequest, isVersionTold: boolean): boolean {
  const { fields, framing, takesTrailers } = request
  if (framing.kind === 'chunked' && (takesTrailers || !isVersionTold)) return true
  return fieldValue(fields, 'te') !== undefined || isGrpc(fields)
}

/**
 * Decides whether a request can share a connection. A small body must have arrived completely and
 * without trailers, so that it can be sent at once and retried. gRPC calls stream their bodies, but
 * there may be thousands of them, so they share unless they announce trailers.
 */
export function sharingOf(request: ServiceRequest): 'always' | 'if-whole' | 'never' {
  if (!hasOrdinaryHead(request)) return 'never'
  const { framing, fields } = request
  if (framing.kind === 'none') return 'always'
  if (framing.kind === 'length' && framing.bytes > ORDINARY_BODY_BYTES_MAX) return 'never'
  if (fieldValue(fields, 'trailer') !== undefined) return 'never'
  if (isGrpc(fields)) return 'always'
  return framing.kind === 'length' ? 'if-whole' : 'never'
}

function hasOrdinaryHead({ head, target, fields }: ServiceRequest): boolean {
  const { bytesMax, fieldBytesMax, fieldsMax } = ORDINARY_HEAD
  let bytes = head.method.length + target.length
  if (bytes > fieldBytesMax || fields.length > 2 * fieldsMax) return false
  for (let i = 0; i < fields.length; i += 2) {
    const fieldBytes = (fields[i] as string).length + (fields[i + 1] as string).length
    if (fieldBytes > fieldBytesMax) return false
    bytes += fieldBytes + FIELD_OVERHEAD_BYTES
  }
  return bytes <= bytesMax
}

/** Returns how much flow-control window the body needs up front. */
function creditBytes({ framing }: ServiceRequest): number {
  if (framing.kind === 'none') return 0
  return Math.min(framing.kind === 'length' ? framing.bytes : Infinity, ORDINARY_BODY_BYTES_MAX)
}
