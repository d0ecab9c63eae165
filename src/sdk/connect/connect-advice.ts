import { type PikoToken, readPikoToken } from '#io/jwt/piko-token.ts'
import { CLOCK_SKEW_MAX_MS, explainPostdated } from '#io/jwt/token-identity.ts'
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

/** The hint for a tunnel that cannot connect while others to the same URL work. */
export const BALANCER_LIMIT_HINT =
  "a likely cause is the load balancer's connection limit (see docs/manage/load-balancers.md)"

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
  const pikoToken = readPikoToken(token)
  const { expiresAtMs } = pikoToken.identity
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
      return explainInvalidToken(pikoToken, source)
    case 'revoked-token':
      return explainRevokedToken(pikoToken, source)
    case 'unmapped-token':
      return `no mapping matches the claims of ${source}; add one to auth.issuers on the server`
    case 'expired-token':
      return `${source} expired${formatClaimTime(' at ', expiresAtMs)}; replace it`
    case 'unknown-tenant':
      return tenantId === ''
        ? 'set connect.tenant_id: the server requires a tenant'
        : `${tenantSource} is ${JSON.stringify(tenantId)}, which the server does not recognize` +
            describeTokenTenant(pikoToken)
    case 'endpoint-not-permitted':
      return (
        `${source} does not permit ${JSON.stringify(endpointId)}` + describePermissions(pikoToken)
      )
    case 'host-not-permitted':
      return HOST_HINT
    case 'http-only-endpoint':
      return 'send HTTP requests to the proxy port with x-piko-endpoint, or use a tcp listener'
    default:
      return undefined
  }
}

function explainRevokedToken({ identity }: PikoToken, source: string): string {
  const remedy = explainPostdated(identity, Date.now()) ?? 'replace it'
  return `an operator has revoked ${source}; ${remedy}`
}

function explainInvalidToken({ notBeforeMs }: PikoToken, source: string): string {
  const aheadMs = notBeforeMs - Date.now()
  const notYetValidMessage = `is not valid${formatClaimTime(' before ', notBeforeMs)}`
  if (aheadMs > 0)
    return `${source} ${notYetValidMessage}; check for clock skew, or set auth.leeway on the server`
  const skewHint =
    aheadMs > -CLOCK_SKEW_MAX_MS
      ? `, or it ${notYetValidMessage} according to the node's clock`
      : ''
  return (
    `${source} was signed with a key that the server does not trust, or it has the wrong ` +
    `audience or issuer${skewHint}`
  )
}

function formatClaimTime(prefix: string, timeMs: number): string {
  const time = new Date(timeMs)
  return Number.isNaN(time.getTime()) ? '' : prefix + time.toISOString()
}

function describeTokenTenant({ restrictions }: PikoToken): string {
  const tenant = restrictions.tenantId
  return tenant === undefined
    ? ', or the tenant has no keys and needs a token from "piko token create --tenant"'
    : `, or the token is for a different tenant: ${JSON.stringify(tenant)}`
}

function describePermissions({ restrictions }: PikoToken): string {
  const permissionLists = [
    ['; it permits', restrictions.endpoints],
    ['; it may listen on', restrictions.listen],
    ['; it may connect to', restrictions.connect],
  ] as const
  return permissionLists
    .map(([prefix, list]) => (list ? `${prefix} ${JSON.stringify(list)}` : ''))
    .join('')
}
