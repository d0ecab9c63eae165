import { request } from 'node:http'
import { Socket } from 'node:net'
import { sanitizeReason } from '#core/protocol/service-failure.ts'
import type { RawHeaders } from '#core/http/headers.ts'
import { describeError } from '#std/errors.ts'
import { describeServiceFailure } from '../socket/dial-failure.ts'
import type { ServiceDialer, SocketAddress } from '../socket/socket-dialer.ts'
import { ConnectionLimit } from './connection-limit.ts'
import { skipFirstPendingReadCheck } from '../tls/pending-read-check.ts'

export const CHECK_INTERVAL_MS = 10_000
export const CHECK_TIMEOUT_MS = 5_000

export interface HealthCheckOptions {
  readonly address: SocketAddress
  readonly limit?: ConnectionLimit
  /** Returns the dialer to use, given the limit's TCP dialer. Called for every health check. */
  readonly dialer: (tcpDialer: ServiceDialer) => ServiceDialer
  /** Sends the GET request and resolves with its status. Defaults to HTTP/1.1. */
  readonly probe?: typeof probeHttp1 | undefined
  readonly target: string
  /** Returns the request headers, including Host. Called for every check. */
  readonly headers: () => RawHeaders
  readonly logger:
    | Record<'info' | 'warn', (message: string, fields: Record<string, unknown>) => void>
    | undefined
  readonly endpointId: string
}

/** Whether `path` is a valid health check path. */
export function isHealthPath(path: string): boolean {
  return /^\/[!"$-~]*$/.test(path)
}

/** An active health check that periodically sends a GET to a service. Any 2xx or 3xx passes. */
export class HealthCheck {
  private readonly options: HealthCheckOptions
  private timer: NodeJS.Timeout | undefined
  private readonly limit: ConnectionLimit
  /** Set while a check runs or waits for a connection slot. */
  private cancel: (() => void) | undefined
  /** Whether the last health check passed. Undefined until the first check completes. */
  isUp: boolean | undefined
  /** Why the last check failed. While this is set, requests are routed to other listeners. */
  failure: string | undefined

  constructor(options: HealthCheckOptions) {
    this.options = options
    this.limit = options.limit ?? new ConnectionLimit()
  }

  start(): void {
    this.timer = setInterval(() => this.check(), CHECK_INTERVAL_MS).unref()
    this.check()
  }

  stop(): void {
    clearInterval(this.timer)
    this.cancel?.()
  }

  /** A busy service is not unhealthy, so the last result stands while a check waits for a slot. */
  private check(): void {
    this.cancel ??= this.limit.reserve({
      start: (dialer) => this.send(this.options.dialer(dialer)),
    })
  }

  /** Sends the request. Returns a function that cancels it. */
  private send(dialer: ServiceDialer): () => void {
    const { address, probe = probeHttp1, target, headers } = this.options
    let socket: Socket | undefined
    let isDone = false
    const finishCheck = (failure: string | undefined): void => {
      if (isDone) return
      this.cancel?.()
      this.recordResult(failure)
    }
    const timeout = setTimeout(() => finishCheck('no response within 5s'), CHECK_TIMEOUT_MS).unref()
    const cancelDial = dialer.dial(address, {}, (outcome) => {
      if (!(outcome instanceof Socket))
        return finishCheck(describeServiceFailure(outcome, address, dialer))
      socket = outcome.on('error', () => {})
      probe(socket, target, headers()).then(
        (status) => finishCheck(status >= 200 && status < 400 ? undefined : `status ${status}`),
        (error: unknown) => finishCheck(describeError(error)),
      )
    })
    return () => {
      this.cancel = undefined
      isDone = true
      clearTimeout(timeout)
      if (socket === undefined) cancelDial()
      else socket.destroy()
    }
  }

  private recordResult(failure: string | undefined): void {
    const { logger, endpointId, target } = this.options
    const previousFailure = this.failure
    this.isUp = failure === undefined
    // The query string may contain a secret.
    const path = target.replace(/\?.*/, '')
    this.failure =
      failure === undefined ? undefined : sanitizeReason(`health check ${path}: ${failure}`)
    if (this.failure === previousFailure) return
    if (failure === undefined) logger?.info('service healthy', { 'endpoint-id': endpointId })
    else logger?.warn('service unhealthy', { 'endpoint-id': endpointId, reason: this.failure })
  }
}

async function probeHttp1(socket: Socket, path: string, headers: RawHeaders): Promise<number> {
  return new Promise((resolve, reject) => {
    const createConnection = (): Socket => skipFirstPendingReadCheck(socket)
    request({ createConnection, path, headers: [...headers, 'Connection', 'close'] })
      .on('response', (response) => resolve(response.on('error', reject).statusCode ?? 0))
      .on('error', reject)
      .end()
  })
}
