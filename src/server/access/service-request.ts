import { type Fields, withoutField } from '../../http/fields.ts'
import { PATH_FIELDS } from '../../http/request-path.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { AccessCheck } from './access-check.ts'
import { callerFields, withoutNamed, withoutReserved } from './caller-fields.ts'
import { grantOf, isInAuthorization } from './port-token.ts'

/**
 * Builds the request that is forwarded to the service. Removes Piko's credentials and the headers
 * that clients may not set, and adds the caller's identity headers.
 */
export function serviceRequest(check: AccessCheck): EdgeRequest {
  const { request, policy, token, tenantId, caller, proofs } = check
  const fields = clientFields(check)
  if (fields === request.fields && token === undefined && tenantId === '' && proofs.length === 0) {
    return request
  }
  const passed = proofs.find(({ serviceFields }) => serviceFields)?.serviceFields
  const named = policy.rules.length === 0 ? undefined : callerFields(caller)
  // Copy each property explicitly: a spread that adds properties costs more than the rest of rule
  // evaluation.
  return {
    protocol: request.protocol,
    method: request.method,
    target: request.target,
    host: request.host,
    endpointId: request.endpointId,
    isNamedByHost: request.isNamedByHost,
    isTcp: request.isTcp,
    body: request.body,
    fields,
    lines: request.lines,
    requestId: request.requestId,
    tenantId: tenantId === '' ? undefined : tenantId,
    grant: grantOf(check),
    caller,
    vouched: passed === undefined ? named : [...passed, ...(named ?? [])],
  } satisfies Record<keyof EdgeRequest, unknown>
}

function clientFields(check: AccessCheck): Readonly<Fields> {
  const { request, policy } = check
  let { fields } = request
  for (const { fields: left } of check.proofs) {
    if (left !== undefined) fields = fields === request.fields ? left : inBoth(fields, left)
  }
  if (policy.rules.length > 0) fields = withoutReserved(fields, policy.rules)
  if (check.mount !== undefined) fields = withoutNamed(fields, PATH_FIELDS)
  // buildForwardedHead removes the other header that can carry the token.
  if (isInAuthorization(check)) fields = withoutField(fields, 'authorization')
  for (const filter of policy.filters) fields = filter.hide?.(fields) ?? fields
  return fields
}

/**
 * Keeps the headers of `first` whose names are also in `second`, that is, those that neither access
 * method removed.
 */
function inBoth(one: Readonly<Fields>, other: Readonly<Fields>): Fields {
  const names = new Set(other.filter((_, i) => i % 2 === 0))
  return one.filter((_, i) => names.has(one[i - (i % 2)] as string))
}
