import { type LocalReply, requestError } from '#io/net/http/local-reply.ts'
import { CidrSet } from '#io/net/limits/cidr-set.ts'
import type { AccessRequest, Verdict } from './access-request.ts'
import type { AccessRule } from './rules/settings.ts'

/** A TCP port that forwards to one endpoint. Its clients present no credentials. */
export interface TcpPort {
  readonly endpointId: string
  /** Empty if there is no tenant. */
  readonly tenantId: string
  /**
   * For a tenant created at run time, identifies this instance of it. The value changes if the
   * tenant is deleted and recreated with the same id.
   */
  readonly incarnation?: string | undefined
  readonly networks: readonly string[]
  readonly isPublic: boolean
  /** When the port expires (Unix time in ms). Undefined if it never does. */
  readonly untilMs?: number | undefined
}

/**
 * Returns the current state of the port on which a connection arrived, or undefined once the port
 * is closed.
 */
export type PortLookup = () => TcpPort | undefined

const PORT_CLOSED = requestError(403, 'the port is closed')
const ADDRESS_NOT_ALLOWED = requestError(403, 'the port takes no connections from this address')
const CLAIMS_REQUIRED = {
  ...requestError(403, 'the rule asks for claims, which no client of a port has'),
  message:
    "the endpoint's access rule requires token claims, which clients of a TCP port cannot send",
}
export const HTTP_SERVICE_DENIED = {
  ...requestError(
    403,
    'the rule names callers to a web server, so a port leads only to a connected TCP or TLS agent',
  ),
  message:
    "the endpoint's access rule passes the caller's identity in HTTP headers, which clients of a " +
    'TCP port could forge; connect a TCP or TLS agent to the endpoint first',
}

const cidrsByPort = new WeakMap<TcpPort, CidrSet>()

/**
 * Whether the port admits clients without a token, because it is public or has an IP allowlist.
 * Clients of any other port are treated as unauthenticated.
 */
export function authorizesClients({ isPublic, networks }: TcpPort): boolean {
  return isPublic || networks.length > 0
}

/**
 * Rejects the connection unless the port still forwards to the requested endpoint and allows the
 * client IP.
 */
export function checkPortAccess(port: TcpPort | undefined, accessRequest: AccessRequest): Verdict {
  const { request, tenantId, clientAddress, isAddressUnverified } = accessRequest
  if (port === undefined || port.endpointId !== request.endpointId) return PORT_CLOSED
  if (port.tenantId !== tenantId) return PORT_CLOSED
  if (port.networks.length === 0) return undefined
  let allowedCidrs = cidrsByPort.get(port)
  if (allowedCidrs === undefined) cidrsByPort.set(port, (allowedCidrs = new CidrSet(port.networks)))
  return !isAddressUnverified && allowedCidrs.includes(clientAddress)
    ? undefined
    : ADDRESS_NOT_ALLOWED
}

/**
 * Checks whether a TCP port's clients may skip the token that an access rule requires. The
 * exemption is denied if the service could be a web server. A web server trusts Piko's identity
 * headers, which a raw TCP client could forge.
 */
export function checkTokenExemption(
  rule: AccessRule,
  mayBeHttp: boolean,
): (LocalReply & { readonly message: string }) | undefined {
  if (rule.claims.length > 0) return CLAIMS_REQUIRED
  return mayBeHttp ? HTTP_SERVICE_DENIED : undefined
}
