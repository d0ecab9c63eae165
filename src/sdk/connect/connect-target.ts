import { ClientTls } from '../../net/tls/client-tls.ts'
import type { ClientTlsOptions } from '../../net/tls/client-tls.ts'
import { TIMER_MAX_MS } from '../../std/duration.ts'
import type { ConnectTarget } from './connect.ts'
import type { ConnectOptions } from './connect-options.ts'
import { PikoError } from './piko-error.ts'
import { parseProxyUrl } from './piko-url.ts'

const CONNECT_TIMEOUT_MS = 30_000

/** How to connect to Piko, and the endpoint to listen at or to dial. */
export interface EndpointTarget extends ConnectTarget {
  readonly url: string
  readonly endpointId: string
}

/**
 * Checks the options for connecting, and completes them from the environment. Throws a PikoError
 * when one is invalid.
 */
export function connectTarget(
  endpointId: string,
  options: ConnectOptions,
  defaultUrl: string,
): EndpointTarget {
  const { url, token, tenantId, tls, proxyUrl, connectTimeoutMs = CONNECT_TIMEOUT_MS } = options
  // Programs without types pass undefined when a variable of the environment is missing.
  if (typeof endpointId !== 'string' || endpointId === '') {
    throw new PikoError('invalid-option', `endpoint: ${describeValue(endpointId)}`)
  }
  const clientTls = tls && readTls('tls', tls)
  return {
    endpointId,
    url: String(url ?? (process.env['PIKO_URL'] || defaultUrl)),
    token: token ?? process.env['PIKO_TOKEN'],
    tenantId,
    connectTimeoutMs: timerMs('connectTimeoutMs', connectTimeoutMs),
    tls: clientTls && (() => clientTls),
    proxyUrl: readProxyUrl(proxyUrl),
  }
}

/**
 * A duration for a timer, where Infinity is the longest. Throws a PikoError when it is not above 0.
 */
export function timerMs(option: string, durationMs: number): number {
  if (durationMs > 0) return Math.min(durationMs, TIMER_MAX_MS)
  throw new PikoError('invalid-option', `${option}: must be above 0`)
}

/** The error of a call that the program's own signal aborted. */
export function abortedBy(signal: AbortSignal | undefined): PikoError {
  return new PikoError('aborted', undefined, { cause: signal?.reason })
}

function describeValue(value: unknown): string {
  return value === '' ? 'is empty' : `must be a string, and is ${String(value)}`
}

/** Throws a PikoError when the URL is not that of an HTTP proxy. */
export function readProxyUrl(proxyUrl: string | URL | false | undefined): URL | 'none' | undefined {
  if (proxyUrl === false) return 'none'
  return proxyUrl === undefined ? undefined : parseProxyUrl(String(proxyUrl))
}

/** Throws a PikoError when a certificate or key is invalid. */
export function readTls(option: string, tls: ClientTlsOptions): ClientTls {
  try {
    return new ClientTls(tls)
  } catch (cause) {
    throw new PikoError('invalid-option', `${option}: cannot be used`, { cause })
  }
}
