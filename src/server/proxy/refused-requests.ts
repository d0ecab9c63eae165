import type { Socket } from 'node:net'
import type { Logger } from '../../log/logger.ts'
import type { Counter } from '../../metrics/counter.ts'
import type { Family } from '../../metrics/family.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import type { HttpViolationCode } from '../../http1/head/violation.ts'
import type { Cause } from '../../http2/cause.ts'
import type { ReceivedHead } from '../../net/edge/client-request.ts'
import { receivedHead } from '../../net/edge/http1-request.ts'
import { ERROR_REPLIES, type LocalReply } from '../../net/http/local-reply.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import type { TrustedProxies } from '../access/client-address.ts'
import { withoutLinks } from '../access/links.ts'
import type { ExceededLimits, Limit } from '../limits/exceeded-limits.ts'
import type { PortGuard } from '../limits/port-guard.ts'
import { refusedRequest } from '../edge/edge-request.ts'
import type { MalformedRequest } from '../../net/edge/http1-connection.ts'
import { violationResponse } from '../../net/edge/violation-response.ts'
import type { RequestTelemetry } from './request-telemetry.ts'

/** Each reason is logged at most this often. */
const LOG_INTERVAL_MS = 10_000

/** The limits that violations of requests exceed. */
const LIMITS: Partial<Record<HttpViolationCode, Limit>> = {
  'head-too-large': 'proxy.http.max_header_bytes',
  'too-many-fields': 'proxy.http.max_headers',
  'chunk-line-too-long': 'proxy.http.max_header_bytes',
  'trailers-too-large': 'proxy.http.max_header_bytes',
}

/** The status and the reason of a refusal. */
export type Refusal = Pick<LocalReply, 'status' | 'error'>

export interface RefusedRequestsOptions {
  readonly proxies: TrustedProxies
  readonly telemetry: RequestTelemetry
  readonly exceeded: ExceededLimits
  readonly guard: PortGuard
  readonly metrics: Metrics
  readonly logger: Logger
}

/**
 * Counts the requests that were refused before they were routed, by reason, and logs each reason
 * now and then with the client's address. The reasons are texts of this program, so they are few.
 */
export class RefusedRequests {
  private readonly options: RefusedRequestsOptions
  private readonly counters: Family<Counter>
  private readonly loggedMs = new Map<string, number>()

  constructor(options: RefusedRequestsOptions) {
    this.options = options
    this.counters = options.metrics.counterFamily(
      'piko_proxy_refused_requests_total',
      'Requests that were refused before they were routed, by reason.',
      ['reason'],
    )
  }

  /** Counts a request whose head could be read, and which is refused. */
  request(head: ReceivedHead, socket: Socket, { status, error }: Refusal): void {
    const { telemetry, exceeded, proxies } = this.options
    const address = proxies.clientOf(socket, head.fields).namedAddress
    if (status === 431) exceeded.note('proxy.http.max_headers', address)
    this.count(error, address, status !== 431)
    telemetry.finished(telemetry.started(), {
      request: withoutLinks(refusedRequest(head)),
      routeKey: undefined,
      clientAddress: address,
      status,
      responseFields: [],
      requestBytes: 0,
      responseBytes: 0,
      attempts: 0,
      reason: error,
      cause: 'refused',
    })
  }

  /**
   * The response to a request that is not HTTP, or too large; undefined when the client has sent
   * too many of them.
   */
  malformed({ socket, violation, head }: MalformedRequest): LocalReply | undefined {
    const { exceeded, guard } = this.options
    const { code } = violation
    const reply = violationResponse(code)
    if (head !== undefined) {
      this.request(receivedHead(head), socket, reply)
    } else {
      const limit = LIMITS[code]
      const address = peerAddress(socket)
      if (limit !== undefined) exceeded.note(limit, address)
      this.count(reply.error, address, limit === undefined)
    }
    return guard.sentMalformed(socket) ? undefined : reply
  }

  /** The response to a head that did not arrive in time. */
  late(socket: Socket): LocalReply {
    const address = peerAddress(socket)
    this.options.exceeded.note('proxy.http.read_header_timeout', address)
    this.count(ERROR_REPLIES.requestTimeout.error, address, false)
    return ERROR_REPLIES.requestTimeout
  }

  /** Counts an HTTP/2 request or connection that the core refused. None of them leads to a ban. */
  http2(socket: Socket, { kind, detail }: Pick<Cause, 'kind' | 'detail'>): void {
    const address = peerAddress(socket)
    if (kind === 'head-too-large') {
      this.options.exceeded.note('proxy.http.max_header_bytes', address)
      this.count(violationResponse(kind).error, address, false)
    } else {
      // The detail of a broken frame may have numbers in it.
      this.count(kind === 'malformed' ? detail : 'malformed http/2 frames', address, true)
    }
  }

  /** An exceeded limit is logged by ExceededLimits, and not a second time here. */
  private count(reason: string, address: string, isLogged: boolean): void {
    const counter = this.counters.with(reason)
    counter.inc()
    const nowMs = performance.now()
    if (!isLogged || nowMs - (this.loggedMs.get(reason) ?? -Infinity) < LOG_INTERVAL_MS) return
    this.loggedMs.set(reason, nowMs)
    const { logger } = this.options
    logger.warn('request refused', { reason, 'client-ip': address, total: counter.value })
  }
}
