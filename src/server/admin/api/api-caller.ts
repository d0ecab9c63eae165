import type { Identity } from '../../../auth/port-gate.ts'
import {
  isLocalRequest,
  isOfForeignPage,
  type OriginRequest,
} from '../../../net/http/request-origin.ts'
import { ApiError, type Scope } from './operation.ts'

export interface CallerRules {
  /** Whether the port asks for no token. */
  readonly isOpen: boolean
  /** Whether the port is bound to a loopback address. */
  readonly isLoopbackPort: boolean
}

const FOREIGN_PAGE =
  'pages of other sites may not use the API; a proxy before this port has to keep Host'

const OPEN_PORT =
  'the admin port has no admin.auth and is open to other machines, so it refuses this to every ' +
  'caller, also on its own machine: set admin.bind_addr to a loopback address'
const NOT_DIRECT =
  'without admin.auth this needs a direct request, and this one came through a proxy or by ' +
  'another name than localhost: use localhost or 127.0.0.1 in the URL'

/**
 * Why the caller may not use an operation of this scope; undefined when it may. Tokens were checked
 * before. Without keys every host that reaches the port is a caller, so that operations that show
 * requests or change something are for this machine only.
 */
export function callerError(
  request: OriginRequest,
  scope: Scope,
  { isOpen, isLoopbackPort }: CallerRules,
): ApiError | undefined {
  if (isOfForeignPage(request)) return new ApiError(403, FOREIGN_PAGE)
  if (scope === 'read' || !isOpen || (isLoopbackPort && isLocalRequest(request))) return undefined
  const need = scope === 'write' ? 'with the claim piko.admin: write' : 'that reads'
  const cause = isLoopbackPort ? NOT_DIRECT : OPEN_PORT
  return new ApiError(403, `${cause}, or set admin.auth and send a token ${need}`)
}

/** The caller as the audit log names it. */
export function callerFields({ grant, tenantId }: Identity): Readonly<Record<string, string>> {
  if (grant === undefined) return { caller: 'local' }
  const { subject, tokenId } = grant
  return {
    caller: subject ?? 'token without sub',
    ...(tokenId !== undefined && { 'token-id': tokenId }),
    ...(tenantId !== '' && { 'tenant-id': tenantId }),
  }
}
