import { createServer } from 'node:net'
import type { Server, Socket } from 'node:net'
import { abortSocket } from '#io/net/socket/abort-socket.ts'
import { listen } from '#io/net/socket/listen.ts'
import { SocketSplice } from '#io/net/socket/socket-splice.ts'
import { describeError, errorCode } from '#std/errors.ts'
import { formatHostPort } from '#std/host-port.ts'
import type { HostPort } from '#std/host-port.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import type { ClientLogger } from './connect/connect-options.ts'
import type { DialStreamOptions } from './dial-stream.ts'
import { PikoError } from './connect/piko-error.ts'
import { redactUrl } from './connect/piko-url.ts'
import { WaitingDialer } from './waiting-dialer.ts'

/** Idle time before TCP keep-alive probes start. */
const KEEP_ALIVE_MS = 15_000

/** A proxy client's requested target, with callbacks that send the reply. */
export interface ProxyRequest {
  readonly target: HostPort
  /** The target's host as the client wrote it. */
  readonly rawHost: string
  onOpened(): void
  /** Sends an error reply and closes the connection. */
  onRejected(error: unknown): void
}

/** The memory of a local socket and its TLS connection to a node, in tunnel streams. */
const DIAL_COST_STREAMS = 4

/** How to dial for one connection. */
export interface Route {
  readonly plan: DialStreamOptions
  /** Tells the operator how to fix a rejected dial. */
  readonly getHint?: (reason: PikoError) => string | undefined
}

type Destination = Pick<DialStreamOptions, 'url' | 'endpointId' | 'tenantId' | 'target'>

export interface ForwardedPortOptions {
  readonly address: HostPort
  /** Describes the port in logs. */
  readonly destination: Destination
  /** Called for each connection. Throws to refuse the connection. */
  readonly route: (socket: Socket, request: ProxyRequest | undefined) => Route
  /**
   * Reads a client's proxy request. If set, the port acts as a proxy and each client chooses its
   * target. Resolves to undefined if the request is rejected.
   */
  readonly readRequest?: ((socket: Socket) => Promise<ProxyRequest | undefined>) | undefined
  readonly onDialFailed?: (error: unknown) => void
  /** Called with the size of each chunk that is forwarded in either direction. */
  readonly onBytes?: (byteCount: number) => void
  readonly logger: ClientLogger | undefined
}

/**
 * A local port that forwards each connection to an endpoint through Piko. A dial waits for a node
 * that restarts. If it fails, the local connection is reset and the reason is logged.
 */
export class ForwardedPort {
  private readonly options: ForwardedPortOptions
  private readonly server: Server
  private readonly sockets = new Set<Socket>()
  private readonly dialer = new WaitingDialer((error) =>
    this.options.logger?.warn('waiting for the node', {
      ...toLogFields(this.options.destination),
      reason: describeError(error),
    }),
  )

  constructor(options: ForwardedPortOptions) {
    this.options = options
    this.server = createServer(
      // Do not read until the connection through Piko is open.
      { allowHalfOpen: true, noDelay: true, pauseOnConnect: true },
      (socket) => void this.handleConnection(socket),
    )
  }

  /** Opens the port and returns its address. Rejects with a ListenError. */
  async listen(): Promise<HostPort> {
    const { address, destination, logger } = this.options
    const boundAddress = await listen(this.server, address, 'forward')
    logger?.info('forwarding', {
      addr: formatHostPort(boundAddress),
      ...toLogFields(destination),
      url: redactUrl(destination.url),
    })
    return boundAddress
  }

  /** Closes the port and aborts its connections. */
  async close(): Promise<void> {
    if (!this.server.listening) return
    const closed = new Promise<void>((resolve) => this.server.close(() => resolve()))
    for (const socket of this.sockets) abortSocket(socket)
    await closed
  }

  private async handleConnection(socket: Socket): Promise<void> {
    const closeController = new AbortController()
    this.sockets.add(socket)
    CLIENT_BUDGET.adjustStreamCount(DIAL_COST_STREAMS)
    CLIENT_BUDGET.memory.sockets?.limitBoth(socket)
    socket.setKeepAlive(true, KEEP_ALIVE_MS)
    socket.on('error', () => socket.destroy())
    socket.once('close', () => {
      this.sockets.delete(socket)
      CLIENT_BUDGET.adjustStreamCount(-DIAL_COST_STREAMS)
      closeController.abort()
    })
    const clientAddress = formatHostPort({
      host: socket.remoteAddress ?? '',
      port: socket.remotePort ?? 0,
    })
    const { destination, readRequest, logger } = this.options
    const request = await readRequest?.(socket)
    if (readRequest !== undefined && request === undefined) return
    const target = request?.target ?? destination.target
    let logFields = { ...toLogFields({ ...destination, target }), client: clientAddress }
    let route: Route | undefined
    try {
      // The slow connections of one port must not keep those of the others out.
      const client = `port ${socket.localPort}`
      if (!CLIENT_BUDGET.admitTransfer(client)) throw new Error('this process is low on memory')
      route = this.options.route(socket, request)
      logFields = { ...toLogFields(route.plan), client: clientAddress }
      const stream = await this.dialer.dial({ ...route.plan, logger }, closeController.signal)
      if ('client' in stream) stream.client = client
      request?.onOpened()
      const splice = new SocketSplice(stream, socket, () =>
        logger?.debug('connection closed', logFields),
      )
      splice.onBytes = this.options.onBytes
      // A proxy client may have half-closed right after sending its request.
      if (socket.readableEnded) stream.end()
      socket.resume()
      logger?.debug('connection opened', logFields)
    } catch (error) {
      if (closeController.signal.aborted) return
      this.logFailure(logFields, error, route)
      this.options.onDialFailed?.(error)
      if (request === undefined) abortSocket(socket)
      else request.onRejected(error)
    }
  }

  private logFailure(
    logFields: Readonly<Record<string, string>>,
    error: unknown,
    route: Route | undefined,
  ): void {
    const advice = error instanceof PikoError ? route?.getHint?.(error) : undefined
    this.options.logger?.warn('failed to dial endpoint', {
      ...logFields,
      reason: describeError(error),
      code: errorCode(error),
      ...(advice !== undefined && { advice }),
    })
  }
}

function toLogFields({ endpointId, tenantId = '', target }: Destination): Record<string, string> {
  return {
    'endpoint-id': endpointId,
    ...(tenantId !== '' && { 'tenant-id': tenantId }),
    ...(target !== undefined && { target: formatHostPort(target) }),
  }
}
