import { type Fields, fieldValue } from '../../http/fields.ts'

/** Statuses that services use to reject an unknown Host header. */
const REFUSALS: ReadonlySet<number> = new Set([400, 403, 421])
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
  private readonly ownHost: string
  private remaining = RESPONSES_MAX

  constructor(ownHost: string) {
    this.ownHost = ownHost.toLowerCase()
  }

  /** Returns true if this response should trigger the hint. */
  isDue(status: number, asked: Readonly<Fields>): boolean {
    if (this.remaining === 0) return false
    this.remaining -= 1
    if (fieldValue(asked, 'host')?.toLowerCase() === this.ownHost) return false
    if (status < 400 || REFUSALS.has(status)) this.remaining = 0
    return REFUSALS.has(status)
  }
}
