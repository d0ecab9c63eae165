import type { TLSSocket } from 'node:tls'
import { errorCode, toError } from '#std/errors.ts'
import { peerAddress } from '../socket/peer-address.ts'
import { getUnderlyingSocket } from '../socket/underlying-socket.ts'

/** A failed TLS handshake on a listening port, usually from a scanner or a misconfigured client. */
export interface HandshakeFailure {
  readonly clientIp: string
  /** A readable reason for operators, such as `no client certificate`. */
  readonly reason: string
  /** Whether the client sent plaintext instead of TLS. */
  readonly isPlain: boolean
}

/** Explanations for OpenSSL handshake errors and received alerts, matched by message. */
const EXPLANATIONS_BY_REASON: readonly (readonly [RegExp, string])[] = [
  [/peer did not return a certificate/, 'no client certificate'],
  [/alert (unknown ca|bad certificate|certificate)/, 'the client does not trust the certificate'],
  [
    /unsupported protocol|no shared cipher/,
    'the client and server have no TLS version or cipher in common',
  ],
  [/no application protocol/, 'the client does not offer HTTP/1.1'],
]

/** Describes the failure of a `tlsClientError` event. */
export function handshakeFailure(
  error: Error,
  socket: TLSSocket,
  hadNoCertificate = false,
): HandshakeFailure {
  const isPlain = PLAINTEXT_ERROR_CODES.has(errorCode(error) ?? '')
  return {
    clientIp: peerAddress(getUnderlyingSocket(socket) ?? socket),
    reason: isPlain
      ? 'the client does not speak TLS'
      : describeReason(error, socket, hadNoCertificate),
    isPlain,
  }
}

const CLIENT_CLOSED_REASON = 'the client closed the connection; it may not trust the certificate'

/** OpenSSL's error codes for receiving plaintext. */
const PLAINTEXT_ERROR_CODES = new Set(['ERR_SSL_HTTP_REQUEST', 'ERR_SSL_WRONG_VERSION_NUMBER'])

/** The OpenSSL errors when the server has no certificate, in TLS 1.2 and 1.3 respectively. */
const NO_CERTIFICATE_ERRORS = /no shared cipher|no suitable signature algorithm/

function describeReason(error: Error, socket: TLSSocket, hadNoCertificate: boolean): string {
  if (hadNoCertificate && NO_CERTIFICATE_ERRORS.test(error.message)) {
    return socket.servername
      ? `no certificate for ${socket.servername} yet; see piko certificate list`
      : 'the client names no host (SNI), and the port has no tls.cert'
  }
  // Node sets this to a code such as CERT_HAS_EXPIRED when it verifies the client certificate.
  const verifyError: unknown = socket.authorizationError
  if (typeof verifyError === 'string') return `client certificate: ${verifyError}`
  if (errorCode(error) === 'ECONNRESET') return CLIENT_CLOSED_REASON
  const reason = /SSL routines:[^:]*:([^:]+)/.exec(error.message)?.[1]
  if (reason === undefined) return toError(error).message
  return EXPLANATIONS_BY_REASON.find(([pattern]) => pattern.test(reason))?.[1] ?? reason
}
