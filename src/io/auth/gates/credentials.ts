import { TENANT_HEADER, TOKEN_HEADER } from '#core/protocol/piko-headers.ts'
import { headerValue, type RawHeaders, isHeader } from '#core/http/headers.ts'
import type { Denied } from './denial.ts'

/** The header that carried the Piko token. */
export type TokenHeader = typeof TOKEN_HEADER | 'authorization'

/** The credentials of a request, parsed once from its headers. */
export interface Credentials {
  readonly token: string | Denied
  /** The header that carried the token, if any. */
  readonly tokenHeader: TokenHeader | undefined
  /** The requested tenant's id, or empty if the request does not specify one. */
  readonly tenantId: string
  /** The client IP. Used to queue signature checks fairly among clients. */
  readonly address: string
}

/**
 * Extracts the token and tenant id from the request headers. `x-piko-authorization` takes
 * precedence, which leaves `Authorization` free for the service. If a header is repeated, the first
 * value wins.
 */
export function findCredentials(headers: Readonly<RawHeaders>, address: string): Credentials {
  let pikoAuthorization = ''
  let authorization = ''
  let tenantId = ''
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    const value = headers[i + 1] as string
    if (isHeader(name, TOKEN_HEADER)) pikoAuthorization ||= value
    else if (isHeader(name, 'authorization')) authorization ||= value
    else if (isHeader(name, TENANT_HEADER)) tenantId ||= value
  }
  if (pikoAuthorization !== '')
    return {
      token: parseBearerToken(pikoAuthorization),
      tokenHeader: TOKEN_HEADER,
      tenantId,
      address,
    }
  if (authorization !== '')
    return {
      token: parseBearerToken(authorization),
      tokenHeader: 'authorization',
      tenantId,
      address,
    }
  return { token: { refused: 'missing-authorization' }, tokenHeader: undefined, tenantId, address }
}

/** Whether the request has a tenant id header. */
export function hasTenantHeader(headers: Readonly<RawHeaders>): boolean {
  return headerValue(headers, TENANT_HEADER) !== undefined
}

/** Parses a bearer credential (RFC 6750 §2.1). The scheme is case-sensitive, as in the Go Piko. */
function parseBearerToken(value: string): string | Denied {
  const spaceIndex = value.indexOf(' ')
  if (spaceIndex < 0) return { refused: 'invalid-authorization' }
  if (value.slice(0, spaceIndex) !== 'Bearer') return { refused: 'unsupported-auth-type' }
  return value.slice(spaceIndex + 1)
}
