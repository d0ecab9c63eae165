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
  /** Set if requests that do not need HTTP/2 prefer HTTP/1.1. */
  readonly offer?: Pick<Http1Offer, 'isOffered' | 'ask'> | undefined
  /** For a TLS service: requests that need a new connection of their own wait here. */
  readonly handshakes?: Pick<HandshakeQueue, 'add'> | undefined
}

/** What a request needs of a connection. */
export interface Demand {
  readonly request: ServiceRequest
  readonly needsHttp2: boolean
  /** Whether it cannot hurt other requests of its connection. */
  readonly isOrdinary: boolean
  /** False once the request has ended. */
  readonly isWanted: () => boolean
}

/** A service closes idle connections, and a long body cannot be sent again. */
const OWN_IDLE_TIMEOUT_MS = 2_000

/**
 * The longest body of an ordinary request: half of the smallest window of a connection. Servers
 * return credit when half is used at the latest, so a sound connection has room for it.
 */
const ORDINARY_BODY_BYTES_MAX = 32 * 1024

/**
 * The largest ordinary head, counted as in RFC 9113 §6.5.2. With their defaults, nginx ends the
 * connection for a field of more than 8 KiB, and haproxy for a head of 20 kB or of 250 fields.
 */
const ORDINARY_HEAD = { bytesMax: 8 * 1024, fieldBytesMax: 4 * 1024, fieldsMax: 64 } as const
const FIELD_OVERHEAD_BYTES = 32

/** How long a service that wants HTTP/1.1 is not offered HTTP/2 again. */
const HTTP1_MEMORY_MS = 10 * 60_000

/**
 * The HTTP/2 connections to a service, arranged so that one client cannot hurt the others. A server
 * ends a whole connection for a head that is too large, or for trailers, and a body that it does
 * not read uses up the window of the connection. Such requests stay away from the ordinary ones:
 *
 *     needs no HTTP/2, and the service offers HTTP/1.1 ──▶ the pool of HTTP/1.1 connections
 *     ordinary ──▶ shared: many requests on a connection
 *     unusual ───▶ own: one request at a time ── share used ──▶ overflow: many unusual requests
 */
export class Http2Pools {
  private readonly offer: Http2PoolsOptions['offer']
  private readonly handshakes: Http2PoolsOptions['handshakes']
  private readonly shared: Http2Pool
  private readonly own: Http2Pool
  private readonly ownUses = new OwnConnections()
  private readonly overflow: Http2Pool
  /** Requests that wait for their turn to dial. They count towards OWN_CONNECTIONS_MAX. */
  private queuedCount = 0
  /** The service has chosen HTTP/1.1 in a handshake that named both versions. */
  private lacksHttp2UntilMs = 0
  /** The service has refused a request with HTTP_1_1_REQUIRED. */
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

  /** Whether it is known already that the request goes over HTTP/1.1. */
  prefersHttp1({ fields }: ServiceRequest, isHttp2Needed: boolean): boolean {
    if (!isHttp2Needed && this.offer?.isOffered === true) return true
    const nowMs = performance.now()
    // Any client may find a path that requires HTTP/1.1. The calls of the others must go on.
    return nowMs < this.lacksHttp2UntilMs || (nowMs < this.requiresHttp1UntilMs && !isGrpc(fields))
  }

  /** `obtained` may be called before this returns. */
  obtain(demand: Demand, obtained: Http2Obtained): void {
    if (demand.needsHttp2 || this.offer === undefined) return this.obtainHttp2(demand, obtained)
    this.offer.ask((answer) => {
      if (answer === false) this.obtainHttp2(demand, obtained)
      else obtained(answer === true ? 'http/1.1' : answer)
    })
  }

  /** Closes all connections at once. Requests that wait for one are forgotten. */
  close(): void {
    for (const pool of [this.shared, this.own, this.overflow]) pool.close()
  }

  /** Whether the request would get a connection of its own now. */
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
 * Whether HTTP/1.1 may not do: gRPC, a client that wants trailers, or an HTTP/2 client that streams
 * its body and may wait for the response meanwhile. `isVersionTold`: the node marks the requests of
 * HTTP/2 clients, so that others are known to be of HTTP/1.1.
 */
export function needsHttp2(request: ServiceRequest, isVersionTold: boolean): boolean {
  const { fields, framing, takesTrailers } = request
  if (framing.kind === 'chunked' && (takesTrailers || !isVersionTold)) return true
  return fieldValue(fields, 'te') !== undefined || isGrpc(fields)
}

/**
 * Whether a request can share a connection. A short body must have arrived whole and without
 * trailers, so that it leaves at once and can be sent again. Calls of gRPC stream theirs, and have
 * to share all the same unless they announce trailers: there may be thousands.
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

/** The part of a body that must be able to leave at once. */
function creditBytes({ framing }: ServiceRequest): number {
  if (framing.kind === 'none') return 0
  return Math.min(framing.kind === 'length' ? framing.bytes : Infinity, ORDINARY_BODY_BYTES_MAX)
}
