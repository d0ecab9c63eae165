import type { ConnectOptions, TokenSource } from '../connect/connect-options.ts'
import { readProxyUrl, readTls, timerMs } from '../connect/connect-target.ts'
import { PikoError } from '../connect/piko-error.ts'
import { shownUrl } from '../connect/piko-url.ts'
import type { AdminTarget } from './admin-port.ts'

const DEFAULT_URL = 'http://localhost:8002'
const TIMEOUT_MS = 30_000

/** How to reach the nodes. */
export interface AdminOptions extends Pick<
  ConnectOptions,
  'tls' | 'proxyUrl' | 'connectTimeoutMs' | 'signal'
> {
  /**
   * The admin port of a node, or of the load balancer in front of the nodes: each node answers for
   * all. http or https; its path is kept. Default: `http://localhost:8002`.
   */
  readonly url?: string | URL | undefined
  /** A token that the admin port accepts. Default: none. */
  readonly token?: TokenSource | undefined
}

/** Throws a PikoError when an option is invalid. */
export function adminTarget(options: AdminOptions): AdminTarget {
  const { url = DEFAULT_URL, token, tls, proxyUrl, connectTimeoutMs, signal } = options
  return {
    url: httpUrl(String(url)),
    token,
    tls: tls && readTls('tls', tls),
    proxyUrl: readProxyUrl(proxyUrl),
    timeoutMs: timerMs('connectTimeoutMs', connectTimeoutMs ?? TIMEOUT_MS),
    signal,
  }
}

function httpUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol === 'http:' || url?.protocol === 'https:') return url
  throw new PikoError(
    'invalid-option',
    `url: ${shownUrl(text)} is neither an http nor an https URL`,
  )
}
