import { isIP } from 'node:net'
import type { AgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import { parseHosts } from '#core/protocol/claimed-hosts.ts'
import {
  HOSTS_HEADER,
  KEEP_ALIVE_HEADER,
  RESUME_KEY_HEADER,
  UPDATE_STATUS_HEADER,
} from '#core/protocol/piko-headers.ts'
import { findCredentials, type Credentials } from '#io/auth/gates/credentials.ts'
import { DENIALS, denyEndpoint } from '#io/auth/gates/denial.ts'
import { allowsEndpoint } from '#io/auth/tokens/grant.ts'
import { ANY_HOST, coversHost } from '#io/auth/tokens/host-grant.ts'
import { whenResolved, type Identity, type PortGate } from '#io/auth/gates/port-gate.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { headerListItems } from '#core/http/headers.ts'
import type { LocalRequest } from '#io/net/edge/local-request.ts'
import type { OriginCheck } from '#io/net/http/origin-check.ts'
import { wrongPortResponse } from '#io/net/http/port-routes.ts'
import { withPeerPort, peerAddress } from '#io/net/socket/peer-address.ts'
import { clientNetwork } from '#std/client-network.ts'
import type { EndpointPolicies } from '../../ingress/access/endpoint-policy.ts'
import type { Release, TenantQuotas } from '../../base/tenants/quotas.ts'
import type { TenantDirectory } from '../../base/tenants/tenant-directory.ts'
import { validateEndpointId } from '#io/net/endpoint-id.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { supportsMakeBeforeBreak, type AgentAnnouncements } from './agent-announcements.ts'
import type { Placement } from '../rebalancing/placement.ts'
import { computeTokenSchedule } from '../token-expiry.ts'
import type { TunnelLimits } from './tunnel-limits.ts'
import type { TunnelSet } from '../tunnel-set.ts'
import type { AdmittedToken } from '../tunnel-token.ts'
import type { UpstreamError } from './upstream-errors.ts'
import { toListenerAddress } from '#io/mux/resume/path-request.ts'
import { parseKeepAlive } from '#core/protocol/idle-keep-alive.ts'

/** The listener registration route, and its legacy alias. */
const LISTENER_ROUTE = /^\/(?:piko\/v1\/upstream|pico\/v1\/listener)\/([^/?]+)(?:\?.*)?$/

/** The length of the longest DNS name with a port. */
const HOST_LENGTH_MAX = 259

/** A listener that is authorized to register for an endpoint. */
export interface AuthorizedListener {
  readonly endpointId: string
  /** The hosts that the listener claims for the endpoint (x-piko-hosts). */
  readonly hosts: readonly string[]
  readonly identity: Identity
}

/** An accepted listener, as described by its handshake request. */
export interface Registration extends AdmittedToken {
  /** The endpoint id as the listener sent it. */
  readonly endpointId: string
  readonly hosts: readonly string[]
  readonly routeKey: RouteKey
  /** Empty if there is no tenant. */
  readonly tenantId: string
  /** Whether the listener renews its token over the open tunnel. */
  readonly supportsTokenRenewal: boolean
  /** The encoded update status. Undefined unless the agent has automatic updates. */
  readonly updateReport: string | undefined
  /** The client IP, as reported by trusted proxies. */
  readonly clientIp: string
  /** The client's source port, or 0 behind a proxy that reports only the IP. */
  readonly clientPort: number
  /** The Host header, which shows who still dials a former domain. */
  readonly dialedHost: string | undefined
  readonly announcement: AgentAnnouncement
  /** Set if the listener resumes connections. */
  readonly resumeAddress: string | undefined
  /** The granted idle ping interval, if the listener requested one. */
  readonly keepAliveMs: number | undefined
  readonly isMakeBeforeBreak: boolean
  /**
   * Whether the listener wants tunnels to more nodes than are currently live. It is asked to
   * reconnect when a node joins.
   */
  readonly wantsMoreNodes: boolean
  /** Whether this tunnel replaces one that is being drained. */
  readonly isReplacement: boolean
  /** Releases the tunnel's slot in its tenant's quota. Idempotent. */
  readonly release: Release
}

export interface HandshakeOptions {
  readonly gate: PortGate
  /** Decides which web origins may register. */
  readonly originCheck: OriginCheck
  readonly quotas: TenantQuotas
  readonly tenants: Pick<TenantDirectory, 'getNamespace'>
  /** The hosts that each tenant's listeners may claim. */
  readonly tenantHosts: { get(tenantId: string): readonly string[] | undefined }
  /** The hosts at which listeners dial the proxy port. No listener may claim them. */
  readonly agentHosts?: () => readonly string[]
  readonly policies: Pick<EndpointPolicies, 'checkListener'>
  readonly placement: Placement
  readonly tunnels: TunnelSet
  readonly limits: TunnelLimits
  readonly announcements: AgentAnnouncements
  readonly isResumeEnabled: boolean
  readonly maxKeepAliveMs: number
}

/**
 * Decides whether to accept a tunnel request, checking in this order:
 *
 *     authorize   endpoint ─▶ origin ─▶ token, tenant ─▶ permission to listen
 *     register    node draining ─▶ placement ─▶ tunnel limits ─▶ tenant quota
 *
 * A listener does not count against any limit until it is authorized.
 */
export class Handshake {
  private readonly options: HandshakeOptions
  private isDraining = false

  constructor(options: HandshakeOptions) {
    this.options = options
  }

  /** Starts draining: new listeners get a 503, so that they connect to another node. */
  startDraining(): void {
    this.isDraining = true
  }

  /** Cancels draining: new listeners are accepted again. */
  stopDraining(): void {
    this.isDraining = false
  }

  /** Authorizes a listener for its endpoint, or returns the error to send. */
  authorize(
    request: LocalRequest,
    clientIp: string,
  ): AuthorizedListener | UpstreamError | Promise<AuthorizedListener | UpstreamError> {
    const endpointId = parseEndpointId(request.url)
    if (typeof endpointId !== 'string') return endpointId
    const originError = this.options.originCheck.validate(request)
    if (originError !== undefined) return { status: 403, error: originError }
    const credentials = findCredentials(request.rawHeaders, clientIp)
    return this.admit(credentials, endpointId, parseHosts(request.headers[HOSTS_HEADER]))
  }

  /** Authorizes a renewed token on an open tunnel, using the same rules as the handshake. */
  reauthorize(
    { endpointId, hosts, routeKey, tenantId, clientIp }: Registration,
    authorization: string,
  ): AdmittedToken | UpstreamError | Promise<AdmittedToken | UpstreamError> {
    // Verify renewed tokens in a separate queue. Otherwise a flood of bad handshakes from the same
    // address could delay the renewal until the tunnel closes.
    const queueKey = `tunnels of ${clientNetwork(clientIp)}`
    const credentials = { ...findCredentials(['authorization', authorization], queueKey), tenantId }
    return whenResolved(this.admit(credentials, endpointId, hosts), (listener) => {
      if ('error' in listener) return listener
      if (listener.identity.tenantId !== tenantId) return DENIALS['unknown-tenant']
      return (
        this.options.policies.checkListener(routeKey, listener.identity) ??
        this.toAdmittedToken(listener.identity)
      )
    })
  }

  /**
   * Verifies a listener's token, endpoint and host claims. `hosts` is undefined if the host list is
   * malformed.
   */
  private admit(
    credentials: Credentials,
    endpointId: string,
    hosts: readonly string[] | undefined,
  ): AuthorizedListener | UpstreamError | Promise<AuthorizedListener | UpstreamError> {
    const { gate } = this.options
    return whenResolved(gate.admit(credentials), (identity) => {
      if ('refused' in identity) return DENIALS[identity.refused]
      const { grant, tenantId } = identity
      if (grant !== undefined && !allowsEndpoint(grant, 'listen', endpointId)) {
        return DENIALS[gate.refuse(denyEndpoint(grant, 'listen', endpointId)).refused]
      }
      const error = validateEndpointId(endpointId, this.options.tenants.getNamespace(tenantId))
      if (error !== undefined) return { status: 400, error }
      if (hosts === undefined) return { status: 400, error: `invalid ${HOSTS_HEADER}` }
      return this.checkHostClaims(hosts, identity) ?? { endpointId, hosts, identity }
    })
  }

  /**
   * Counts the tunnel against its tenant's quota, or returns why this node cannot accept it now.
   * The registration's `release` frees the slot.
   */
  register(
    request: LocalRequest,
    { endpointId, hosts, identity }: AuthorizedListener,
    clientIp: string,
  ): Registration | UpstreamError {
    const { placement, limits, announcements, quotas, policies } = this.options
    const { tenantId } = identity
    const logFields = { 'endpoint-id': endpointId, 'client-ip': clientIp }
    const announcement = announcements.read(request.headers, logFields)
    const routeKey = toRouteKey(this.options.tenants.getNamespace(tenantId), endpointId)
    placement.recordDial(request.headers)
    const filterReply = policies.checkListener(routeKey, identity)
    if (filterReply !== undefined) return filterReply
    const redirectReason = this.findRedirectReason(request, routeKey, announcement)
    if (redirectReason !== undefined) {
      const headers = placement.redirectHeaders(this.isDraining)
      return { status: 503, error: redirectReason, headers }
    }
    const limitError = limits.checkLimits(clientIp)
    if (limitError !== undefined) return limitError
    const release = quotas.openTunnel(tenantId, endpointId)
    if (typeof release === 'string') {
      return { status: 429, error: `too many ${release} of the tenant` }
    }
    const token = this.toAdmittedToken(identity)
    const resumeKey = this.options.isResumeEnabled && request.headers[RESUME_KEY_HEADER]
    return {
      endpointId,
      hosts,
      routeKey,
      tenantId,
      ...token,
      updateReport: request.headers[UPDATE_STATUS_HEADER]?.toString(),
      supportsTokenRenewal:
        (announcement.features.has('renews-token') && Number.isFinite(token.expiresAtMs)) ||
        (announcement.features.has('renews-on-request') && token.grant?.keyLease !== undefined),
      clientIp,
      clientPort: withPeerPort(request.socket, clientIp).port,
      dialedHost: request.headers.host?.slice(0, HOST_LENGTH_MAX),
      announcement,
      resumeAddress: typeof resumeKey === 'string' ? toListenerAddress(resumeKey) : undefined,
      keepAliveMs: parseKeepAlive(request.headers[KEEP_ALIVE_HEADER], this.options.maxKeepAliveMs),
      isMakeBeforeBreak: supportsMakeBeforeBreak(request.headers, announcement),
      wantsMoreNodes: placement.wantsMoreNodes(request.headers),
      isReplacement: placement.isReplacement(request.headers),
      release,
    }
  }

  /**
   * Re-acquires quota for a tunnel that released it while unresponsive. Returns undefined if the
   * node is draining or a limit is reached.
   */
  readmit({ tenantId, endpointId, clientIp }: Registration): Release | undefined {
    const { limits, quotas } = this.options
    if (this.isDraining || limits.checkLimits(clientIp) !== undefined) return undefined
    const release = quotas.openTunnel(tenantId, endpointId)
    return typeof release === 'string' ? undefined : release
  }

  private toAdmittedToken(identity: Identity): AdmittedToken {
    return {
      grant: identity.grant,
      ...computeTokenSchedule(this.options.gate.getExpiryMs(identity)),
    }
  }

  /**
   * Checks that the listener may claim these hosts. The token must permit each host. Tenants sign
   * their own tokens, so their hosts must also be allowed by the node's configuration.
   */
  private checkHostClaims(
    hosts: readonly string[],
    { grant, tenantId }: Identity,
  ): UpstreamError | undefined {
    if (hosts.length === 0) return undefined
    if (grant === undefined) {
      return { status: 403, error: 'hosts can be claimed with a token only: set upstream.auth' }
    }
    const tenantHostPatterns =
      tenantId === '' ? ANY_HOST : (this.options.tenantHosts.get(tenantId) ?? [])
    const agentHosts = this.options.agentHosts?.() ?? []
    const deniedHost = hosts.find(
      (host) =>
        agentHosts.includes(host) ||
        !coversHost(grant.hosts, host) ||
        !coversHost(tenantHostPatterns, host),
    )
    return deniedHost === undefined
      ? undefined
      : { status: 403, error: `host not permitted: ${deniedHost}` }
  }

  private findRedirectReason(
    { headers }: LocalRequest,
    routeKey: RouteKey,
    { listenerId }: AgentAnnouncement,
  ): string | undefined {
    if (this.isDraining) return 'node is leaving'
    const { placement, tunnels } = this.options
    return placement.findRedirectReason(headers, { routeKey, listenerId }, tunnels)
  }
}

/** Returns the percent-decoded endpoint id from the path, or the error to send. */
function parseEndpointId(url: string): string | UpstreamError {
  const segment = LISTENER_ROUTE.exec(url)?.[1]
  if (segment === undefined) {
    return wrongPortResponse('upstream', url) ?? { status: 404, error: 'not found' }
  }
  return decodeEndpointId(segment, '')
}

/** Decodes a path segment, and validates it as an endpoint id in the tenant namespace. */
export function decodeEndpointId(segment: string, namespace: string): string | UpstreamError {
  try {
    const endpointId = decodeURIComponent(segment)
    const error = validateEndpointId(endpointId, namespace)
    return error === undefined ? endpointId : { status: 400, error }
  } catch {
    return { status: 400, error: 'endpoint id is not valid percent-encoding' }
  }
}

/**
 * Returns the IP address by which an agent detects that it has moved. An untrusted proxy's
 * X-Forwarded-For counts too, since a forged one misleads only its sender. Otherwise a load
 * balancer with several source addresses would make every outage look like a move.
 */
export function getObservedIp({ socket, rawHeaders }: LocalRequest, clientIp: string): string {
  if (clientIp !== peerAddress(socket)) return clientIp
  const forwardedIp = headerListItems(rawHeaders, 'x-forwarded-for').at(-1) ?? ''
  return isIP(forwardedIp) === 0 ? clientIp : forwardedIp
}
