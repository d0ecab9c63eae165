import { request } from 'node:http'
import { Socket } from 'node:net'
import { plainReason } from '../../protocol/service-failure.ts'
import type { Fields } from '../../http/fields.ts'
import { describeError } from '../../std/errors.ts'
import { describeServiceFailure } from '../socket/dial-failure.ts'
import type { ServiceDialer, SocketAddress } from '../socket/socket-dialer.ts'
import { newTlsConnection } from '../tls/new-tls-connection.ts'

export const CHECK_INTERVAL_MS = 10_000
export const CHECK_TIMEOUT_MS = 5_000

export interface HealthCheckOptions {
  readonly address: SocketAddress
  /** Called for every check. */
  readonly dialer: () => ServiceDialer
  /** Sends the GET request and resolves with its status. Defaults to HTTP/1.1. */
  readonly ask?: typeof askOverHttp1 | undefined
  readonly target: string
  /** Returns the request headers, including Host. Called for every check. */
  readonly fields: () => Fields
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
  private cancel = (): void => {}
  /** Undefined until the first check completes. */
  isUp: boolean | undefined
  /** Why the last check failed. While this is set, requests are routed to other listeners. */
  failure: string | undefined

  constructor(options: HealthCheckOptions) {
    this.options = options
  }

  start(): void {
    this.timer = setInterval(() => this.check(), CHECK_INTERVAL_MS).unref()
    this.check()
  }

  stop(): void {
    clearInterval(this.timer)
    this.cancel()
  }

  private check(): void {
    const { address, ask = askOverHttp1, target, fields } = this.options
    const dialer = this.options.dialer()
    let socket: Socket | undefined
    let isOver = false
    const end = (failure: string | undefined): void => {
      if (isOver) return
      this.cancel()
      this.settle(failure)
    }
    const timeout = setTimeout(() => end('no response within 5s'), CHECK_TIMEOUT_MS).unref()
    const cancelDial = dialer.dial(address, {}, (outcome) => {
      if (!(outcome instanceof Socket)) return end(describeServiceFailure(outcome, address, dialer))
      socket = outcome.on('error', () => {})
      ask(socket, target, fields()).then(
        (status) => end(status >= 200 && status < 400 ? undefined : `status ${status}`),
        (error: unknown) => end(describeError(error)),
      )
    })
    this.cancel = () => {
      isOver = true
      clearTimeout(timeout)
      if (socket === undefined) cancelDial()
      else socket.destroy()
    }
  }

  private settle(failure: string | undefined): void {
    const { logger, endpointId, target } = this.options
    const before = this.failure
    this.isUp = failure === undefined
    // The query string may contain a secret.
    const path = target.replace(/\?.*/, '')
    this.failure =
      failure === undefined ? undefined : plainReason(`health check ${path}: ${failure}`)
    if (this.failure === before) return
    if (failure === undefined) logger?.info('service healthy', { 'endpoint-id': endpointId })
    else logger?.warn('service unhealthy', { 'endpoint-id': endpointId, reason: this.failure })
  }
}

async function askOverHttp1(socket: Socket, path: string, fields: Fields): Promise<number> {
  return new Promise((resolve, reject) => {
    const createConnection = (): Socket => newTlsConnection(socket)
    request({ createConnection, path, headers: [...fields, 'Connection', 'close'] })
      .on('response', (response) => resolve(response.on('error', reject).statusCode ?? 0))
      .on('error', reject)
      .end()
  })
}
