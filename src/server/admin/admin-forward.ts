import { request as requestHttp, type IncomingMessage, type ServerResponse } from 'node:http'
import { request as requestHttps } from 'node:https'
import { urlToHttpOptions } from 'node:url'
import type { Logger } from '../../log/logger.ts'
import {
  ERROR_RESPONSES,
  sendErrorResponse,
  type ErrorResponse,
} from '../../net/http/error-response.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import { directConnection } from '../../net/outbound/http-connection.ts'
import { SocketDialer } from '../../net/socket/socket-dialer.ts'
import { explainTlsFailure } from '../../net/tls/explain-failure.ts'
import { describeError } from '../../std/errors.ts'

const TIMEOUT_MS = 15_000

/** A request for the admin port of another node. */
export interface ForwardTarget {
  readonly address: string
  readonly tls: boolean
  readonly path: string
}

/**
 * Forwards admin requests to other nodes of the cluster. The parameter `forward` is removed, so
 * that the other node responds itself and no request travels in a circle.
 */
export class AdminForwarder {
  private readonly logger: Logger
  private readonly clientTls: () => ClientTls
  private readonly dialer = new SocketDialer()

  /** `clientTls` is used for admin ports with TLS. */
  constructor(logger: Logger, clientTls: () => ClientTls) {
    this.logger = logger
    this.clientTls = clientTls
  }

  forward(request: IncomingMessage, response: ServerResponse, target: ForwardTarget): void {
    const tls = target.tls ? this.clientTls() : undefined
    const url = new URL(`${target.tls ? 'https' : 'http'}://${target.address}`)
    const ended = new AbortController()
    const connection = directConnection({ url, tls, dialer: this.dialer, signal: ended.signal })
    const outgoing = (target.tls ? requestHttps : requestHttp)({
      ...urlToHttpOptions(url),
      ...connection,
      method: request.method,
      path: target.path,
      headers: credentialsOf(request),
    })
    const end = (): void => {
      clearTimeout(timer)
      outgoing.destroy()
      ended.abort()
    }
    const late = (): void => {
      fail(response, ERROR_RESPONSES.timeout)
      end()
    }
    const timer = setTimeout(late, TIMEOUT_MS)
    outgoing.on('error', (error) => {
      // The client has closed its connection.
      if (response.destroyed) return
      const failure = explainTlsFailure(error, tls?.hasCertificate ?? false)
      const about = { address: target.address, reason: failure ?? describeError(error) }
      this.logger.warn('could not forward to the admin port of another node', about)
      fail(response, ERROR_RESPONSES.unreachable)
    })
    outgoing.on('response', (incoming) => {
      clearTimeout(timer)
      incoming.setTimeout(TIMEOUT_MS, late)
      const { statusCode = 502, headers } = incoming
      response.writeHead(statusCode, passedOn(headers))
      incoming.pipe(response)
      incoming.on('error', () => response.destroy())
    })
    response.once('close', end)
    outgoing.end()
  }
}

function fail(response: ServerResponse, errorResponse: ErrorResponse): void {
  if (!response.headersSent) sendErrorResponse(response, errorResponse)
}

/** The fields of the other node's response that are passed on. */
function passedOn(headers: IncomingMessage['headers']): Record<string, string> {
  const names = ['content-type', 'www-authenticate', 'retry-after'] as const
  return Object.fromEntries(
    names.flatMap((name) => {
      const value = headers[name]
      return value === undefined ? [] : [[name, value] as const]
    }),
  )
}

/** The client's token, which the other node verifies as well. */
function credentialsOf({ headers }: IncomingMessage): Record<string, string> {
  const { authorization, 'x-piko-authorization': own } = headers
  return {
    ...(authorization !== undefined && { authorization }),
    ...(typeof own === 'string' && { 'x-piko-authorization': own }),
  }
}
