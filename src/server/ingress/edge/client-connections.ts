import type { Socket } from 'node:net'
import type { LocalReply, ReplyNegotiator } from '#io/net/http/local-reply.ts'
import { PacedQueue, scheduleThrottled } from '#io/net/limits/paced-queue.ts'
import type { Tickable } from '#io/net/loop/coarse-timer.ts'
import { InFlightSet } from '#io/net/loop/in-flight-set.ts'
import type { BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import { LoopQuota } from '#io/net/loop/loop-quota.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import type { ClientRequest } from '#io/net/edge/client-request.ts'
import type { Http1Connection, Http1Handler } from '#io/net/edge/http1-connection.ts'
import { Http1Connections } from '#io/net/edge/http1-connections.ts'
import type { Http2ConnectionHandler, Http2ConnectionOptions } from './http2/http2-connection.ts'
import { Http2Connections } from './http2/http2-connections.ts'
import type { Http2Limits, UploadMemoryLimits } from './http2/http2-limits.ts'

const EXEMPT_HTTP2_QUOTAS = 8

/** The settings in `proxy.http` and `proxy.http2` that limit connections. */
export interface ConnectionSettings {
  readonly http: {
    readonly maxHeaderBytes: number
    readonly maxHeaders: number
    readonly readHeaderTimeoutMs: number
    readonly idleTimeoutMs: number
    readonly writeTimeoutMs: number
  }
  readonly http2: {
    readonly maxConcurrentStreams: number
    readonly maxResets: number
    readonly websocket: boolean
  }
}

export interface ClientConnectionsHandler
  extends Pick<Http1Handler, 'upgrade' | 'onMalformed' | 'onHeadFlood'>, Http2ConnectionHandler {
  /** Called for each HTTP/1.1 or HTTP/2 request. */
  request(request: ClientRequest): void
  /** Returns the reply for a request head that timed out. */
  onHeadTimeout(socket: Socket): LocalReply
}

export interface ClientConnectionsOptions {
  readonly settings: ConnectionSettings
  readonly uploadMemory: UploadMemoryLimits
  readonly flusher: BatchFlusher
  readonly clients: Http2ConnectionOptions['clients']
  readonly isDraining: () => boolean
  readonly handler: ClientConnectionsHandler
  readonly negotiateReply: ReplyNegotiator
}

/** The proxy port's open HTTP/1.1 and HTTP/2 connections. */
export class ClientConnections implements Tickable {
  readonly http1: Http1Connections
  readonly http2: Http2Connections
  private settings: ConnectionSettings
  private readonly uploadMemory: UploadMemoryLimits

  constructor({
    settings,
    uploadMemory,
    flusher,
    clients,
    isDraining,
    handler,
    negotiateReply,
  }: ClientConnectionsOptions) {
    this.uploadMemory = uploadMemory
    this.settings = settings
    // Spread the handling of header timeouts over several event-loop iterations. Thousands of
    // connections can time out at once, and their clients reconnect immediately.
    const timedOutHeads = new PacedQueue((connection: Http1Connection) => {
      if (connection.isReadingHead)
        connection.replyAndClose(handler.onHeadTimeout(connection.socket))
    }, scheduleThrottled)
    this.http1 = new Http1Connections({
      headBytesMax: settings.http.maxHeaderBytes,
      headTimeoutMs: () => this.settings.http.readHeaderTimeoutMs,
      idleTimeoutMs: () => this.settings.http.idleTimeoutMs,
      isDraining,
      flusher,
      getQuota: clients.getQuota,
      pendingHeads: new InFlightSet(),
      negotiateReply,
      handler: {
        request: (request) => handler.request(request),
        upgrade: (request) => handler.upgrade(request),
        onMalformed: (request) => handler.onMalformed(request),
        onHeadTimeout: (connection) => timedOutHeads.enqueue(connection),
        onHeadFlood: (socket) => handler.onHeadFlood(socket),
        onGarbage: (byteCount) => handler.onGarbage(byteCount),
      },
    })
    this.http2 = new Http2Connections(toHttp2Limits(settings, uploadMemory), {
      flusher,
      clients: { ...clients, getQuota: shareExemptQuotas(clients) },
      handler,
      negotiateReply,
    })
  }

  configure(settings: ConnectionSettings): void {
    this.settings = settings
    this.http2.configure(toHttp2Limits(settings, this.uploadMemory))
  }

  /** The number of in-flight requests and upgraded connections. */
  get requestCount(): number {
    return this.http1.requestCount + this.http2.requestCount
  }

  /** Closes each connection once its in-flight requests have completed. */
  drain(closeUnusedConnections: () => void): void {
    this.http2.drain()
    this.http1.drain(closeUnusedConnections)
  }

  destroy(): void {
    this.http1.destroy()
    this.http2.destroy()
  }

  tick(nowMs: number): void {
    this.http1.tick(nowMs)
    this.http2.tick(nowMs)
  }
}

/**
 * HTTP/2 connections keep sending while their requests wait. With a quota each, those of exempt
 * addresses could fill every iteration with reading requests, and leave no time to serve them.
 */
function shareExemptQuotas(
  clients: Http2ConnectionOptions['clients'],
): (socket: Socket) => LoopQuota {
  const quotas: LoopQuota[] = []
  let count = 0
  return (socket) =>
    clients.isExempt(peerAddress(socket))
      ? (quotas[count++ % EXEMPT_HTTP2_QUOTAS] ??= new LoopQuota())
      : clients.getQuota(socket)
}

function toHttp2Limits(
  { http, http2 }: ConnectionSettings,
  uploadMemory: UploadMemoryLimits,
): Http2Limits {
  return {
    ...uploadMemory,
    maxConcurrentStreams: http2.maxConcurrentStreams,
    maxResets: http2.maxResets,
    headBytesMax: http.maxHeaderBytes,
    headersMax: http.maxHeaders,
    headTimeoutMs: http.readHeaderTimeoutMs,
    idleTimeoutMs: http.idleTimeoutMs,
    writeTimeoutMs: http.writeTimeoutMs,
    allowsWebSockets: http2.websocket,
  }
}
