import { isObject } from '#std/shape.ts'
import { unverifiedClaims } from '../../net/http/token-claims.ts'
import { getClaimIgnoringCase } from './claim-case.ts'

/** Returns a token's `piko.tenant_id` claim, or '' if it has none. The signature is not checked. */
export function readUnverifiedTenantId(token: string): string {
  const piko = getClaimIgnoringCase(unverifiedClaims(token), 'piko')
  const tenantId = isObject(piko) ? getClaimIgnoringCase(piko, 'tenant_id') : undefined
  return typeof tenantId === 'string' ? tenantId : ''
}
