import type { Socket } from 'node:net'
import { type Credentials, findCredentials, namesTenant } from '../../auth/credentials.ts'
import { allows } from '../../auth/grant.ts'
import { whenKnown, type Identity } from '../../auth/port-gate.ts'
import type { ProxyGate } from '../../auth/proxy-gate.ts'
import { DENIALS, type Denied as DeniedIdentity } from '../../auth/denial.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { TlsEndpoints } from '../../cluster/tls-endpoints.ts'
import { isField, withoutField, type Fields } from '../../http/fields.ts'
import type { NetworkSet } from '../../net/limits/network-set.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import { ERROR_RESPONSES, badRequest, type ErrorResponse } from '../../net/http/error-response.ts'
import type { ByteRate } from '../upstreams/rate-limiter.ts'
import type { BlockedEndpoints } from '../policy/blocked-endpoints.ts'
import { endpointIdError, routeKeyOf, tenantPrefix } from '../tenants/route-key.ts'
import type { Release, TenantLimit, TenantQuotas } from '../tenants/quotas.ts'
import type { ClientRequest } from '../../net/edge/client-request.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { HostDirectory, HostTarget } from '../policy/host-directory.ts'

/** A request that may be routed. */
export interface Allowed {
  /** Without the token among its fields. */
  readonly request: EdgeRequest
  readonly routeKey: RouteKey
  readonly errorResponse?: undefined
  /** Ends the request's part of the tenant's quota. */
  readonly release: Release
  /** Limits its bytes together with those of the tenant's other requests; undefined: no limit. */
  readonly rate: ByteRate | undefined
}

/** A request that gets a response of Piko's own. */
export interface Denied {
  readonly request: EdgeRequest
  /** The endpoint that the client may use, but not now, or not so. */
  readonly routeKey?: RouteKey
  readonly errorResponse: ErrorResponse
  readonly release?: undefined
}

export type Decision = Allowed | Denied

/** An IPv6 address with a zone and a port. A longer text is no address. */
const ADDRESS_CHARACTERS_MAX = 64

export interface AccessControlOptions {
  readonly gate: ProxyGate
  readonly quotas: TenantQuotas
  /** Whether tenants have endpoints of their own, or share them all. */
  readonly tenantNamespaces: boolean
  /** Endpoints that operators took out of service. */
  readonly blocked: BlockedEndpoints
  /** See ClusterTable.endpointOfLabel. */
  readonly endpointOfLabel: (prefix: string, label: string) => string | undefined
  readonly hosts: HostDirectory
  /** Endpoints whose services have TLS of their own. */
  readonly tlsEndpoints: Pick<TlsEndpoints, 'size' | 'has'>
}

/** RFC 9110 §15.5.20: the client repeats the request on a connection of its own. */
const MISDIRECTED: ErrorResponse = {
  status: 421,
  error: 'this endpoint takes TLS connections that pass through',
  kind: 'request',
}

/** Decides whether a client may send a request to the endpoint that the request names. */
export class AccessControl {
  private readonly options: AccessControlOptions

  constructor(options: AccessControlOptions) {
    this.options = options
  }

  /**
   * Decides at once unless a token has to be verified that was not verified before. Never rejects.
   */
  decide(received: EdgeRequest, socket: Socket, trusted: NetworkSet): Decision | Promise<Decision> {
    const target = received.isNamedByHost ? this.options.hosts.find(received.host) : undefined
    const request = target === undefined ? received : withTarget(received, target)
    if (this.options.gate.isOpen && !namesTenant(request.fields)) {
      const resolved = this.resolved(request, '')
      if (resolved === undefined) return { request, errorResponse: ERROR_RESPONSES.ambiguous }
      return this.admitted(resolved, '')
    }
    const peer = peerAddress(socket)
    const address = trusted.includes(peer) ? clientAddress(request.fields, peer) : peer
    const credentials = findCredentials(request.fields, address)
    return whenKnown(this.identify(credentials, request.host, target?.tenantId), (identity) =>
      this.authorized(request, identity),
    )
  }

  /** Whether a TLS connection may be for an endpoint whose service has the certificate. */
  get hasTlsEndpoints(): boolean {
    return this.options.tlsEndpoints.size > 0
  }

  /**
   * Decides over a TLS connection by the host in its ClientHello. It has no token that Piko could
   * read. Undefined: the host leads to no endpoint whose service has the certificate.
   */
  decideTls(received: EdgeRequest): Decision | undefined {
    const { gate, hosts, tenantNamespaces, tlsEndpoints } = this.options
    const target = hosts.find(received.host)
    const tenantId = target?.tenantId || gate.tenantOf(received.host)
    const request = target === undefined ? received : withTarget(received, target)
    const resolved = this.resolved(request, tenantId)
    if (resolved?.endpointId === undefined) return undefined
    const routeKey = routeKeyOf(tenantNamespaces ? tenantId : '', resolved.endpointId)
    return tlsEndpoints.has(routeKey) ? this.admitted(resolved, tenantId) : undefined
  }

  /** `owner` is the tenant of the host's endpoint, if a rule names one: no other gets through. */
  private identify(
    credentials: Credentials,
    host: string,
    owner = '',
  ): Identity | DeniedIdentity | Promise<Identity | DeniedIdentity> {
    const { gate } = this.options
    if (owner === '') return gate.admit(credentials, host)
    if (credentials.tenantId !== '' && credentials.tenantId !== owner) {
      return gate.refuse({ refused: 'unknown-tenant' })
    }
    return gate.admit({ ...credentials, tenantId: owner }, host)
  }

  private authorized(request: EdgeRequest, identity: Identity | DeniedIdentity): Decision {
    if ('refused' in identity) return { request, errorResponse: DENIALS[identity.refused] }
    const { grant, tenantId, field } = identity
    const resolved = this.resolved(request, tenantId)
    if (resolved === undefined) return { request, errorResponse: ERROR_RESPONSES.ambiguous }
    const { endpointId } = resolved
    if (endpointId === undefined) {
      return { request: resolved, errorResponse: ERROR_RESPONSES.missingEndpoint }
    }
    if (grant !== undefined && !allows(grant, 'connect', endpointId)) {
      const { refused } = this.options.gate.refuse({ refused: 'endpoint-not-permitted' })
      return { request: resolved, errorResponse: DENIALS[refused] }
    }
    // No service may see the token. forwardedHead removes the other field that can carry it.
    const fields =
      field === 'authorization' ? withoutField(resolved.fields, field) : resolved.fields
    return this.admitted({ ...resolved, fields }, tenantId)
  }

  /**
   * The request with the id of the endpoint that its host stands for, so that the endpoint that is
   * authorised is the endpoint that is routed to. Undefined when several ids differ by case only.
   */
  private resolved(request: EdgeRequest, tenantId: string): EdgeRequest | undefined {
    if (!request.isNamedByHost || request.endpointId === undefined) return request
    const { tenantNamespaces, endpointOfLabel } = this.options
    const prefix = tenantPrefix(tenantNamespaces ? tenantId : '')
    const endpointId = endpointOfLabel(prefix, request.endpointId)
    if (endpointId === undefined) return undefined
    return endpointId === request.endpointId ? request : { ...request, endpointId }
  }

  private admitted(request: EdgeRequest, tenantId: string): Decision {
    const { quotas, tenantNamespaces, tlsEndpoints, blocked } = this.options
    const { endpointId } = request
    if (endpointId === undefined) {
      return { request, errorResponse: ERROR_RESPONSES.missingEndpoint }
    }
    const namespace = tenantNamespaces ? tenantId : ''
    // A path can hold any name, also the route key of another tenant's endpoint.
    const error = endpointIdError(endpointId, namespace)
    if (error !== undefined) return { request, errorResponse: badRequest(error) }
    const routeKey = routeKeyOf(namespace, endpointId)
    const denied = (errorResponse: ErrorResponse): Denied => ({ request, routeKey, errorResponse })
    if (blocked.has(routeKey)) return denied(ERROR_RESPONSES.blocked)
    // A browser sends such a request on a connection to another name with the same certificate.
    if (!request.isTcp && tlsEndpoints.has(routeKey)) return denied(MISDIRECTED)
    const release = quotas.beginRequest(tenantId)
    if (typeof release === 'string') return denied(tooMany(release))
    const named = tenantId === '' ? request : { ...request, tenantId }
    return { request: named, routeKey, release, rate: quotas.rateOf(tenantId) }
  }
}

/** The request for the endpoint of its host's rule. */
function withTarget(request: EdgeRequest, { endpointId, hasLabel }: HostTarget): EdgeRequest {
  return { ...request, endpointId, isNamedByHost: hasLabel }
}

function tooMany(limit: TenantLimit): ErrorResponse {
  return { status: 429, error: `too many ${limit} of the tenant`, kind: 'request' }
}

/**
 * The client's address for logs, and for the limits of token verification. Behind a trusted load
 * balancer it is the last address of X-Forwarded-For: the client that connected to the balancer.
 */
export function clientAddress(fields: Readonly<Fields>, proxyAddress: string): string {
  let last = ''
  for (let i = 0; i < fields.length; i += 2) {
    if (isField(fields[i] as string, 'x-forwarded-for')) last = fields[i + 1] as string
  }
  const client = last.slice(last.lastIndexOf(',') + 1).trim()
  return client === '' || client.length > ADDRESS_CHARACTERS_MAX ? proxyAddress : client
}

/**
 * Calls `goOn` with the decision, unless the request is over by then: the connection is closed, or
 * the rest of the request was malformed.
 */
export async function onceDecided(
  request: Pick<ClientRequest, 'begin' | 'refuse'>,
  decision: Promise<Decision>,
  goOn: (decided: Decision) => void,
): Promise<void> {
  let isOver = false
  request.begin({
    clientDone: () => {
      isOver = true
    },
    refuse: (errorResponse) => {
      isOver = true
      request.refuse(errorResponse)
    },
  })
  const decided = await decision
  if (isOver) decided.release?.()
  else goOn(decided)
}
