import type { ConnectOptions, TokenSource } from '../connect/connect-options.ts'
import { readProxyUrl, readTls, toTimerMs } from '../connect/connect-target.ts'
import { PikoError } from '../connect/piko-error.ts'
import { redactUrl } from '../connect/piko-url.ts'
import type { AdminTarget } from './admin-port.ts'

const DEFAULT_URL = 'http://localhost:8002'
const TIMEOUT_MS = 30_000

/** Options for connecting to the admin port. */
export interface AdminOptions extends Pick<
  ConnectOptions,
  'tls' | 'proxyUrl' | 'connectTimeoutMs' | 'signal'
> {
  /**
   * The http or https URL of a node's admin port, or of the load balancer in front of the nodes.
   * Any node can answer for the whole cluster. The URL's path is preserved. Default:
   * `http://localhost:8002`.
   */
  readonly url?: string | URL | undefined
  /** A token for the admin port. Default: none. */
  readonly token?: TokenSource | undefined
}

/** Validates the options and applies defaults. Throws a PikoError if an option is invalid. */
export function toAdminTarget(options: AdminOptions): AdminTarget {
  const { url = DEFAULT_URL, token, tls, proxyUrl, connectTimeoutMs, signal } = options
  return {
    url: parseHttpUrl(String(url)),
    token,
    tls: tls && readTls('tls', tls),
    proxyUrl: readProxyUrl(proxyUrl),
    timeoutMs: toTimerMs('connectTimeoutMs', connectTimeoutMs ?? TIMEOUT_MS),
    signal,
  }
}

function parseHttpUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol === 'http:' || url?.protocol === 'https:') return url
  throw new PikoError('invalid-option', `url: ${redactUrl(text)} is not an http or https URL`)
}
