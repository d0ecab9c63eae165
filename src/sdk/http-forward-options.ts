import { HeadRewrite, isHostHeader, ownHost } from '../net/http/head-rewrite.ts'
import {
  type HeaderChanges,
  headerNameError,
  headerValueError,
  readHeaderFile,
} from '../net/http/header-rules.ts'
import { HealthCheck, isHealthPath } from '../net/pool/health-check.ts'
import { TlsDialer } from '../net/tls/tls-dialer.ts'
import type { ClientLogger } from './connect/connect-options.ts'
import { PikoError } from './connect/piko-error.ts'
import type { ForwardedService } from './service-forward.ts'

/** Changes to the headers of requests or of responses. */
export interface HeaderOptions {
  /** Values by name. They replace the headers of those names. */
  readonly set?: Readonly<Record<string, string>> | undefined
  /** Paths of files that hold the values, by header name. A file may change at any time. */
  readonly setFromFile?: Readonly<Record<string, string>> | undefined
  /** Names of headers to remove. */
  readonly remove?: readonly string[] | undefined
}

/** Options of `forward` for a service that speaks HTTP/1.1. */
export interface HttpForwardOptions {
  /**
   * The Host that the service gets. `preserve`, the default: that of the client. `rewrite`: the
   * address of the service; redirects to it are mapped back. Any other value is sent as it is.
   */
  readonly hostHeader?: string | undefined
  /** Changes to requests. */
  readonly requestHeaders?: HeaderOptions | undefined
  /** Changes to responses. */
  readonly responseHeaders?: HeaderOptions | undefined
  /**
   * A path that the service is asked for every 10 s. While the response has no status from 200 to
   * 399, requests go to other listeners, or get a 502.
   */
  readonly health?: { readonly path: string } | undefined
}

/** The service with what the options ask for. Throws a PikoError when one is invalid. */
export function withHttpOptions(
  service: ForwardedService,
  options: HttpForwardOptions,
  { endpointId, logger }: { endpointId: string; logger: ClientLogger | undefined },
): ForwardedService {
  const { hostHeader = 'preserve', health } = options
  if (typeof hostHeader !== 'string' || !isHostHeader(hostHeader)) {
    refuse('hostHeader', 'must be preserve, rewrite or a host')
  }
  if (health !== undefined && !isHealthPath(health.path)) {
    refuse('health.path', 'must be a path such as /healthz')
  }
  const { address, dialer } = service
  const host = ownHost(address, dialer instanceof TlsDialer)
  const requestHeaders = readChanges('requestHeaders', options.requestHeaders)
  const responseHeaders = readChanges('responseHeaders', options.responseHeaders)
  const rewrite = HeadRewrite.of(
    { hostHeader, requestHeaders, responseHeaders },
    { host, basePath: '', logger },
  )
  const check =
    health &&
    new HealthCheck({
      address,
      dialer: () => dialer,
      target: health.path,
      fields: () => rewrite?.request('GET', ['Host', host]) ?? ['Host', host],
      logger,
      endpointId,
    })
  return { ...service, rewrite, check }
}

function readChanges(option: string, headers: HeaderOptions = {}): HeaderChanges {
  const { remove = [] } = headers
  const isList: boolean = Array.isArray(remove)
  if (!isList) refuse(option, 'remove must be a list of names')
  const set = Object.entries(headers.set ?? {})
  const setFromFile = Object.entries(headers.setFromFile ?? {})
  for (const name of [...[...set, ...setFromFile].map(([key]) => key), ...remove]) {
    const error = headerNameError(typeof name === 'string' ? name : '')
    if (error !== undefined) refuse(option, error)
  }
  for (const [name, value] of set) {
    const error = typeof value === 'string' ? headerValueError(value) : 'is not a string'
    if (error !== undefined) refuse(option, `the value of ${name} ${error}`)
  }
  for (const [, path] of setFromFile) {
    const read = readHeaderFile(path)
    if ('error' in read) refuse(option, read.error)
  }
  return { set, setFromFile, remove }
}

function refuse(option: string, error: string): never {
  throw new PikoError('invalid-option', `${option}: ${error}`)
}
