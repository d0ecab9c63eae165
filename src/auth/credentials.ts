import { TENANT_FIELD, TOKEN_FIELD } from '../protocol/header-fields.ts'
import { fieldValue, type Fields, isField } from '../http/fields.ts'
import type { Denied } from './denial.ts'

/** The header field that held Piko's token. */
export type TokenField = typeof TOKEN_FIELD | 'authorization'

/** The credentials of a request, read once. */
export interface Credentials {
  readonly token: string | Denied
  /** The field of the token; undefined without one. */
  readonly field: TokenField | undefined
  /** '' when the request names no tenant. */
  readonly tenantId: string
  /** The client's address: verifications are shared fairly among addresses. */
  readonly address: string
}

/**
 * Finds the token and the tenant among a request's fields. `x-piko-authorization` comes first, so
 * that `Authorization` stays free for the service. The first of several fields of the same name
 * counts.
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

/** Whether a request has the field that names a tenant. */
export function namesTenant(fields: Readonly<Fields>): boolean {
  return fieldValue(fields, TENANT_FIELD) !== undefined
}

/** RFC 6750 §2.1, but the scheme is case-sensitive, as in the Go Piko. */
function tokenOf(value: string): string | Denied {
  const space = value.indexOf(' ')
  if (space < 0) return { refused: 'invalid-authorization' }
  if (value.slice(0, space) !== 'Bearer') return { refused: 'unsupported-auth-type' }
  return value.slice(space + 1)
}
