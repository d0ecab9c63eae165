import { TARGET_FIELD } from '../../announcement/header-fields.ts'
import { parseTarget, TARGET_FORMS } from '../../announcement/target.ts'
import type { TargetHeader } from '../../announcement/target-header.ts'
import { fieldValue } from '../../http/fields.ts'
import { badRequest, type LocalReply, requestError } from '../../net/http/local-reply.ts'
import { AllowList } from '../../net/limits/allow-list.ts'
import { formatHostPort } from '../../std/host-port.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'

/**
 * The target that an admitted TCP connection asks for, or the reason why it may not; undefined
 * without one. The node resolves no name: a token has to list the target as it is written.
 */
export function askedTarget(
  { fields, grant, caller }: EdgeRequest,
  clientAddress: string,
): TargetHeader | LocalReply | undefined {
  const written = fieldValue(fields, TARGET_FIELD)
  if (written === undefined) return undefined
  const target = parseTarget(written)
  if (target === undefined) return badRequest(`invalid target: use ${TARGET_FORMS}`)
  if (grant?.targets !== undefined && !new AllowList(grant.targets).lists(target)) {
    return requestError(403, `the token does not permit the target ${formatHostPort(target)}`)
  }
  const subject = caller?.subject ?? grant?.subject
  return {
    target,
    caller: subject === undefined ? clientAddress : `${clientAddress} as ${subject}`,
  }
}
