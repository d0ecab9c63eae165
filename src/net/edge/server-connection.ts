import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import {
  sendErrorResponse,
  writeErrorResponse,
  type ErrorResponse,
} from '../http/error-response.ts'
import { closeGently, closeGentlyBehindResponse } from '../socket/close-gently.ts'
import type { InFlight } from './client-request.ts'

/** A request that arrived during the response to another one. */
interface Pipelined {
  /** Undefined for bytes that node:http does not parse as a request. */
  readonly request: IncomingMessage | undefined
  readonly response: ServerResponse | undefined
  readonly serve: () => void
}

/** With this number of waiting requests, the socket is paused. */
const PIPELINED_MAX = 100

/** How long a client that ended its direction is silent before the operating system probes it. */
const PROBE_MS = 15_000

/** The maximum number of dropped bytes. A client that sends more does not read its response. */
const DROPPED_BYTES_MAX = 128 * 1024

/**
 * A client's connection, with one request at a time:
 *
 *     open ──last()──▶ closing ──▶ closed
 *
 * `open`: a request is processed after the responses to all earlier ones. Until then it waits,
 * because node:http parses all requests of one read at once. `closing` begins with a refused
 * request, or with a response that closes the connection. No request after it is processed, whether
 * it waits already or arrives later (RFC 9112 §9.3.2, §9.6).
 */
export class ServerConnection {
  readonly socket: Socket
  private state: 'open' | 'closing' | 'closed' = 'open'
  private inFlight: InFlight | undefined
  /** The last processed request. Its body may still arrive after its response. */
  private request: IncomingMessage | undefined
  private readonly pipelined: Pipelined[] = []
  private isDropping = false
  private droppedBytes = 0

  constructor(socket: Socket) {
    this.socket = socket
    // node:http removes its listener when a client asks for another protocol.
    socket.on('error', () => {})
    socket.once('close', () => this.closed())
    socket.once('end', () => this.ended())
  }

  private get isBusy(): boolean {
    return this.inFlight !== undefined
  }

  /** Whether requests that arrive now will be processed. */
  get isOpen(): boolean {
    return this.state === 'open'
  }

  /** Whether a request can be processed now. */
  get isFree(): boolean {
    return this.inFlight === undefined && this.state === 'open' && this.pipelined.length === 0
  }

  /** Queues a request until the connection is free, or drops it if the connection is closing. */
  wait(request: IncomingMessage | undefined, serve: () => void, response?: ServerResponse): void {
    if (this.state !== 'open') return this.dropRest()
    this.pipelined.push({ request, response, serve })
    if (this.pipelined.length >= PIPELINED_MAX) this.socket.pause()
  }

  /** `inFlight` responds to the request from now on. `done` follows once. */
  begin(request: IncomingMessage, inFlight: InFlight): void {
    this.request = request
    this.inFlight = inFlight
  }

  /** The response to the current request is complete. */
  done(): void {
    this.inFlight = undefined
    // Releases the memory of the request on an idle connection.
    if (this.request?.complete === true) this.request = undefined
    // node:http closes the socket after a response with `close`; the client may also have reset it.
    if (!this.socket.writable) this.last()
    else if (this.state === 'closing') closeGently(this.socket)
    else if (this.state === 'open') this.serveNext()
  }

  /** No request after the current one will be processed. */
  last(): void {
    if (this.state === 'open') this.state = 'closing'
    this.pipelined.length = 0
  }

  /** The client ended its direction and waits for no further response. */
  leave(): void {
    this.last()
    closeGently(this.socket)
  }

  /** Refuses the current request, and closes. */
  refuse(response: ServerResponse, answer: ErrorResponse): void {
    this.last()
    this.dropRest()
    response.shouldKeepAlive = false
    closeGentlyBehindResponse(this.socket)
    sendErrorResponse(response, answer)
  }

  /** The same without a response object of node:http. */
  refuseBare(answer: ErrorResponse): void {
    this.last()
    this.dropRest()
    writeErrorResponse(this.socket, answer)
  }

  /**
   * Responds to malformed bytes: in place of the response to their request, or after the responses
   * to earlier requests.
   */
  malformed(answer: ErrorResponse): void {
    const waiting = this.pipelined.at(-1)
    if (waiting === undefined && this.request?.complete === false) return this.breakOff(answer)
    if (this.isFree) return this.refuseBare(answer)
    if (waiting?.request?.complete === false) this.pipelined.pop()
    this.wait(undefined, () => this.refuseBare(answer))
  }

  /**
   * Reads and drops all further bytes. `tooMuch` is called if there are many and no response is in
   * progress.
   */
  dropRest(tooMuch: () => void = () => {}): void {
    if (this.isDropping) return
    this.isDropping = true
    this.socket.removeAllListeners('data').on('data', (chunk: Buffer) => {
      this.droppedBytes += chunk.length
      if (this.droppedBytes <= DROPPED_BYTES_MAX || this.socket.destroyed) return
      if (this.isBusy) this.socket.pause()
      else tooMuch()
    })
  }

  private breakOff(answer: ErrorResponse): void {
    this.last()
    if (this.inFlight !== undefined) this.inFlight.refuse(answer)
    // The response is complete, and only the body was still arriving.
    else closeGently(this.socket)
  }

  private serveNext(): void {
    while (this.state === 'open' && this.inFlight === undefined) {
      const next = this.pipelined.shift()
      if (next === undefined) return
      if (this.pipelined.length === PIPELINED_MAX - 1) this.socket.resume()
      next.serve()
    }
  }

  /**
   * The client ended its direction. Its requests are served, and node:http closes after the last
   * response. Nothing more is read, so a probe has to detect whether the client still exists.
   */
  private ended(): void {
    const response = responseOn(this.socket)
    if (response === undefined) return
    this.socket.setKeepAlive(true, PROBE_MS)
    const last = this.pipelined.at(-1)
    if (last === undefined) response.shouldKeepAlive = false
    else if (last.request === undefined) keepOpen(this.pipelined.at(-2)?.response ?? response)
  }

  private closed(): void {
    this.state = 'closed'
    this.pipelined.length = 0
    this.inFlight?.clientDone()
  }
}

/**
 * The response in progress on a socket. There is no public name for this property, but an example
 * in Node's documentation reads it.
 */
export function responseOn(socket: Socket): ServerResponse | undefined {
  const { _httpMessage: message } = socket as Socket & { _httpMessage?: ServerResponse | null }
  return message ?? undefined
}

/**
 * Keeps the connection open for a refusal that follows the last response that node:http knows. It
 * still closes after a response with `close`.
 */
function keepOpen(response: ServerResponse & { _last?: boolean }): void {
  if (response.shouldKeepAlive) response._last = false
}

/** The open connections of a port. */
export class ServerConnections {
  private readonly connections = new Map<Socket, ServerConnection>()

  /** Adds a connection. A known one is passed to node:http a second time. */
  add(socket: Socket): ServerConnection {
    const known = this.connections.get(socket)
    if (known !== undefined) return known
    const connection = new ServerConnection(socket)
    this.connections.set(socket, connection)
    socket.once('close', () => this.connections.delete(socket))
    return connection
  }

  of(socket: Socket): ServerConnection {
    return this.connections.get(socket) ?? this.add(socket)
  }

  /** Destroys all connections. */
  destroy(): void {
    for (const socket of this.connections.keys()) socket.destroy()
  }
}
