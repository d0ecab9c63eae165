import { createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, TLSSocket, type Server as TlsServer } from 'node:tls'
import { serializeReply, badRequest } from '../http/local-reply.ts'
import { prependConnectionStep, readFirstBytes } from '../socket/first-bytes.ts'
import { inheritPeer } from '../socket/peer-address.ts'
import { primeSocketConstructor } from '../socket/prime-socket-constructor.ts'
import { getUnderlyingSocket } from '../socket/underlying-socket.ts'
import { type AlpnChallenges, alpnChallengeStep } from '../tls/alpn-challenges.ts'
import { type HandshakeFailure, handshakeFailure } from '../tls/handshake-failure.ts'
import type { ServerTls } from '../tls/server-tls.ts'

/** The HTTP/2 connection preface (RFC 9113 §3.4). No HTTP/1.1 request starts with it. */
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')

/** How long to wait for the rest of a partial preface before falling back to HTTP/1.1. */
const PREFACE_TIMEOUT_MS = 2_000

/** A port's TLS configuration, and its callback for failed handshakes. */
export interface PortTlsConfig {
  readonly tls: ServerTls
  readonly challenges?: AlpnChallenges
  readonly onHandshakeFailed: (failure: HandshakeFailure) => void
}

export interface SocketServerOptions {
  /** Enables TLS on the port. */
  readonly security: PortTlsConfig | undefined
  /** The TLS handshake timeout; 0 sets no limit. */
  readonly handshakeTimeoutMs: number
  readonly acceptHttp1: (socket: Socket) => void
  /** Serves an HTTP/2 connection. Undefined if HTTP/2 is disabled on the port. */
  readonly acceptHttp2: ((socket: Socket) => void) | undefined
}

/**
 * Creates a server that dispatches each connection by protocol. HTTP/2 is detected by ALPN on TLS
 * connections, and otherwise by peeking at the first bytes.
 */
export function createSocketServer(options: SocketServerOptions): Server {
  const { security, handshakeTimeoutMs, acceptHttp1, acceptHttp2 } = options
  primeSocketConstructor()
  if (security === undefined) {
    return createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
      if (acceptHttp2 === undefined) acceptHttp1(socket)
      else readPreface(socket, (isHttp2) => (isHttp2 ? acceptHttp2 : acceptHttp1)(socket))
    })
  }
  const server = createTlsServer({
    noDelay: true,
    ...security.tls.serverOptions,
    ...(handshakeTimeoutMs > 0 && { handshakeTimeout: handshakeTimeoutMs }),
    ALPNProtocols: acceptHttp2 === undefined ? ['http/1.1'] : ['h2', 'http/1.1'],
  })
  server.on('secureConnection', (socket) => {
    if (socket instanceof TLSSocket && socket.alpnProtocol === 'h2') acceptHttp2?.(socket)
    else acceptHttp1(socket)
  })
  configureTls(server, security)
  if (security.challenges) prependConnectionStep(server, alpnChallengeStep(security.challenges))
  return server
}

/**
 * Keeps a TLS server's certificate up to date, handles failed handshakes, and allows half-open
 * connections after the handshake.
 */
function configureTls(server: TlsServer, { tls, onHandshakeFailed }: PortTlsConfig): void {
  server.prependListener('secureConnection', (socket) => {
    inheritPeer(socket)
    socket.allowHalfOpen = true
  })
  tls.register(server)
  server.prependListener('tlsClientError', (error, socket) => {
    const failure = handshakeFailure(error, socket, tls.hadNoCertificate(socket))
    if (failure.isPlain) {
      getUnderlyingSocket(socket)?.write(
        serializeReply(badRequest('this port speaks TLS: use https')),
      )
    }
    socket.destroy()
    onHandshakeFailed(failure)
  })
}

/**
 * Peeks at a connection and calls back as soon as it is known whether it starts with the HTTP/2
 * preface.
 */
function readPreface(socket: Socket, callback: (isHttp2: boolean) => void): void {
  let receivedData: Buffer = Buffer.alloc(0)
  readFirstBytes(socket, {
    onChunk: (chunk) => {
      receivedData = receivedData.length === 0 ? chunk : Buffer.concat([receivedData, chunk])
      return !isPartialPreface(receivedData)
    },
    timeoutMs: PREFACE_TIMEOUT_MS,
    done: () => callback(receivedData.subarray(0, PREFACE.length).equals(PREFACE)),
  })
}

function isPartialPreface(bytes: Buffer): boolean {
  return bytes.length < PREFACE.length && bytes.equals(PREFACE.subarray(0, bytes.length))
}
