import {
  HeadRewriter,
  isHostHeader,
  normalizeHostHeader,
  formatServiceHost,
} from '#io/net/http/head-rewrite.ts'
import {
  type HeaderChanges,
  getHeaderNameError,
  getHeaderValueError,
  readHeaderFile,
} from '#io/net/http/header-rules.ts'
import { HealthCheck, isHealthPath } from '#io/net/pool/health-check.ts'
import { TlsDialer } from '#io/net/tls/tls-dialer.ts'
import type { ClientLogger } from './connect/connect-options.ts'
import { PikoError } from './connect/piko-error.ts'
import type { ForwardedService } from './service-forwarder.ts'

/** Rules for rewriting request or response headers. */
export interface HeaderOptions {
  /** Headers to set, by name. They replace existing headers of the same name. */
  readonly set?: Readonly<Record<string, string>> | undefined
  /**
   * Headers to set from files: maps a header name to a file path. The file may change at any time.
   */
  readonly setFromFile?: Readonly<Record<string, string>> | undefined
  /** Names of headers to remove. */
  readonly remove?: readonly string[] | undefined
}

/** Options for `forward` that apply to an HTTP/1.1 service. */
export interface HttpForwardOptions {
  /**
   * The Host header sent to the service. `preserve`, the default, keeps the client's Host header.
   * `rewrite` uses the service's address, and rewrites redirects to that address so that they point
   * to the client's host. Any other value is sent as is.
   */
  readonly hostHeader?: string | undefined
  /** Rewrites the headers of requests to the service. */
  readonly requestHeaders?: HeaderOptions | undefined
  /** Rewrites the headers of responses from the service. */
  readonly responseHeaders?: HeaderOptions | undefined
  /**
   * Enables a health check that requests `path` from the service every 10 s. While the response
   * status is not between 200 and 399, requests go to other listeners or get a 502.
   */
  readonly health?: { readonly path: string } | undefined
}

/**
 * Adds header rewriting and a health check to a service. Throws a PikoError for an invalid option.
 */
export function withHttpOptions(
  service: ForwardedService,
  options: HttpForwardOptions,
  { endpointId, logger }: { endpointId: string; logger: ClientLogger | undefined },
): ForwardedService {
  const { hostHeader = 'preserve', health } = options
  if (typeof hostHeader !== 'string' || !isHostHeader(hostHeader)) {
    throwInvalidOption('hostHeader', 'must be "preserve", "rewrite" or a host name')
  }
  if (health !== undefined && !isHealthPath(health.path)) {
    throwInvalidOption('health.path', 'must be a path such as /healthz')
  }
  const { address, dialer } = service
  const isTls = dialer instanceof TlsDialer
  const host = formatServiceHost(address, isTls)
  const requestHeaders = parseHeaderOptions('requestHeaders', options.requestHeaders)
  const responseHeaders = parseHeaderOptions('responseHeaders', options.responseHeaders)
  const rewrite = HeadRewriter.of(
    { hostHeader: normalizeHostHeader(hostHeader), requestHeaders, responseHeaders },
    { host, isTls, basePath: '', logger },
  )
  const healthCheck =
    health &&
    new HealthCheck({
      address,
      dialer: () => dialer,
      target: health.path,
      headers: () => rewrite?.request('GET', ['Host', host]) ?? ['Host', host],
      logger,
      endpointId,
    })
  return { ...service, rewrite, check: healthCheck }
}

function parseHeaderOptions(option: string, headers: HeaderOptions = {}): HeaderChanges {
  const { remove = [] } = headers
  const isList: boolean = Array.isArray(remove)
  if (!isList) throwInvalidOption(option, '"remove" must be an array of header names')
  const set = Object.entries(headers.set ?? {})
  const setFromFile = Object.entries(headers.setFromFile ?? {})
  for (const name of [...[...set, ...setFromFile].map(([key]) => key), ...remove]) {
    const error = getHeaderNameError(typeof name === 'string' ? name : '')
    if (error !== undefined) throwInvalidOption(option, error)
  }
  for (const [name, value] of set) {
    const error = typeof value === 'string' ? getHeaderValueError(value) : 'is not a string'
    if (error !== undefined) throwInvalidOption(option, `the value of ${name} ${error}`)
  }
  for (const [, path] of setFromFile) {
    const result = readHeaderFile(path)
    if ('error' in result) throwInvalidOption(option, result.error)
  }
  return { set, setFromFile, remove }
}

function throwInvalidOption(option: string, error: string): never {
  throw new PikoError('invalid-option', `${option}: ${error}`)
}
