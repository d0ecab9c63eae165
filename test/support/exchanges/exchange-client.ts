import { once } from 'node:events'
import { Agent, request as httpRequest } from 'node:http'
import type { ClientRequest, IncomingHttpHeaders } from 'node:http'
import { connect as connectHttp2, constants, type ClientHttp2Session } from 'node:http2'
import { connect, type Socket } from 'node:net'
import type { HostPort } from '#std/host-port.ts'
import { ClientExchange, type Sender } from './client-exchange.ts'

export const PROTOCOLS = ['HTTP/1.1', 'HTTP/2'] as const
export type Protocol = (typeof PROTOCOLS)[number]

/** A pseudo-method: an upgrade in HTTP/1.1, an extended CONNECT in HTTP/2 (RFC 8441). */
export const WEBSOCKET = 'a WebSocket'

/** Request headers. `host` is the authority. Undefined values are omitted. */
export type SentHeaders = Readonly<Record<string, string | string[] | undefined>>

interface SentHead {
  readonly method: string
  readonly path: string
  readonly headers: SentHeaders
}

/** A client of the proxy port. */
export interface ExchangeClient {
  /** All connections that it has opened. HTTP/1.1 opens one whenever none is idle. */
  readonly sockets: readonly Socket[]
  /** Sends the head of a request. A body may follow, except for GET and HEAD. */
  send(head: SentHead): ClientExchange
}

const HEAD_BYTES_MAX = 256 * 1024

export async function connectClient(
  protocol: Protocol,
  { port }: HostPort,
): Promise<ExchangeClient> {
  const sockets: Socket[] = []
  const createConnection = (): Socket => {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true }).setDefaultEncoding('latin1')
    sockets.push(socket)
    return socket
  }
  if (protocol === 'HTTP/1.1') {
    const agent = Object.assign(new Agent({ keepAlive: true }), { createConnection })
    return { sockets, send: (head) => new ClientExchange((to) => sendHttp1(to, agent, head)) }
  }
  const session = connectHttp2('http://127.0.0.1', {
    createConnection,
    maxSessionMemory: 1_000,
    maxHeaderListPairs: 3_000,
    maxSendHeaderBlockLength: HEAD_BYTES_MAX,
    settings: { maxHeaderListSize: HEAD_BYTES_MAX },
  })
  session.on('error', () => {})
  await Promise.all([once(session, 'remoteSettings'), once(session, 'localSettings')])
  return { sockets, send: (head) => new ClientExchange((to) => sendHttp2(to, session, head)) }
}

const isBodiless = (method: string) => method === 'GET' || method === 'HEAD'

const UPGRADE = {
  connection: 'keep-alive, Upgrade',
  upgrade: 'websocket',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
  'sec-websocket-version': '13',
}

function sendHttp1(to: ClientExchange, agent: Agent, { path, ...head }: SentHead): Sender {
  const isUpgrade = head.method === WEBSOCKET
  const method = isUpgrade ? 'GET' : head.method
  const fields = Object.entries({ ...(isUpgrade && UPGRADE), ...head.headers })
  const headers = Object.fromEntries(fields.filter(([, value]) => value !== undefined))
  const request = httpRequest({ agent, method, path, headers, maxHeaderSize: HEAD_BYTES_MAX })
  // node:http has changed the method to upper case.
  request.method = method
  request.maxHeadersCount = 0
  receiveHttp1(to, request)
  request.flushHeaders()
  if (isBodiless(method)) request.end()
  const body = () => (isUpgrade ? (request.socket as Socket) : request)
  return {
    get body() {
      return body()
    },
    write: (piece) => body().write(piece),
    end: (trailers = {}) => {
      request.addTrailers(trailers)
      body().end()
    },
    // A plain close looks like a half-close, after which the client still expects a response.
    cancel: () => void request.socket?.resetAndDestroy(),
  }
}

function receiveHttp1(to: ClientExchange, request: ClientRequest): void {
  request.on('information', ({ statusCode, headers }) => to.receivedHead(statusCode, headers))
  request.on('response', (response) => {
    to.receivedHead(response.statusCode as number, response.headers)
    to.receivesBody(response)
    // By default, node:http closes the connection after a HEAD response that has no length.
    request.shouldKeepAlive = response.headers.connection !== 'close'
    response.once('close', () => {
      to.receivedTrailers(response.trailers)
      to.ended(response.complete)
    })
  })
  request.on('upgrade', ({ statusCode, headers }, socket, early) => {
    to.receivedHead(statusCode as number, headers)
    socket.allowHalfOpen = true
    socket.unshift(early)
    to.receivesBody(socket)
    socket.once('end', () => to.ended(true))
    socket.once('close', () => to.ended(false))
  })
  request.on('error', () => to.ended(false))
}

const EXTENDED_CONNECT = {
  ':method': 'CONNECT',
  ':protocol': 'websocket',
  ':scheme': 'http',
  'sec-websocket-version': '13',
}

function sendHttp2(
  to: ClientExchange,
  session: ClientHttp2Session,
  { method, path, headers: { host, ...headers } }: SentHead,
): Sender {
  const endStream = isBodiless(method)
  const start = method === WEBSOCKET ? EXTENDED_CONNECT : { ':method': method }
  const stream = session.request(
    { ':path': path, ':authority': host, ...start, ...headers },
    { endStream, waitForTrailers: !endStream },
  )
  let sentTrailers: Record<string, string> = {}
  let hasEnded = false
  stream.on('wantTrailers', () => stream.sendTrailers(sentTrailers))
  stream.on('headers', (fields) => to.receivedHead(Number(fields[':status']), fields))
  stream.on('response', (fields) => to.receivedHead(Number(fields[':status']), fields))
  to.receivesBody(stream)
  stream.on('trailers', (trailers: IncomingHttpHeaders) => to.receivedTrailers(trailers))
  stream.on('end', () => (hasEnded = true))
  stream.once('close', () => to.ended(hasEnded && stream.rstCode === 0, stream.rstCode))
  return {
    body: stream,
    write: (piece) => stream.write(piece),
    end: (trailers = {}) => {
      sentTrailers = trailers
      stream.end()
    },
    cancel: () => stream.close(constants.NGHTTP2_CANCEL),
  }
}
