import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { DialError, readDialError } from '../net/outbound/dial-error.ts'
import { createRequest } from '../net/outbound/http-connection.ts'
import { networkError, resolveRoute, type RouteTarget } from '../net/outbound/route.ts'
import { assert } from '#std/assert.ts'
import { CodedError } from '#std/errors.ts'
import {
  computeAcceptValue,
  generateHandshakeKey,
  upgradesToWebSocket,
  WEBSOCKET_VERSION,
} from './handshake.ts'
import { mergeObjects } from '#std/merge-objects.ts'
import { WebSocketTransport } from './transport.ts'

/** Options for dialling a WebSocket. In the URL, http: and https: are treated as ws: and wss:. */
export interface DialOptions extends RouteTarget {
  readonly headers: Readonly<Record<string, string>>
  /** The timeout for the whole handshake. */
  readonly timeoutMs: number
  readonly signal: AbortSignal
  /** Called with the headers of the server's 101, before the dial resolves. */
  readonly onUpgrade?: ((headers: IncomingHttpHeaders) => void) | undefined
  /** Called with the headers of any other response, before the dial rejects. */
  readonly onRejected?: ((headers: IncomingHttpHeaders) => void) | undefined
}

/** A dial in flight. */
interface DialAttempt {
  /** Resolves with the open WebSocket, or rejects with a DialError. */
  readonly opened: Promise<WebSocketTransport>
  /** Fails the attempt with this error, unless it has already settled. */
  fail(error: DialError): void
}

/** Opens a WebSocket to carry a tunnel (RFC 6455 §4.1). Rejects with a DialError. */
export async function dialWebSocket(options: DialOptions): Promise<WebSocketTransport> {
  const { signal } = options
  if (signal.aborted) throw cancelledError()
  const failureController = new AbortController()
  const attempt = beginDial(options, failureController.signal)
  const abort = (): void => attempt.fail(cancelledError())
  signal.addEventListener('abort', abort, { once: true })
  try {
    return await attempt.opened
  } catch (error) {
    failureController.abort(error)
    throw error
  } finally {
    signal.removeEventListener('abort', abort)
  }
}

/**
 * Starts a dial. `failureSignal` is aborted when the attempt fails, which cancels its connection.
 */
function beginDial(target: DialOptions, failureSignal: AbortSignal): DialAttempt {
  const { url, timeoutMs } = target
  const key = generateHandshakeKey()
  const { connection, describe } = resolveRoute(target, failureSignal)
  const headers = mergeObjects(target.headers ?? {}, {
    Connection: 'Upgrade',
    Upgrade: 'websocket',
    'Sec-WebSocket-Version': WEBSOCKET_VERSION,
    'Sec-WebSocket-Key': key,
  })
  const request = createRequest(url, { headers, ...connection })
  const { promise: opened, resolve, reject } = createDeferred()
  const fail = (error: DialError): void => {
    reject(error)
    request.destroy()
  }
  const failWithoutResponse = (cause: Error): void => fail(networkError(target, cause, describe()))
  const timer = setTimeout(
    () =>
      failWithoutResponse(new CodedError('handshake-timeout', `timed out after ${timeoutMs} ms`)),
    timeoutMs,
  )
  const clearDialTimer = (): void => clearTimeout(timer)
  opened.then(clearDialTimer, clearDialTimer)

  const failHandshake = (error: string): void =>
    fail(new DialError('network', `WebSocket handshake with ${url.origin} failed: ${error}`))

  request.once('upgrade', (response, socket, head) => {
    const error = validateHandshakeResponse(response, key)
    assert(socket instanceof Socket, 'node:http must provide a net.Socket')
    if (error !== undefined) {
      socket.destroy()
      return failHandshake(error)
    }
    target.onUpgrade?.(response.headers)
    return resolve(new WebSocketTransport(socket, head, 'client'))
  })
  request.once('response', (response) => {
    // Node emits `response` for a 101 only if the upgrade headers are missing.
    if (response.statusCode === 101) return failHandshake('the 101 response has no upgrade headers')
    target.onRejected?.(response.headers)
    void readDialError(response).then(fail)
  })
  request.on('error', failWithoutResponse)
  request.end()
  return { opened, fail }
}

/** Validates the server's 101 (RFC 6455 §4.1). This client offers no extensions or subprotocols. */
function validateHandshakeResponse(
  { headers, statusCode }: IncomingMessage,
  key: string,
): string | undefined {
  if (statusCode !== 101) return `unexpected status ${statusCode} in the upgrade response`
  if (!upgradesToWebSocket(headers)) return 'the server upgraded to a protocol other than WebSocket'
  if (headers['sec-websocket-accept'] !== computeAcceptValue(key))
    return 'invalid Sec-WebSocket-Accept header'
  if (headers['sec-websocket-extensions'] !== undefined)
    return 'the server selected an extension that was not offered'
  if (headers['sec-websocket-protocol'] !== undefined)
    return 'the server selected a subprotocol that was not offered'
  return undefined
}

function createDeferred(): {
  promise: Promise<WebSocketTransport>
  resolve: (transport: WebSocketTransport) => void
  reject: (error: DialError) => void
} {
  let resolve!: (transport: WebSocketTransport) => void
  let reject!: (error: DialError) => void
  const promise = new Promise<WebSocketTransport>((onResolve, onReject) => {
    resolve = onResolve
    reject = onReject
  })
  return { promise, resolve, reject }
}

function cancelledError(): DialError {
  return new DialError('aborted', 'the dial was cancelled')
}
