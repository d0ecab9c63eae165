import { Socket } from 'node:net'
import { describeServiceFailure, explainSystemError } from './dial-failure.ts'
import { formatSocketAddress, type ServiceDialer, type SocketAddress } from './socket-dialer.ts'
import { SocketSplice, type SplicedStream } from './socket-splice.ts'
import type { TrackedConnection } from './abandoned-connections.ts'
import { sanitizeReason, type ServiceFailure } from '#core/protocol/service-failure.ts'
import { CodedError } from '#std/errors.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import type { StreamHandler } from '#core/yamux/session.ts'

/** The idle time before TCP keep-alive probes are sent to the service. */
const KEEP_ALIVE_MS = 15_000

/** The error for a connection to a service that timed out. */
class ConnectTimeoutError extends CodedError<'connect-timeout'> {
  override readonly name = 'ConnectTimeout'
}

/** The error for a target that the dialer's policy forbids. The message is sent to the client. */
export class ForbiddenDialError extends CodedError<'forbidden'> {
  override readonly name = 'ForbiddenDial'
  /** The limit that denied an otherwise allowed target. It is logged, but not sent to clients. */
  deniedBy: string | undefined
}

export interface TcpConnectionOptions {
  readonly service: SocketAddress
  readonly dialer: ServiceDialer
  /** Whether the clients on the other end of the stream support half-close. */
  readonly supportsHalfClose: boolean
  /** The connect timeout; 0 leaves it to the operating system. */
  readonly timeoutMs: number
  /** Bytes to send to the service before the client's data. */
  readonly preface?: Uint8Array | undefined
  /** Called when the service has accepted the connection. */
  readonly connected?: (socket: Socket) => void
  /**
   * Called if the dialer forbids the target, which does not count as a failure. `onClosed` is
   * called next.
   */
  readonly forbidden?: (error: ForbiddenDialError) => void
  /**
   * Called once, when the connection has closed. `failure` is set if the service was unreachable or
   * sent nothing.
   */
  readonly onClosed: (connection: TcpConnection, failure: ServiceFailure | undefined) => void
}

/**
 * Connects a tunnel stream to a TCP service:
 *
 *     dialling ──▶ spliced ──▶ closed
 *        └──────── declined ─────┘
 *
 * Client data that arrives during the dial is buffered, bounded by the flow-control window.
 */
export class TcpConnection implements StreamHandler, TrackedConnection {
  private readonly stream: SplicedStream
  private readonly options: TcpConnectionOptions
  private readonly cancelDial: () => void
  private readonly timer: NodeJS.Timeout | undefined
  private readonly earlyData: Uint8Array[] = []
  private hasEnded = false
  /** Set if the client ended both directions before the service accepted the connection. */
  private earlyCloseError: YamuxError | undefined
  private isClosed = false
  private socket: Socket | undefined
  private splice: SocketSplice | undefined

  constructor(stream: SplicedStream, options: TcpConnectionOptions) {
    this.stream = stream
    this.options = options
    const { dialer, service, timeoutMs } = options
    stream.attach(this)
    if (timeoutMs > 0) this.timer = setTimeout(() => this.onTimeout(timeoutMs), timeoutMs)
    const socketOptions = {
      allowHalfOpen: true,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEP_ALIVE_MS,
    }
    this.cancelDial = dialer.dial(service, socketOptions, (outcome) => {
      if (outcome instanceof Socket) this.onConnected(outcome)
      else if (outcome instanceof ForbiddenDialError) this.rejectForbidden(outcome)
      else this.failUnreachable(outcome)
    })
  }

  get fromClientBytes(): number {
    return this.socket?.bytesWritten ?? 0
  }

  get toClientBytes(): number {
    return this.socket?.bytesRead ?? 0
  }

  get hasClientEnded(): boolean {
    return this.stream.peerEnded
  }

  get progress(): number {
    return this.splice?.progress ?? 0
  }

  abortAbandonedConnection(): void {
    this.abort()
  }

  /** Resets the connection on both sides. */
  abort(): void {
    this.stream.reset()
    if (this.splice === undefined) this.reset()
    else this.splice.reset()
  }

  // Stream events while the dial is in progress.

  data(bytes: Uint8Array): void {
    this.earlyData.push(bytes)
  }

  end(): void {
    this.hasEnded = true
  }

  drain(): void {
    // No-op: nothing is written to the stream until the dial completes.
  }

  reset(error?: YamuxError): void {
    // Keep dialling, so that the data the client already sent is delivered to the service.
    if (error?.code === 'ended' && this.earlyData.length > 0) {
      this.earlyCloseError = error
      return
    }
    this.cancelDial()
    this.close(undefined)
  }

  private onConnected(socket: Socket): void {
    clearTimeout(this.timer)
    this.socket = socket
    let failure: ServiceFailure | undefined
    const onServiceEnded = (error?: Error): void => {
      failure ??= this.detectEmptyResponse(socket, error)
    }
    socket.once('end', onServiceEnded)
    socket.once('error', onServiceEnded)
    if (this.options.preface !== undefined) socket.write(this.options.preface)
    this.stream.confirm()
    this.options.connected?.(socket)
    const splice: SocketSplice = new SocketSplice(
      this.stream,
      socket,
      () => this.close(failure ?? toNodeAbortFailure(splice.peerResetReason)),
      this.options.supportsHalfClose,
    )
    this.splice = splice
    for (const bytes of this.earlyData.splice(0)) splice.data(bytes)
    if (this.earlyCloseError !== undefined) splice.reset(this.earlyCloseError)
    else if (this.hasEnded) splice.end()
  }

  /**
   * Returns a failure if the service closed while the client was still waiting for the first byte.
   */
  private detectEmptyResponse(
    socket: Socket,
    error: Error | undefined,
  ): ServiceFailure | undefined {
    if (socket.bytesRead > 0 || this.stream.peerEnded || this.stream.isClosed) return undefined
    const { dialer } = this.options
    const service = formatSocketAddress(this.options.service)
    const reason =
      error === undefined
        ? `${service} closed the connection before it sent anything`
        : `read tcp ${service}: ${dialer.explain?.(error) ?? explainSystemError(error)}`
    return { cause: 'service_failed', reason: sanitizeReason(reason) }
  }

  private onTimeout(timeoutMs: number): void {
    this.cancelDial()
    this.failUnreachable(connectTimeoutError(timeoutMs))
  }

  /** Declines the stream. No data has reached the service, so another upstream can be tried. */
  private failUnreachable(error: Error): void {
    const { service, dialer } = this.options
    const reason = sanitizeReason(describeServiceFailure(error, service, dialer))
    this.stream.decline(reason)
    this.close({ cause: 'service_unreachable', reason })
  }

  private rejectForbidden(error: ForbiddenDialError): void {
    this.stream.decline(error.message, 'forbidden')
    this.options.forbidden?.(error)
    this.close(undefined)
  }

  private close(failure: ServiceFailure | undefined): void {
    clearTimeout(this.timer)
    if (this.isClosed) return
    this.isClosed = true
    this.options.onClosed(this, failure)
  }
}

/** Returns a failure if the node aborted the request, for example on a response timeout. */
function toNodeAbortFailure(reason: string | undefined): ServiceFailure | undefined {
  return reason === undefined ? undefined : { cause: 'service_failed', reason }
}

function connectTimeoutError(timeoutMs: number): ConnectTimeoutError {
  return new ConnectTimeoutError(
    'connect-timeout',
    `the service did not accept within ${timeoutMs} ms`,
  )
}
