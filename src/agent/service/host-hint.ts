import { type RawHeaders, headerValue } from '#core/http/headers.ts'

/** Statuses that services use to reject an unknown Host header. */
const REJECTION_STATUSES: ReadonlySet<number> = new Set([400, 403, 421])
/**
 * Number of responses to examine after startup. Later responses never trigger the Host header
 * warning.
 */
const INSPECTED_RESPONSES_MAX = 10

export const HOST_HINT =
  'the service is rejecting requests, possibly because of their Host header: try ' +
  '--host-header rewrite (host_header in the configuration file)'

/**
 * Detects a service that rejects its first requests while their Host header differs from the
 * service's address. Triggers at most once.
 */
export class HostRejectionDetector {
  private readonly serviceHost: string
  private remainingResponses = INSPECTED_RESPONSES_MAX

  constructor(serviceHost: string) {
    this.serviceHost = serviceHost.toLowerCase()
  }

  /** Returns true if this response should trigger the Host header warning. */
  shouldWarn(status: number, requestHeaders: Readonly<RawHeaders>): boolean {
    if (this.remainingResponses === 0) return false
    this.remainingResponses -= 1
    if (headerValue(requestHeaders, 'host')?.toLowerCase() === this.serviceHost) return false
    if (status < 400 || REJECTION_STATUSES.has(status)) this.remainingResponses = 0
    return REJECTION_STATUSES.has(status)
  }
}
