import { unverifiedClaims } from '#io/net/http/token-claims.ts'
import type { ServerErrorCode } from '#core/protocol/error-strings.ts'
import type { PikoError } from './piko-error.ts'

/** The client settings that can cause Piko to reject a connection. */
export interface Credentials {
  readonly token: string
  readonly tenantId: string
  readonly endpointId: string
  /** The file that the token came from, if it is not `connect.token`. */
  readonly tokenFile?: string | undefined
  /** True if a node issued the token to an enrolled agent. */
  readonly isEnrolled?: boolean
}

/**
 * The JWT claims that troubleshooting hints may quote. They are read without verifying the token.
 */
interface UnverifiedClaims {
  readonly exp?: number
  readonly nbf?: number
  readonly piko?: {
    readonly endpoints?: readonly string[]
    readonly listen?: readonly string[]
    readonly connect?: readonly string[]
    readonly tenant_id?: string
  }
}

const HOST_HINT =
  'the piko.hosts claim of connect.token must include the host; if the server has tenants, ' +
  'the tenant’s "hosts" setting must include it too'

/**
 * Returns the troubleshooting hint for a rejection as an `advice` log field, or an empty object if
 * there is no hint.
 */
export function toHintField(
  reason: PikoError,
  credentials: Credentials,
): Readonly<Record<string, string>> {
  const hint = getHint(reason, credentials)
  return hint === undefined ? {} : { advice: hint }
}

/**
 * Tells the operator of `piko agent` or `piko forward` how to fix a rejection, based on the
 * response's error. Returns undefined if the error is self-explanatory. May quote the token's
 * claims, but never the token.
 */
export function getHint(reason: PikoError, credentials: Credentials): string | undefined {
  const { token, tenantId, endpointId, tokenFile } = credentials
  const source = tokenFile ?? 'connect.token'
  const tenantSource = tokenFile === undefined ? 'connect.tenant_id' : 'the tenant'
  const getClaims = (): UnverifiedClaims => unverifiedClaims(token)
  const code = reason.serverCode as ServerErrorCode | undefined
  if (credentials.isEnrolled === true && code !== 'unknown-tenant') {
    if (code !== 'endpoint-not-permitted') return undefined
    // Do not quote the token's endpoint patterns: an operator may have changed the agent's
    // permissions since the token was issued.
    const fixHint = 'an operator can allow it with "piko device update --listen"'
    return `the enrollment does not permit the endpoint ${JSON.stringify(endpointId)}; ${fixHint}`
  }
  switch (code) {
    case 'missing-authorization':
      return 'set connect.token or connect.token_file'
    case 'invalid-token':
      return explainInvalidToken(getClaims(), source)
    case 'revoked-token':
      return `an operator has revoked ${source}; replace it`
    case 'unmapped-token':
      return `no mapping matches the claims of ${source}; add one to auth.issuers on the server`
    case 'expired-token':
      return `${source} expired${formatClaimTime(' at ', getClaims().exp)}; replace it`
    case 'unknown-tenant':
      return tenantId === ''
        ? 'set connect.tenant_id: the server requires a tenant'
        : `${tenantSource} is ${JSON.stringify(tenantId)}, which the server does not recognize` +
            describeTokenTenant(getClaims())
    case 'endpoint-not-permitted':
      return (
        `${source} does not permit ${JSON.stringify(endpointId)}` + describePermissions(getClaims())
      )
    case 'host-not-permitted':
      return HOST_HINT
    case 'http-only-endpoint':
      return 'send HTTP requests directly to the proxy port, with x-piko-endpoint and a token'
    default:
      return undefined
  }
}

/** How far the node's clock may lag behind the local clock. */
const CLOCK_SKEW_MS = 300_000

function explainInvalidToken({ nbf }: UnverifiedClaims, source: string): string {
  const aheadMs = Number(nbf) * 1_000 - Date.now()
  const notYetValidMessage = `is not valid${formatClaimTime(' before ', nbf)}`
  if (aheadMs > 0)
    return `${source} ${notYetValidMessage}; check for clock skew, or set auth.leeway on the server`
  const skewHint =
    aheadMs > -CLOCK_SKEW_MS ? `, or it ${notYetValidMessage} according to the node's clock` : ''
  return (
    `${source} was signed with a key that the server does not trust, or it has the wrong ` +
    `audience or issuer${skewHint}`
  )
}

function formatClaimTime(prefix: string, seconds: number | undefined): string {
  const time = new Date(Number(seconds) * 1_000)
  return Number.isNaN(time.getTime()) ? '' : prefix + time.toISOString()
}

function describeTokenTenant({ piko }: UnverifiedClaims): string {
  const tenant = piko?.tenant_id
  return tenant === undefined
    ? ', or the tenant has no keys and needs a token from "piko token create --tenant"'
    : `, or the token is for a different tenant: ${JSON.stringify(tenant)}`
}

function describePermissions({ piko }: UnverifiedClaims): string {
  const permissionLists = [
    ['; it permits', piko?.endpoints],
    ['; it may listen on', piko?.listen],
    ['; it may connect to', piko?.connect],
  ] as const
  return permissionLists
    .map(([prefix, list]) => (Array.isArray(list) ? `${prefix} ${JSON.stringify(list)}` : ''))
    .join('')
}
