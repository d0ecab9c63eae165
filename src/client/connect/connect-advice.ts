import type { PikoError } from './piko-error.ts'

/** The settings of a program that connects to Piko, as far as a refusal can concern them. */
export interface Credentials {
  readonly token: string
  readonly tenantId: string
  readonly endpointId: string
}

/** The claims that the advice shows; the token is not verified here. */
interface ShownClaims {
  readonly exp?: number
  readonly piko?: { readonly endpoints?: readonly string[]; readonly tenant_id?: string }
}

const HOST_ADVICE =
  'the claim piko.hosts of connect.token has to name the host; if the server has tenants, so has ' +
  'hosts of the tenant'

/** The advice as a field of a log line. */
export function adviceField(
  reason: PikoError,
  credentials: Credentials,
): Readonly<Record<string, string>> {
  const advice = adviceOn(reason, credentials)
  return advice === undefined ? {} : { advice }
}

/**
 * Advice on a refusal for the operator of an agent or a forward, by the error of the response.
 * Undefined when the error explains itself. Contains claims of the token, never the token.
 */
export function adviceOn(reason: PikoError, credentials: Credentials): string | undefined {
  const { token, tenantId, endpointId } = credentials
  const claims = claimsOf(token)
  const text = reason.message.replace(/^\d+: /, '')
  switch (text) {
    case 'missing authorization':
      return 'set connect.token or connect.token_file'
    case 'invalid token':
      return (
        'connect.token was signed with a key that the port does not know, or it is for another ' +
        'audience or issuer'
      )
    case 'expired token':
      return `connect.token expired${expiryText(claims)}; replace it`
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

function expiryText({ exp }: ShownClaims): string {
  const time = new Date(Number(exp) * 1_000)
  return Number.isNaN(time.getTime()) ? '' : ` at ${time.toISOString()}`
}

function tenantText({ piko }: ShownClaims): string {
  const tenant = piko?.tenant_id
  return tenant === undefined ? '' : `, or the token is for another one: ${JSON.stringify(tenant)}`
}

function permittedText({ piko }: ShownClaims): string {
  const endpoints = piko?.endpoints
  return Array.isArray(endpoints) ? `; it permits ${JSON.stringify(endpoints)}` : ''
}

/** The claims of a JSON Web Token (RFC 7519 §3); none when it is malformed. */
export function claimsOf(token: string): ShownClaims {
  try {
    const text = Buffer.from(token.split('.')[1] ?? '', 'base64url').toString()
    const claims: unknown = JSON.parse(text)
    return typeof claims === 'object' && claims !== null ? claims : {}
  } catch {
    return {}
  }
}
