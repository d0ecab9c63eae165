import type { AgentAnnouncement } from '../../protocol/agent-announcement.ts'
import { parseHosts } from '../../protocol/claimed-hosts.ts'
import { HOSTS_FIELD } from '../../protocol/header-fields.ts'
import { findCredentials, type Credentials } from '../../auth/credentials.ts'
import { DENIALS, notPermitted } from '../../auth/denial.ts'
import { allows } from '../../auth/grant.ts'
import { ANY_HOST, covers } from '../../auth/host-grant.ts'
import { whenKnown, type Identity, type PortGate } from '../../auth/port-gate.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { LocalRequest } from '../../net/edge/local-request.ts'
import type { OriginCheck } from '../../net/http/origin-check.ts'
import { wrongPortResponse } from '../../net/http/port-routes.ts'
import { withPeerPort } from '../../net/socket/peer-address.ts'
import { clientNetwork } from '../../std/client-network.ts'
import type { EndpointPolicies } from '../access/endpoint-policy.ts'
import type { Release, TenantQuotas } from '../tenants/quotas.ts'
import type { TenantDirectory } from '../tenants/tenant-directory.ts'
import { endpointIdError } from '../../net/endpoint-id.ts'
import { routeKeyOf } from '../tenants/route-key.ts'
import { movesFirst, type AgentAnnouncements } from './agent-announcements.ts'
import type { Placement } from './placement.ts'
import { tokenTerm } from './token-expiry.ts'
import type { TunnelLimits } from './tunnel-limits.ts'
import type { TunnelSet } from './tunnel-set.ts'
import type { AdmittedToken } from './tunnel-token.ts'
import type { UpstreamError } from './upstream-errors.ts'

/** The route that listeners register at, and the protocol's first name for it. */
const LISTENER_ROUTE = /^\/(?:piko\/v1\/upstream|pico\/v1\/listener)\/([^/?]+)(?:\?.*)?$/

/** A listener that may register for the endpoint. */
export interface Authorized {
  readonly endpointId: string
  /** Hosts that lead to the endpoint (x-piko-hosts). */
  readonly hosts: readonly string[]
  readonly identity: Identity
}

/** A listener that gets a tunnel, as it is known from its request. */
export interface Registration extends AdmittedToken {
  /** As the listener names it. */
  readonly endpointId: string
  readonly hosts: readonly string[]
  /** The name that nodes route by. */
  readonly routeKey: RouteKey
  /** '' outside of tenants. */
  readonly tenantId: string
  /** The listener sends fresh tokens on the tunnel. */
  readonly renewsToken: boolean
  /** As trusted proxies name it. */
  readonly clientIp: string
  /** 0 behind a proxy that names the address alone. */
  readonly clientPort: number
  readonly agent: AgentAnnouncement
  readonly movesFirst: boolean
  /** The listener wants to be asked to dial again when there are more nodes. */
  readonly isSoleTunnel: boolean
  /** The tunnel replaces one that its node asked the listener to leave. */
  readonly isMove: boolean
  /** Ends the tunnel's count against the limits of its tenant; idempotent. */
  readonly release: Release
}

export interface HandshakeOptions {
  readonly gate: PortGate
  /** Which web pages may register. */
  readonly origins: OriginCheck
  readonly quotas: TenantQuotas
  readonly tenants: Pick<TenantDirectory, 'namespaceOf'>
  /** The hosts that the listeners of each tenant may claim. */
  readonly tenantHosts: { get(tenantId: string): readonly string[] | undefined }
  /** The host under which listeners dial the proxy port. None may claim it. */
  readonly agentHost?: () => string | undefined
  readonly policies: Pick<EndpointPolicies, 'listenerRefusal'>
  readonly placement: Placement
  readonly tunnels: TunnelSet
  readonly limits: TunnelLimits
  readonly announcements: AgentAnnouncements
}

/**
 * Decides about a request for a tunnel, in this order:
 *
 *     authorize   endpoint? ─▶ web page? ─▶ token, tenant ─▶ may listen there?
 *     register    node stays? ─▶ another node? ─▶ limits of tunnels ─▶ limits of the tenant
 *
 * A listener takes no place under a limit before it is authorized.
 */
export class Handshake {
  private readonly options: HandshakeOptions
  private isLeaving = false

  constructor(options: HandshakeOptions) {
    this.options = options
  }

  /** From now on listeners are sent to other nodes. */
  leave(): void {
    this.isLeaving = true
  }

  /** Undoes `leave`. */
  stay(): void {
    this.isLeaving = false
  }

  /** The endpoint that the listener may register for, or the reason why it may not. */
  authorize(
    request: LocalRequest,
    clientIp: string,
  ): Authorized | UpstreamError | Promise<Authorized | UpstreamError> {
    const endpointId = endpointOf(request.url)
    if (typeof endpointId !== 'string') return endpointId
    const foreignOrigin = this.options.origins.refusal(request)
    if (foreignOrigin !== undefined) return { status: 403, error: foreignOrigin }
    const credentials = findCredentials(request.rawHeaders, clientIp)
    return this.admit(credentials, endpointId, parseHosts(request.headers[HOSTS_FIELD]))
  }

  /** Decides about the next token of an open tunnel, by the rules for its first one. */
  reauthorize(
    { endpointId, hosts, routeKey, tenantId, clientIp }: Registration,
    authorization: string,
  ): AdmittedToken | UpstreamError | Promise<AdmittedToken | UpstreamError> {
    // A line of its own: bad tokens that others dial with from this address must not end a tunnel.
    const line = `tunnels of ${clientNetwork(clientIp)}`
    const credentials = { ...findCredentials(['authorization', authorization], line), tenantId }
    return whenKnown(this.admit(credentials, endpointId, hosts), (authorized) => {
      if ('error' in authorized) return authorized
      if (authorized.identity.tenantId !== tenantId) return DENIALS['unknown-tenant']
      return this.options.policies.listenerRefusal(routeKey) ?? this.tokenOf(authorized.identity)
    })
  }

  /** `hosts` is undefined when the listener's list is malformed. */
  private admit(
    credentials: Credentials,
    endpointId: string,
    hosts: readonly string[] | undefined,
  ): Authorized | UpstreamError | Promise<Authorized | UpstreamError> {
    const { gate } = this.options
    return whenKnown(gate.admit(credentials), (identity) => {
      if ('refused' in identity) return DENIALS[identity.refused]
      const { grant, tenantId } = identity
      if (grant !== undefined && !allows(grant, 'listen', endpointId)) {
        return DENIALS[gate.refuse(notPermitted(grant, 'listen', endpointId)).refused]
      }
      const error = endpointIdError(endpointId, this.options.tenants.namespaceOf(tenantId))
      if (error !== undefined) return { status: 400, error }
      if (hosts === undefined) return { status: 400, error: `invalid ${HOSTS_FIELD}` }
      return this.refusalOfHosts(hosts, identity) ?? { endpointId, hosts, identity }
    })
  }

  /**
   * Counts the tunnel against the limits of its tenant, or gives the reason why this node does not
   * take it now. `release` of the registration ends the count.
   */
  register(
    request: LocalRequest,
    { endpointId, hosts, identity }: Authorized,
    clientIp: string,
  ): Registration | UpstreamError {
    const { placement, limits, announcements, quotas, policies } = this.options
    const { tenantId } = identity
    const about = { 'endpoint-id': endpointId, 'client-ip': clientIp }
    const agent = announcements.read(request.headers, about)
    const routeKey = routeKeyOf(this.options.tenants.namespaceOf(tenantId), endpointId)
    placement.dialled(request.headers)
    const filtered = policies.listenerRefusal(routeKey)
    if (filtered !== undefined) return filtered
    const elsewhere = this.whyElsewhere(request, routeKey, agent)
    if (elsewhere !== undefined) {
      const fields = placement.elsewhereFields(this.isLeaving)
      return { status: 503, error: elsewhere, fields }
    }
    const excess = limits.refusal(clientIp)
    if (excess !== undefined) return excess
    const release = quotas.openTunnel(tenantId, endpointId)
    if (typeof release === 'string') {
      return { status: 429, error: `too many ${release} of the tenant` }
    }
    const token = this.tokenOf(identity)
    return {
      endpointId,
      hosts,
      routeKey,
      tenantId,
      ...token,
      renewsToken: agent.features.has('renews-token') && Number.isFinite(token.expiresAtMs),
      clientIp,
      clientPort: withPeerPort(request.socket, clientIp).port,
      agent,
      movesFirst: movesFirst(request.headers, agent),
      isSoleTunnel: placement.isShortOfNodes(request.headers),
      isMove: placement.isMove(request.headers),
      release,
    }
  }

  /** Like `register`, for a tunnel that gave its place up. Undefined: there is none for it now. */
  readmit({ tenantId, endpointId, clientIp }: Registration): Release | undefined {
    const { limits, quotas } = this.options
    if (this.isLeaving || limits.refusal(clientIp) !== undefined) return undefined
    const release = quotas.openTunnel(tenantId, endpointId)
    return typeof release === 'string' ? undefined : release
  }

  private tokenOf(identity: Identity): AdmittedToken {
    return { grant: identity.grant, ...tokenTerm(this.options.gate.expiryOf(identity)) }
  }

  /** Only a token can permit a host. Tenants sign theirs, so the node's settings limit them. */
  private refusalOfHosts(
    hosts: readonly string[],
    { grant, tenantId }: Identity,
  ): UpstreamError | undefined {
    if (hosts.length === 0) return undefined
    if (grant === undefined) {
      return { status: 403, error: 'hosts can be claimed with a token only: set upstream.auth' }
    }
    const ofTenant = tenantId === '' ? ANY_HOST : (this.options.tenantHosts.get(tenantId) ?? [])
    const agentHost = this.options.agentHost?.()
    const denied = hosts.find(
      (host) => host === agentHost || !covers(grant.hosts, host) || !covers(ofTenant, host),
    )
    return denied === undefined
      ? undefined
      : { status: 403, error: `host not permitted: ${denied}` }
  }

  private whyElsewhere(
    { headers }: LocalRequest,
    routeKey: RouteKey,
    { listenerId }: AgentAnnouncement,
  ): string | undefined {
    if (this.isLeaving) return 'node is leaving'
    const { placement, tunnels } = this.options
    return placement.whyElsewhere(headers, { routeKey, listenerId }, tunnels)
  }
}

/** The endpoint that the path names, percent-decoded; else the reason why there is none. */
function endpointOf(url: string): string | UpstreamError {
  const segment = LISTENER_ROUTE.exec(url)?.[1]
  if (segment === undefined) {
    return wrongPortResponse('upstream', url) ?? { status: 404, error: 'not found' }
  }
  try {
    const endpointId = decodeURIComponent(segment)
    const error = endpointIdError(endpointId, '')
    return error === undefined ? endpointId : { status: 400, error }
  } catch {
    return { status: 400, error: 'endpoint id is not valid percent-encoding' }
  }
}
