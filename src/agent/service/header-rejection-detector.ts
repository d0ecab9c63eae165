import { type RawHeaders, headerValue } from '#core/http/headers.ts'

/** Statuses that services use to reject an unknown Host header. */
const REJECTION_STATUSES: ReadonlySet<number> = new Set([400, 403, 421])
/**
 * Number of responses to examine after startup. Later responses trigger only the warning about an
 * invalid host name.
 */
const INSPECTED_RESPONSES_MAX = 10

export const HOST_HINT =
  'the service is rejecting requests, possibly because of their Host header: try ' +
  '--host-header rewrite (host_header in the configuration file)'

export const INVALID_HOST_HINT =
  'the service rejected a request whose Host header is not a valid host name: set --host-header ' +
  '(host_header in the configuration file) to rewrite, or to a name that the service accepts'

export const INVALID_SERVICE_HOST_HINT =
  'the service rejected a request whose Host header is not a valid host name: set --host of the ' +
  'network service to rewrite, or to a name that the service accepts'

export const FORWARDED_FOR_HINT =
  'some services, such as Home Assistant, answer 400 to requests with X-Forwarded-For: add the ' +
  "agent's address to the service's trusted proxies, or try " +
  '--request-headers.remove X-Forwarded-For'

/** With `proxy.confine_host`, the Host header can be an endpoint ID such as `orders_api`. */
export function isInvalidHost(host: string): boolean {
  return /[^a-z\d.:[\]-]/i.test(host)
}

/** Detects a service that rejects requests because of the headers that a proxy sends. */
export class HeaderRejectionDetector {
  private readonly serviceHost: string
  private readonly preservesHost: boolean
  private remainingResponses = INSPECTED_RESPONSES_MAX
  private hasReportedInvalidHost = false

  constructor(serviceHost: string, preservesHost: boolean) {
    this.serviceHost = serviceHost.toLowerCase()
    this.preservesHost = preservesHost
  }

  /** Returns the warnings that this response triggers, if any. Each is returned at most once. */
  findHints(status: number, requestHeaders: Readonly<RawHeaders>): string[] | undefined {
    if (this.remainingResponses === 0 && status !== 400) return undefined
    const host = headerValue(requestHeaders, 'host')?.toLowerCase() ?? ''
    if (status === 400 && this.preservesHost && isInvalidHost(host)) {
      if (this.hasReportedInvalidHost) return undefined
      this.hasReportedInvalidHost = true
      return [INVALID_HOST_HINT]
    }
    if (this.remainingResponses === 0) return undefined
    this.remainingResponses -= 1
    if (host === this.serviceHost) return undefined
    if (status < 400 || REJECTION_STATUSES.has(status)) this.remainingResponses = 0
    if (!REJECTION_STATUSES.has(status)) return undefined
    return [this.preservesHost ? HOST_HINT : [], status === 400 ? FORWARDED_FOR_HINT : []].flat()
  }
}
