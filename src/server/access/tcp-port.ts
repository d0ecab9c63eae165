import { type LocalReply, requestError } from '../../net/http/local-reply.ts'
import { NetworkSet } from '../../net/limits/network-set.ts'
import type { AccessRequest, Verdict } from './access-request.ts'
import type { AccessRule } from './rules/settings.ts'

/** A TCP port that leads to one endpoint. Its clients show no credentials. */
export interface TcpPort {
  readonly endpointId: string
  /** '' without a tenant. */
  readonly tenantId: string
  /** Tells a tenant that was made at run time from a later one with its id. */
  readonly incarnation?: string | undefined
  readonly networks: readonly string[]
  readonly isPublic: boolean
  /** In milliseconds since 1970; undefined for never. */
  readonly untilMs?: number | undefined
}

/** The port by which a connection has come, as it is now; undefined after its end. */
export type PortLookup = () => TcpPort | undefined

const ENDED = requestError(403, 'the port is closed')
const OTHER_NETWORK = requestError(403, 'the port takes no connections from this address')
const NEEDS_CLAIMS = requestError(403, 'the rule asks for claims, which no client of a port has')
const MAY_BE_HTTP = requestError(
  403,
  'the rule names callers to a web server, so a port leads only to a connected TCP or TLS agent',
)

const networkSets = new WeakMap<TcpPort, NetworkSet>()

/** Whether the port stands in for a token. The clients of any other port are anonymous. */
export function namesClients({ isPublic, networks }: TcpPort): boolean {
  return isPublic || networks.length > 0
}

/** Whether the port still leads to what is asked for, and is open to the client's address. */
export function portRefusal(port: TcpPort | undefined, asked: AccessRequest): Verdict {
  const { request, tenantId, clientAddress, isDoubtful } = asked
  if (port === undefined || port.endpointId !== request.endpointId) return ENDED
  if (port.tenantId !== tenantId) return ENDED
  if (port.networks.length === 0) return undefined
  let networks = networkSets.get(port)
  if (networks === undefined) networkSets.set(port, (networks = new NetworkSet(port.networks)))
  return !isDoubtful && networks.includes(clientAddress) ? undefined : OTHER_NETWORK
}

/**
 * Why a port cannot stand in for the token that a rule asks for. Under such a rule a web server
 * believes the headers that name the caller, and a client that sends raw bytes could write them.
 */
export function standInRefusal(rule: AccessRule, mayBeHttp: boolean): LocalReply | undefined {
  if (rule.claims.length > 0) return NEEDS_CLAIMS
  return mayBeHttp ? MAY_BE_HTTP : undefined
}
