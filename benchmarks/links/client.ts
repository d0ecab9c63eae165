import { request } from 'node:http'
import type { Agent, ClientRequest, RequestOptions } from 'node:http'
import { parseHeaderLine } from '../readiness.ts'
import { ENDPOINT_HEADER } from './path.ts'
import type { Route } from './path.ts'
import { ENDLESS_BODY_HEADERS, writeEndlessly } from './service.ts'

/**
 * The HTTP client that generates a trial's traffic. Its connections stay open until the process
 * exits.
 */
export class Client {
  downloadedBytes = 0
  private firstFailure: string | undefined
  private readonly route: Route

  constructor(route: Route) {
    this.route = route
  }

  /** Describes the first failure, or is undefined if nothing has failed. */
  get failure(): string | undefined {
    const { hasAbortedTransfer } = this.route.service
    return this.firstFailure ?? (hasAbortedTransfer ? 'a transfer was cut' : undefined)
  }

  download(): void {
    const clientRequest = this.send('download', { path: '/endless' }).end()
    clientRequest.on('response', (response) => {
      response.on('data', ({ length }: Buffer) => (this.downloadedBytes += length))
    })
  }

  upload(): void {
    writeEndlessly(this.send('upload', { method: 'POST', headers: ENDLESS_BODY_HEADERS }))
  }

  /**
   * Sends a small request, on a new connection unless `agent` is given. Resolves to true if the
   * request succeeded.
   */
  async sendSmallRequest(agent: Agent | false = false): Promise<boolean> {
    const clientRequest = this.send('small request', { path: '/100', agent }).end()
    return new Promise((resolve) => {
      clientRequest.on('error', () => resolve(false))
      clientRequest.on('response', (response) => {
        response.resume().on('close', () => {
          resolve(response.complete && response.statusCode === 200)
        })
      })
    })
  }

  private send(label: string, options: RequestOptions & { headers?: object }): ClientRequest {
    const { host, port } = this.route
    const headers = Object.assign(parseHeaderLine(ENDPOINT_HEADER), options.headers)
    const fail = (reason: string): void => void (this.firstFailure ??= `${label}: ${reason}`)
    return request({ host, port, agent: false, ...options, headers })
      .on('error', ({ message }) => fail(message))
      .on('response', (response) => {
        if (response.statusCode !== 200) fail(`status ${response.statusCode}`)
        response.on('error', ({ message }) => fail(message))
      })
  }
}
