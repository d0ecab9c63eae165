import { describeError, errorCode } from '#std/errors.ts'
import { formatHostPort } from '#std/host-port.ts'
import { formatSocketAddress, type ServiceDialer, type SocketAddress } from './socket-dialer.ts'

/** The timeout for connecting to a service, including the TLS handshake. */
export const DIAL_TIMEOUT_MS = 10_000

/** The error for a dial that exceeds DIAL_TIMEOUT_MS. */
export const DIAL_TIMED_OUT = Object.assign(new Error('connect ETIMEDOUT'), {
  code: 'ETIMEDOUT',
  syscall: 'connect',
})

/** System calls that fail before a connection exists. */
const DIAL_SYSCALLS: ReadonlySet<unknown> = new Set(['connect', 'getaddrinfo'])

/**
 * Whether the error or its cause means that no connection was established, so no data can have
 * reached the peer. Node tries every address of a host and reports the failures as an
 * AggregateError.
 */
export function isDialFailure(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  if ('syscall' in error && DIAL_SYSCALLS.has(error.syscall)) return true
  if (error instanceof AggregateError) return error.errors.every(isDialFailure)
  return isDialFailure(error.cause)
}

/** Go's wording for system errors, to match the logs of the Go Piko. */
const SYSTEM_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset by peer',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'network is unreachable',
  ETIMEDOUT: 'connection timed out',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'the name servers do not respond',
}

/** Returns a readable description of a system error, such as `connection refused`. */
export function explainSystemError(error: Error): string {
  return SYSTEM_ERROR_MESSAGES[errorCode(error) ?? ''] ?? describeError(error)
}

/** Formats a dial error, for example `dial tcp 127.0.0.1:3000: connection refused`. */
export function describeDialFailure(error: Error, target: SocketAddress): string {
  if ('path' in target) return `dial unix ${target.path}: ${explainSystemError(error)}`
  if (error instanceof AggregateError) {
    return error.errors
      .map((innerError: Error) => describeDialFailure(innerError, target))
      .join(', ')
  }
  if ('syscall' in error && error.syscall === 'getaddrinfo') {
    return `dial tcp: lookup ${target.host}: ${explainSystemError(error)}`
  }
  const host = 'address' in error && typeof error.address === 'string' ? error.address : target.host
  return `dial tcp ${formatHostPort({ ...target, host })}: ${explainSystemError(error)}`
}

/**
 * Formats a failure to connect to a service, preferring the dialer's TLS explanation if it has one.
 */
export function describeServiceFailure(
  error: Error,
  service: SocketAddress,
  dialer: ServiceDialer,
): string {
  const explanation = dialer.explain?.(error)
  if (explanation === undefined) return describeDialFailure(error, service)
  return `tls ${formatSocketAddress(service)}: ${explanation}`
}

/** Whether a dial failed because the port is closed or the Unix socket is missing. */
export function isNotListening(error: Error): boolean {
  if (error instanceof AggregateError) return error.errors.some(isNotListening)
  return ['ECONNREFUSED', 'ENOENT'].includes(errorCode(error) ?? '')
}
