import { type Fields, fieldValue } from '../../http/fields.ts'

/** The statuses with which services refuse a Host that they do not know. */
const REFUSALS: ReadonlySet<number> = new Set([400, 403, 421])
/** How many of the first responses count. */
const RESPONSES_MAX = 10

export const HOST_HINT =
  'the service refuses requests, perhaps for their Host: --host-header rewrite may help ' +
  '(host_header in a file)'

/** Notices, once, a service that refuses its first requests while their Host is not its own. */
export class HostHint {
  private readonly ownHost: string
  private remaining = RESPONSES_MAX

  constructor(ownHost: string) {
    this.ownHost = ownHost.toLowerCase()
  }

  /** Whether this response of the service calls for the hint. */
  isDue(status: number, asked: Readonly<Fields>): boolean {
    if (this.remaining === 0) return false
    this.remaining -= 1
    if (fieldValue(asked, 'host')?.toLowerCase() === this.ownHost) return false
    if (status < 400 || REFUSALS.has(status)) this.remaining = 0
    return REFUSALS.has(status)
  }
}
