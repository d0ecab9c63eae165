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
interface QuotedClaims {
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
export function toAdviceField(
  reason: PikoError,
  credentials: Credentials,
): Readonly<Record<string, string>> {
  const advice = getAdvice(reason, credentials)
  return advice === undefined ? {} : { advice }
}

/**
 * Tells the operator of `piko agent` or `piko forward` how to fix a rejection, based on the
 * response's error. Returns undefined if the error is self-explanatory. May quote the token's
 * claims, but never the token.
 */
export function getAdvice(reason: PikoError, credentials: Credentials): string | undefined {
  const { token, tenantId, endpointId } = credentials
  const claims: QuotedClaims = unverifiedClaims(token)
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
      return explainInvalidToken(claims)
    case 'revoked token':
      return 'an operator has revoked connect.token; replace it'
    case 'no mapping matches the token':
      return "add a mapping for the claims of connect.token to the port's auth.issuers"
    case 'expired token':
      return `connect.token expired${formatClaimTime(' at ', claims.exp)}; replace it`
    case 'unknown tenant':
      return tenantId === ''
        ? 'set connect.tenant_id: the port requires a tenant'
        : `connect.tenant_id is ${JSON.stringify(tenantId)}, which the port does not know` +
            describeTokenTenant(claims)
    case 'endpoint not permitted':
      return (
        'connect.token does not permit ' +
        `${JSON.stringify(endpointId)}${describePermissions(claims)}`
      )
    default:
      return text.startsWith('host not permitted') ? HOST_ADVICE : undefined
  }
}

/** How far the node's clock may lag behind the local clock. */
const CLOCK_SKEW_MS = 300_000

function explainInvalidToken({ nbf }: QuotedClaims): string {
  const aheadMs = Number(nbf) * 1_000 - Date.now()
  const notYetValid = `is not valid${formatClaimTime(' before ', nbf)}`
  if (aheadMs > 0)
    return `connect.token ${notYetValid}; check the clocks, or set auth.leeway of the port`
  const skewHint = aheadMs > -CLOCK_SKEW_MS ? `, or it ${notYetValid} by the clock of the node` : ''
  return (
    'connect.token was signed with a key that the port does not know, or it is for another ' +
    `audience or issuer${skewHint}`
  )
}

function formatClaimTime(prefix: string, seconds: number | undefined): string {
  const time = new Date(Number(seconds) * 1_000)
  return Number.isNaN(time.getTime()) ? '' : prefix + time.toISOString()
}

function describeTokenTenant({ piko }: QuotedClaims): string {
  const tenant = piko?.tenant_id
  return tenant === undefined ? '' : `, or the token is for another one: ${JSON.stringify(tenant)}`
}

function describePermissions({ piko }: QuotedClaims): string {
  const lists = [
    ['; it permits', piko?.endpoints],
    ['; it may listen at', piko?.listen],
    ['; it may connect to', piko?.connect],
  ] as const
  return lists
    .map(([prefix, list]) => (Array.isArray(list) ? `${prefix} ${JSON.stringify(list)}` : ''))
    .join('')
}
