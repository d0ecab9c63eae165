import { request } from 'node:http'
import { connect as connectHttp2 } from 'node:http2'
import { Socket } from 'node:net'
import { plainReason } from '../../announcement/service-failure.ts'
import type { Fields } from '../../http/fields.ts'
import { describeError } from '../../std/errors.ts'
import { describeServiceFailure } from '../socket/dial-failure.ts'
import type { ServiceDialer, SocketAddress } from '../socket/socket-dialer.ts'
import { sendRequestHead } from './http2-fields.ts'

/** How often a service is checked. */
export const CHECK_INTERVAL_MS = 10_000
/** How long a check may take. */
export const CHECK_TIMEOUT_MS = 5_000

export interface HealthCheckOptions {
  readonly address: SocketAddress
  /** Called for every check. */
  readonly dialer: () => ServiceDialer
  /** Whether the service speaks HTTP/2 without TLS. */
  readonly isH2c: boolean
  readonly target: string
  /** With Host. Called for every check. */
  readonly fields: () => Fields
  readonly logger:
    | Record<'info' | 'warn', (message: string, fields: Record<string, unknown>) => void>
    | undefined
  readonly endpointId: string
}

/** Whether `path` can be the target of a check. */
export function isHealthPath(path: string): boolean {
  return /^\/[!"$-~]*$/.test(path)
}

/** Sends a GET to a service every few seconds. A status from 200 to 399 passes. */
export class HealthCheck {
  private readonly options: HealthCheckOptions
  private timer: NodeJS.Timeout | undefined
  private cancel = (): void => {}
  /** Undefined until the first check has ended. */
  isUp: boolean | undefined
  /** Why the last check failed. Requests go to other listeners meanwhile. */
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
    const { address } = this.options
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
      this.ask(socket).then(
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

  /** Resolves with the status of the response. */
  private async ask(socket: Socket): Promise<number> {
    const { isH2c, target, fields } = this.options
    const createConnection = (): Socket => socket
    return new Promise((resolve, reject) => {
      if (isH2c) {
        const session = connectHttp2('http://localhost', { createConnection }).on('error', reject)
        const head = { method: 'GET', target, fields: fields() }
        sendRequestHead(head, (headers) => session.request(headers))
          .on('response', (headers) => resolve(Number(headers[':status'])))
          .on('error', reject)
      } else {
        request({ createConnection, path: target, headers: [...fields(), 'Connection', 'close'] })
          .on('response', (response) => resolve(response.on('error', reject).statusCode ?? 0))
          .on('error', reject)
          .end()
      }
    })
  }

  private settle(failure: string | undefined): void {
    const { logger, endpointId, target } = this.options
    const before = this.failure
    this.isUp = failure === undefined
    // A query may have a secret.
    const path = target.replace(/\?.*/, '')
    this.failure =
      failure === undefined ? undefined : plainReason(`health check ${path}: ${failure}`)
    if (this.failure === before) return
    if (failure === undefined) logger?.info('service healthy', { 'endpoint-id': endpointId })
    else logger?.warn('service unhealthy', { 'endpoint-id': endpointId, reason: this.failure })
  }
}
