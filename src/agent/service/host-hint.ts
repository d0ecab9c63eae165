import { type RawHeaders, headerValue } from '../../http/headers.ts'

/** Statuses that services use to reject an unknown Host header. */
const REJECTION_STATUSES: ReadonlySet<number> = new Set([400, 403, 421])
/** Only this many initial responses are examined. */
const RESPONSES_MAX = 10

export const HOST_HINT =
  'the service refuses requests, perhaps for their Host: --host-header rewrite may help ' +
  '(host_header in a file)'

/**
 * Detects a service that rejects its first requests while their Host header differs from the
 * service's address. Triggers at most once.
 */
export class HostHint {
  private readonly serviceHost: string
  private remaining = RESPONSES_MAX

  constructor(serviceHost: string) {
    this.serviceHost = serviceHost.toLowerCase()
  }

  /** Returns true if this response should trigger the hint. */
  shouldWarn(status: number, requestHeaders: Readonly<RawHeaders>): boolean {
    if (this.remaining === 0) return false
    this.remaining -= 1
    if (headerValue(requestHeaders, 'host')?.toLowerCase() === this.serviceHost) return false
    if (status < 400 || REJECTION_STATUSES.has(status)) this.remaining = 0
    return REJECTION_STATUSES.has(status)
  }
}
