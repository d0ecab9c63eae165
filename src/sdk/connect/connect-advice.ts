import { unverifiedClaims } from '../../net/http/token-claims.ts'
import type { PikoError } from './piko-error.ts'

/** The client settings that can cause Piko to reject a connection. */
export interface Credentials {
  readonly token: string
  readonly tenantId: string
  readonly endpointId: string
  /** True if a node issued the token to an enrolled agent. */
  readonly isEnrolled?: boolean
}

/** The JWT claims quoted in the advice. The token is not verified here. */
interface ShownClaims {
  readonly exp?: number
  readonly nbf?: number
  readonly piko?: {
    readonly endpoints?: readonly string[]
    readonly listen?: readonly string[]
    readonly connect?: readonly string[]
    readonly tenant_id?: string
  }
}

const HOST_ADVICE =
  'the piko.hosts claim of connect.token must include the host; if the server has tenants, ' +
    'so must the tenant’s hosts'

/** Returns the advice as a log field, or no fields if there is none. */
export function adviceField(
  reason: PikoError,
  credentials: Credentials,
): Readonly<Record<string, string>> {
  const advice = adviceOn(reason, credentials)
  return advice === undefined ? {} : { advice }
}

/**
 * Tells the operator of `piko agent` or `piko forward` how to fix a rejection, based on the
 * response's error. Returns undefined if the error is self-explanatory. May quote the token's
 * claims, but never the token.
 */
export function adviceOn(reason: PikoError, credentials: Credentials): string | undefined {
  const { token, tenantId, endpointId } = credentials
  const claims: ShownClaims = unverifiedClaims(token)
  const text = reason.message.replace(/^\d+: /, '')
  if (credentials.isEnrolled === true && text !== 'unknown tenant') {
    if (text !== 'endpoint not permitted') return undefined
    // The token may predate an operator's change, so do not quote its endpoint patterns.
    const remedy = 'an operator can add it with piko admin agent change --listen'
    return `the enrollment does not permit ${JSON.stringify(endpointId)}; ${remedy}`
  }
  switch (text) {
    case 'missing authorization':
      return 'set connect.token or connect.token_file'
    case 'invalid token':
      return invalidText(claims)
    case 'revoked token':
      return 'an operator has revoked connect.token; replace it'
    case 'no mapping matches the token':
      return "add a mapping for the claims of connect.token to the port's auth.issuers"
    case 'expired token':
      return `connect.token expired${timeText(' at ', claims.exp)}; replace it`
    case 'unknown tenant':
      return tenantId === ''
        ? 'set connect.tenant_id: the port requires a tenant'
        : `connect.tenant_id is ${JSON.stringify(tenantId)}, which the port does not know` +
            tenantText(claims)
    case 'endpoint not permitted':
      return `connect.token does not permit ${JSON.stringify(endpointId)}${permittedText(claims)}`
    default:
      return text.startsWith('host not permitted') ? HOST_ADVICE : undefined
  }
}

/** How far the node's clock may lag behind the local clock. */
const SKEW_MS = 300_000

function invalidText({ nbf }: ShownClaims): string {
  const aheadMs = Number(nbf) * 1_000 - Date.now()
  const early = `is not valid${timeText(' before ', nbf)}`
  if (aheadMs > 0) return `connect.token ${early}; check the clocks, or set auth.leeway of the port`
  const orEarly = aheadMs > -SKEW_MS ? `, or it ${early} by the clock of the node` : ''
  return (
    'connect.token was signed with a key that the port does not know, or it is for another ' +
    `audience or issuer${orEarly}`
  )
}

function timeText(word: string, seconds: number | undefined): string {
  const time = new Date(Number(seconds) * 1_000)
  return Number.isNaN(time.getTime()) ? '' : word + time.toISOString()
}

function tenantText({ piko }: ShownClaims): string {
  const tenant = piko?.tenant_id
  return tenant === undefined ? '' : `, or the token is for another one: ${JSON.stringify(tenant)}`
}

function permittedText({ piko }: ShownClaims): string {
  const lists = [
    ['; it permits', piko?.endpoints],
    ['; it may listen at', piko?.listen],
    ['; it may connect to', piko?.connect],
  ] as const
  return lists
    .map(([words, list]) => (Array.isArray(list) ? `${words} ${JSON.stringify(list)}` : ''))
    .join('')
}
