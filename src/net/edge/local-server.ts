import type { Server, Socket } from 'node:net'
import { DecidingFields, originForm } from '../../http/request-rules.ts'
import type { HostPort } from '../../std/host-port.ts'
import { badRequest, ERROR_REPLIES } from '../http/local-reply.ts'
import type { LocalReply, ReplyFields } from '../http/local-reply.ts'
import { PerTurnQueue, throttled } from '../limits/per-turn-queue.ts'
import { InFlightSet } from '../loop/in-flight-set.ts'
import { TurnFlush } from '../loop/turn-flush.ts'
import { TurnShare } from '../loop/turn-share.ts'
import { adoptConnection, boundPort, listen } from '../socket/listen.ts'
import type { Http1Connection } from './http1-connection.ts'
import { Http1Connections } from './http1-connections.ts'
import type { Http1Request } from './http1-request.ts'
import { LocalRequest, type Reply } from './local-request.ts'
import { createSocketServer, type PortSecurity } from './socket-server.ts'
import { violationResponse } from './violation-response.ts'

const HEAD_BYTES_MAX = 16 * 1024
/** How long a connection may wait for its next request. */
const IDLE_MS = 5_000
const TICK_MS = 1_000

export interface LocalServerOptions {
  /** Names the port in errors: `admin`. */
  readonly name: string
  /** How long a TLS handshake, a head and a body may each take. */
  readonly timeoutMs: number
  /** The port speaks TLS. */
  readonly security?: PortSecurity | undefined
  readonly guard?: ConnectionGuard
  readonly handler: LocalHandler
}

/** Applies the limits of a port to its connections. */
export interface ConnectionGuard {
  attach(server: Server, silenceMs: () => number): void
  readonly shareOf: (socket: Socket) => TurnShare
  close(): void
}

export interface LocalHandler {
  /** The response; undefined if the handler refuses the request or takes its socket instead. */
  respond(request: LocalRequest): Reply | undefined | Promise<Reply | undefined>
  /** Further fields for the server's own refusals. */
  refusalFields?(): ReplyFields
  /** A client sent bytes that are not HTTP. True closes its connection without a response. */
  malformed?(socket: Socket): boolean
  /** A head did not arrive in time. */
  late?(socket: Socket): void
  /** A client continues to send a head that is too large. */
  endless?(socket: Socket): void
}

/**
 * A port whose requests Piko responds to itself: upstream, admin and metrics. It reads them as the
 * proxy port does, and refuses the same ones.
 *
 *     Http1Connection ──▶ well-formed? ──▶ handler ──▶ reply: whole, or streamed
 *                              └─▶ refusal    └──────▶ handOver: another protocol
 */
export class LocalServer {
  private readonly options: LocalServerOptions
  private readonly connections: Http1Connections
  private readonly server: Server
  private timer: NodeJS.Timeout | undefined

  constructor(options: LocalServerOptions) {
    const { timeoutMs, security, guard, handler } = options
    this.options = options
    // Thousands of heads may be late at the same moment, and their clients connect again at once.
    const late = new PerTurnQueue((connection: Http1Connection) => {
      if (!connection.isReadingHead) return
      handler.late?.(connection.socket)
      connection.replyAndClose(this.refusal(ERROR_REPLIES.requestTimeout))
    }, throttled)
    this.connections = new Http1Connections({
      headBytesMax: HEAD_BYTES_MAX,
      headMs: () => timeoutMs,
      idleMs: () => IDLE_MS,
      isLeaving: () => false,
      turn: new TurnFlush(),
      shareOf: (socket) => guard?.shareOf(socket) ?? new TurnShare(),
      heads: new InFlightSet(),
      handler: {
        request: (request) => this.take(request),
        upgrade: (request) => this.take(request),
        malformed: ({ socket, violation }) =>
          handler.malformed?.(socket) === true
            ? undefined
            : this.refusal(violationResponse(violation.code)),
        late: (connection) => late.enqueue(connection),
        endless: (socket) => handler.endless?.(socket),
      },
    })
    const http1 = (socket: Socket): void => this.accept(socket)
    this.server = createSocketServer({ security, handshakeMs: timeoutMs, http1, http2: undefined })
    guard?.attach(this.server, () => timeoutMs)
  }

  /** Rejects with a ListenError. */
  async listen(address: HostPort): Promise<HostPort> {
    return listen(this.server, address, this.options.name)
  }

  get port(): number {
    return boundPort(this.server)
  }

  /** Takes a connection that another process has accepted, in place of `listen`. */
  adopt(socket: Socket): void {
    adoptConnection(this.server, socket)
  }

  /** Takes over a connection of another port, with the request that was read there. */
  takeOver(connection: Http1Connection, request: Http1Request): void {
    this.connections.add(connection)
    this.take(request)
  }

  /** Gives up the socket of a request for good. Returns the bytes after the request. */
  handOver({ socket }: LocalRequest): Buffer {
    return this.connections.handOver(socket)
  }

  /** Closes all connections at once. Resolves when those that were handed over have closed too. */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.server.close(resolve))
    clearInterval(this.timer)
    this.connections.destroy()
    this.options.guard?.close()
    await closed
  }

  private accept(socket: Socket): void {
    this.timer ??= setInterval(() => this.connections.tick(performance.now()), TICK_MS).unref()
    this.connections.accept(socket)
  }

  private take(request: Http1Request): void {
    const url = targetOf(request)
    if (typeof url !== 'string') return request.replyAndClose(this.refusal(url))
    const local = new LocalRequest(request, url, this.options.timeoutMs)
    // After this read, which may show that the body is malformed.
    queueMicrotask(() => void this.serve(local))
  }

  private async serve(request: LocalRequest): Promise<void> {
    if (request.signal.aborted) return
    const reply = await this.options.handler.respond(request)
    if (reply !== undefined) request.reply(reply)
  }

  private refusal(reply: LocalReply): LocalReply {
    return { ...reply, fields: this.options.handler.refusalFields?.() ?? {} }
  }
}

/** The target in origin-form, or the response to a request that no port takes. */
function targetOf({ head, expectation }: Http1Request): string | LocalReply {
  const { protocol, method, target, fields } = head
  if (method === 'CONNECT') return badRequest('CONNECT is not supported')
  const deciding = new DecidingFields()
  for (let i = 0; i < fields.length; i += 2) {
    deciding.note(fields[i] as string, fields[i + 1] as string)
  }
  const error = deciding.error(protocol === 'HTTP/1.0' ? 0 : 1)
  if (error !== undefined) return badRequest(error)
  if (expectation === 'unknown') return ERROR_REPLIES.unknownExpectation
  return originForm(method, target, deciding.host)?.target ?? badRequest('invalid target')
}
