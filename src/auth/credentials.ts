import { TENANT_FIELD, TOKEN_FIELD } from '../protocol/header-fields.ts'
import { fieldValue, type Fields, isField } from '../http/fields.ts'
import type { Denied } from './denial.ts'

/** The header that carried the Piko token. */
export type TokenField = typeof TOKEN_FIELD | 'authorization'

/** The credentials of a request, parsed once from its headers. */
export interface Credentials {
  readonly token: string | Denied
  /** The header that carried the token, if any. */
  readonly field: TokenField | undefined
  /** Empty if the request does not specify a tenant. */
  readonly tenantId: string
  /** The client IP. Verification capacity is shared fairly among client IPs. */
  readonly address: string
}

/**
 * Extracts the token and tenant id from the request headers. `x-piko-authorization` takes
 * precedence, which leaves `Authorization` free for the service. If a header is repeated, the first
 * value wins.
 */
export function findCredentials(fields: Readonly<Fields>, address: string): Credentials {
  let own = ''
  let standard = ''
  let tenantId = ''
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const value = fields[i + 1] as string
    if (isField(name, TOKEN_FIELD)) own ||= value
    else if (isField(name, 'authorization')) standard ||= value
    else if (isField(name, TENANT_FIELD)) tenantId ||= value
  }
  if (own !== '') return { token: tokenOf(own), field: TOKEN_FIELD, tenantId, address }
  if (standard !== '')
    return { token: tokenOf(standard), field: 'authorization', tenantId, address }
  return { token: { refused: 'missing-authorization' }, field: undefined, tenantId, address }
}

/** Whether the request has a tenant id header. */
export function namesTenant(fields: Readonly<Fields>): boolean {
  return fieldValue(fields, TENANT_FIELD) !== undefined
}

/** Parses a bearer credential (RFC 6750 §2.1). The scheme is case-sensitive, as in the Go Piko. */
function tokenOf(value: string): string | Denied {
  const space = value.indexOf(' ')
  if (space < 0) return { refused: 'invalid-authorization' }
  if (value.slice(0, space) !== 'Bearer') return { refused: 'unsupported-auth-type' }
  return value.slice(space + 1)
}
