import type { TLSSocket } from 'node:tls'
import { errorCode, toError } from '../../std/errors.ts'
import { peerAddress } from '../socket/peer-address.ts'
import { connectionBelow } from '../socket/socket-below-tls.ts'

/** A TLS handshake that failed on a listening port: a scanner, or a misconfigured client. */
export interface HandshakeFailure {
  readonly clientIp: string
  /** In words, for operators: `no client certificate`. */
  readonly reason: string
  /** The client sent bytes that are not TLS. */
  readonly isPlain: boolean
}

/** Failures that OpenSSL finds or receives as an alert, by its text. */
const BY_REASON: readonly (readonly [RegExp, string])[] = [
  [/peer did not return a certificate/, 'no client certificate'],
  [/alert (unknown ca|bad certificate|certificate)/, 'the client does not trust the certificate'],
  [/unsupported protocol|no shared cipher/, 'no TLS version or cipher in common'],
  [/no application protocol/, 'the client does not offer HTTP/1.1'],
]

/** Describes the failure of a `tlsClientError` event. */
export function handshakeFailure(
  error: Error,
  socket: TLSSocket,
  hadNoCertificate = false,
): HandshakeFailure {
  const isPlain = PLAIN_CODES.has(errorCode(error) ?? '')
  return {
    clientIp: peerAddress(connectionBelow(socket) ?? socket),
    reason: isPlain ? 'the client does not speak TLS' : reasonOf(error, socket, hadNoCertificate),
    isPlain,
  }
}

const CLOSED = 'the client closed the connection; it may not trust the certificate'

/** OpenSSL's error codes for plain, unencrypted bytes. */
const PLAIN_CODES = new Set(['ERR_SSL_HTTP_REQUEST', 'ERR_SSL_WRONG_VERSION_NUMBER'])

/** What OpenSSL finds without a certificate, in TLS 1.2 and 1.3. */
const WITHOUT_CERTIFICATE = /no shared cipher|no suitable signature algorithm/

function reasonOf(error: Error, socket: TLSSocket, hadNoCertificate: boolean): string {
  if (hadNoCertificate && WITHOUT_CERTIFICATE.test(error.message)) {
    return socket.servername
      ? `no certificate for ${socket.servername} yet; see piko status certificates`
      : 'the client names no host (SNI), and the port has no tls.cert'
  }
  // Set after OpenSSL's handshake by Node's check, as a code: CERT_HAS_EXPIRED.
  const refusal: unknown = socket.authorizationError
  if (typeof refusal === 'string') return `client certificate: ${refusal}`
  if (errorCode(error) === 'ECONNRESET') return CLOSED
  const reason = /SSL routines:[^:]*:([^:]+)/.exec(error.message)?.[1]
  if (reason === undefined) return toError(error).message
  return BY_REASON.find(([words]) => words.test(reason))?.[1] ?? reason
}
