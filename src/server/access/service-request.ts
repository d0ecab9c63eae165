import { type Fields, withoutField } from '../../http/fields.ts'
import { PATH_FIELDS } from '../../http/request-path.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { AccessCheck } from './access-check.ts'
import { callerFields, withoutNamed, withoutReserved } from './caller-fields.ts'
import { grantOf, isInAuthorization } from './port-token.ts'

/**
 * An admitted request as its service gets it: without credentials of Piko's, without the fields
 * that no client may set, and with those that name the caller.
 */
export function serviceRequest(check: AccessCheck): EdgeRequest {
  const { request, policy, token, tenantId, caller, proofs } = check
  const fields = clientFields(check)
  if (fields === request.fields && token === undefined && tenantId === '' && proofs.length === 0) {
    return request
  }
  const passed = proofs.find(({ serviceFields }) => serviceFields)?.serviceFields
  const named = policy.rules.length === 0 ? undefined : callerFields(caller)
  // Member by member: a spread that adds members costs more than all else that a rule does.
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
  // forwardedHead removes the other field that can carry the token.
  if (isInAuthorization(check)) fields = withoutField(fields, 'authorization')
  for (const filter of policy.filters) fields = filter.hide?.(fields) ?? fields
  return fields
}

/** The fields of `one` whose names `other` has, too: what neither of two methods has removed. */
function inBoth(one: Readonly<Fields>, other: Readonly<Fields>): Fields {
  const names = new Set(other.filter((_, i) => i % 2 === 0))
  return one.filter((_, i) => names.has(one[i - (i % 2)] as string))
}
