import {
  createServer as createHttpServer,
  type IncomingMessage,
  type Server,
  type ServerOptions,
  type ServerResponse,
} from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { Socket } from 'node:net'
import { badRequest, type ErrorResponse } from '../http/error-response.ts'
import type { Expectation } from './client-request.ts'
import { responseOn, type ServerConnection, type ServerConnections } from './server-connection.ts'
import { parserErrorKind } from './parser-error.ts'
import { throttled, PerTurnQueue } from '../limits/per-turn-queue.ts'
import { type PortSecurity, secure } from './socket-server.ts'

/** Limits that node:http applies to the requests of a port. */
export interface RequestLimits {
  /** How long a head may take, and a TLS handshake. */
  readonly headMs: number
  /** How long a whole request may take. 0 is no limit, which long uploads need. */
  readonly requestMs: number
  /** The maximum number of fields. node:http drops further ones silently. */
  readonly fieldsMax: number
  /** The default is that of node:http. */
  readonly headBytesMax?: number
  /** How long a connection without a request stays open. The default is that of node:http. */
  readonly idleMs?: number
  /**
   * How often node:http checks for expired connections. Public ports use CONNECTION_CHECK_MS, so
   * that few expire at once.
   */
  readonly checkMs?: number
}

export interface PortServerOptions {
  readonly limits: RequestLimits
  /** Undefined for a port without TLS. */
  readonly security: PortSecurity | undefined
  readonly connections: ServerConnections
  readonly handler: RequestHandler
}

/**
 * Creates the HTTP server of a port, with or without TLS. The handler gets the requests of each
 * connection one at a time, and none after the last (ServerConnection). A client that ended its
 * direction after complete requests gets their responses; then the connection closes.
 */
export function createPortServer(options: PortServerOptions): Server {
  const { limits, security } = options
  const settings = {
    headersTimeout: limits.headMs,
    requestTimeout: limits.requestMs,
    // Each port checks Host by its own rules. HTTP/1.0 may omit it.
    requireHostHeader: false,
    ...(limits.headBytesMax !== undefined && { maxHeaderSize: limits.headBytesMax }),
    ...(limits.idleMs !== undefined && { keepAliveTimeout: limits.idleMs }),
    ...(limits.checkMs !== undefined && { connectionsCheckingInterval: limits.checkMs }),
  }
  const server = security ? createTlsPort(settings, security) : createHttpServer(settings)
  // node:http reads this undocumented property when a client ends its direction.
  Object.assign(server, { httpAllowHalfOpen: true })
  // One field more than allowed is enough to refuse a head. The rest needs no memory.
  server.maxHeadersCount = limits.fieldsMax + 1
  serveInOrder(server, options)
  return server
}

function createTlsPort(options: ServerOptions, security: PortSecurity): Server {
  // A TLS handshake may take as long as a head.
  const { headersTimeout: handshakeTimeout } = options
  // Half-open connections are allowed after the handshake only: a client that distrusts the
  // certificate closes its side without an alert, and would otherwise count as a timeout.
  const server = createHttpsServer({
    ...options,
    ...security.tls.serverOptions,
    ...(handshakeTimeout !== undefined && { handshakeTimeout }),
    allowHalfOpen: false,
  })
  secure(server, security)
  return server
}

/**
 * The event with which such a server passes a socket to the HTTP parser. Emitting it makes the
 * server read from that socket.
 */
function connectionEvent(security: PortSecurity | undefined): 'connection' | 'secureConnection' {
  return security === undefined ? 'connection' : 'secureConnection'
}

/** The check interval of public ports. */
export const CONNECTION_CHECK_MS = 100

/** Handles the requests of a port's connections, one at a time for each connection. */
export interface RequestHandler {
  /** Starts or refuses a request. */
  readonly request: (
    connection: ServerConnection,
    request: IncomingMessage,
    response: ServerResponse,
    expectation: Expectation,
  ) => void
  /** A request for another protocol. Without this method, it is handled like other requests. */
  readonly upgrade?: (connection: ServerConnection, request: IncomingMessage, early: Buffer) => void
  /** The response to a parser error; undefined to close the connection without one. */
  readonly malformed: (error: Error, socket: Socket) => ErrorResponse | undefined
  /** A head exceeded its limit and continues. Its connection is closed next. */
  readonly endless?: (socket: Socket) => void
}

function serveInOrder(server: Server, { connections, handler, security }: PortServerOptions): void {
  server.on(connectionEvent(security), (socket: Socket) => connections.add(socket))
  const take =
    (expectation: Expectation) =>
    (request: IncomingMessage, response: ServerResponse): void => {
      const connection = connections.of(request.socket)
      const serve = handler.request
      if (connection.isFree) return serve(connection, request, response, expectation)
      connection.wait(request, () => serve(connection, request, response, expectation), response)
    }
  server.on('request', take('none'))
  server.on('checkContinue', take('continue'))
  server.on('checkExpectation', take('unknown'))
  const { upgrade } = handler
  if (upgrade !== undefined) {
    server.on('upgrade', (request, socket, early) => {
      const connection = connections.of(socket as Socket)
      serveDetached(connection, () => upgrade(connection, request, early))
    })
  }
  server.on('connect', (_request, socket) => {
    const connection = connections.of(socket as Socket)
    serveDetached(connection, () => connection.refuseBare(CONNECT_REFUSED))
  })
  onClientError(server, { connections, handler })
}

const CONNECT_REFUSED = badRequest('CONNECT is not supported')

/**
 * Serves a request that node:http detaches together with its socket, after the responses to earlier
 * requests. Until then, further bytes stay in the socket.
 */
function serveDetached(connection: ServerConnection, serve: () => void): void {
  if (connection.isFree) return serve()
  const { socket } = connection
  socket.on('drain', () => responseOn(socket)?.emit('drain'))
  if (!connection.isOpen) return connection.dropRest()
  // With this listener, the socket reads until its buffer is full and keeps the bytes.
  const keep = (): void => {}
  socket.on('readable', keep)
  connection.wait(undefined, () => {
    socket.off('readable', keep)
    // node:http starts its idle timeout after the previous response.
    socket.setTimeout(0)
    // The `end` event has already been emitted.
    if (socket.readableEnded) connection.leave()
    else serve()
  })
}

/**
 * Thousands of connections may expire at once, and their clients reconnect as soon as they are
 * closed. So the handler gets a few per turn.
 */
function onClientError(
  server: Server,
  { connections, handler }: Pick<PortServerOptions, 'connections' | 'handler'>,
): void {
  const refuse = (error: Error, connection: ServerConnection): void => {
    const { socket } = connection
    const answer = handler.malformed(error, socket)
    // The end of a connection within a head is an error, too.
    if (answer === undefined || !socket.readable || socket.destroyed) socket.destroy()
    else connection.malformed(answer)
  }
  const slow = new PerTurnQueue<[Error, ServerConnection]>((late) => refuse(...late), throttled)
  const refused = new WeakSet<Socket>()
  server.on('clientError', (error: Error, stream) => {
    const socket = stream as Socket
    if (refused.has(socket)) return
    refused.add(socket)
    const connection = connections.of(socket)
    const kind = parserErrorKind(error)
    connection.dropRest(() => {
      if (kind === 'head-too-large') handler.endless?.(socket)
      socket.destroy()
    })
    if (kind === 'late') slow.enqueue([error, connection])
    else refuse(error, connection)
  })
}
