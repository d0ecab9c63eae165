import type { Socket } from 'node:net'
import { type RawHeaders, headerValues, withoutHeader } from '#core/http/headers.ts'
import { isListing, type PathMapper, withUncompressedListing } from '#io/net/http/multi-status.ts'
import { buildProxyHeader } from '#io/net/socket/peer-address.ts'
import type { ListenerSelector } from '../ingress/balancing/listener-selector.ts'
import type { ListenerSelectors } from '../ingress/balancing/listener-selectors.ts'
import { withoutMcpTag } from '../ingress/balancing/session-headers.ts'
import { callerName, type EdgeRequest, supportsResume } from '../ingress/edge/edge-request.ts'
import { buildForwardedHead, getEffectivePolicy } from '../ingress/edge/forwarded-head.ts'
import {
  type HostConfinement,
  withClientLocation,
  withHost,
} from '../ingress/hosts/host-confinement.ts'
import { type Mount, toMountedRequest } from '../ingress/hosts/host-paths.ts'
import {
  createListingMapper,
  type ForwardedUrl,
  withPrefixedLocation,
} from '../ingress/hosts/prefixed-urls.ts'
import type { Route } from './routing/attempts.ts'
import type { AccessDecision } from '../ingress/access/access-control.ts'
import {
  type Client,
  clientUsesTls,
  type TrustedProxies,
} from '../ingress/access/client-address.ts'
import type { PinnedConnections } from './pinned-connections.ts'
import type { ForwardingPolicy } from '../ingress/access/forwarding-policy.ts'
import type { Resumption } from './routing/resumption.ts'

type AllowedDecision = Extract<AccessDecision, { readonly check: unknown }>

export interface RequestRoutesOptions {
  /**
   * The scheme that the proxy port itself serves, regardless of any load balancer in front of it.
   */
  readonly scheme: 'http' | 'https'
  readonly proxies: TrustedProxies
  readonly resumption: Resumption
  readonly pins: PinnedConnections
  readonly selectors: ListenerSelectors
  readonly hostConfinement: HostConfinement
  readonly forwarding: ForwardingPolicy
}

/** Identifies a request's client and builds its route: the destination and the head to forward. */
export class RequestRoutes {
  private readonly options: RequestRoutesOptions

  constructor(options: RequestRoutesOptions) {
    this.options = options
  }

  resolveClient(socket: Socket, headers: Readonly<RawHeaders>): Client {
    const { scheme, proxies, forwarding } = this.options
    const { address, isProxy, mayBeProxy, clientIp, isAddressUnverified } = proxies.resolveClient(
      socket,
      headers,
    )
    const isSecure = clientUsesTls(isProxy, headers, scheme)
    return {
      socket,
      address,
      scheme,
      isProxy,
      mayBeProxy,
      forwardedPolicy: forwarding.forwarded,
      clientIp,
      isAddressUnverified,
      isSecure,
    }
  }

  /** Builds the route for an admitted request. `upgrade` is the protocol it requests, if any. */
  build(client: Client, decision: AllowedDecision, upgrade: string | undefined): Route {
    const { pins, selectors, hostConfinement, forwarding } = this.options
    const { request, routeKey, check, bandwidthLimiter } = decision
    const { policy, mount } = check
    const extraHeaders = check.authResults.find(
      ({ responseHeaders }) => responseHeaders,
    )?.responseHeaders
    const { headers, protocol } = request
    const isTcp = request.kind !== 'http'
    const { socket } = client
    const selector =
      policy.balancing && selectors.forRequest(routeKey, policy.balancing, headers, client)
    let forwardedRequest =
      selector?.requiresSessionListener === true
        ? { ...request, headers: withoutMcpTag(headers) }
        : request
    const mayPin = upgrade === undefined && protocol !== 'HTTP/2.0'
    let responseHook = buildResponseHook(decision, selector)
    const host = isTcp ? request.host : hostConfinement.selectHost(check, forwarding.hosts)
    if (host !== request.host) {
      forwardedRequest = withHost(forwardedRequest, host)
      responseHook = appendHook(responseHook, (received) =>
        withClientLocation(received, host, request.host),
      )
    }
    let listingMapper: PathMapper | undefined
    if (mount?.isPrefixStripped === true) {
      const forwardedUrl = buildForwardedUrl(request, client, mount)
      forwardedRequest = withStrippedPrefix(forwardedRequest, mount, forwardedUrl)
      if (isListing(request.method)) listingMapper = createListingMapper(mount, forwardedUrl)
      responseHook = appendHook(responseHook, (received) =>
        withPrefixedLocation(received, mount, forwardedUrl),
      )
    }
    if (extraHeaders !== undefined)
      responseHook = appendHook(responseHook, (received) => [...received, ...extraHeaders])
    return {
      routeKey,
      clientAddress: client.address,
      clientIp: client.clientIp,
      verifiedCaller: callerName(request) || undefined,
      kind: isTcp ? 'connection' : 'request',
      hasLateTrailers: protocol === 'HTTP/2.0' && upgrade === undefined,
      proxyHeader: isTcp ? buildProxyHeader(socket, client.clientIp) : undefined,
      forwardedPolicy: forwarding.forwarded,
      resumeOffer: isTcp || upgrade !== undefined ? this.buildOffer(client, decision) : undefined,
      triedNodes: new Set(),
      healthyOnly: false,
      pinning: isTcp ? undefined : pins.forRequest({ socket, mayPin, headers, client, routeKey }),
      selector,
      head: isTcp ? '' : buildForwardedHead(forwardedRequest, client, upgrade),
      rate: bandwidthLimiter,
      listingMapper,
      responseHook,
    }
  }

  private buildOffer(
    { clientIp }: Client,
    { request, check }: AllowedDecision,
  ): Route['resumeOffer'] {
    const { resumption } = this.options
    if (supportsResume(request)) return resumption.buildBoundOffer(check)
    // Frames begin with the response, which could overtake the body of an upgrade request.
    return request.body === 'none' ? resumption.buildOffer(clientIp) : undefined
  }
}

/**
 * Determines the original host and path prefix to report to the service. X-Forwarded-Host and
 * X-Forwarded-Prefix are honoured only from trusted clients.
 */
function buildForwardedUrl(
  { host, headers }: EdgeRequest,
  client: Client,
  mount: Mount,
): ForwardedUrl {
  const isTrusted = getEffectivePolicy(client) === 'trust'
  const readTrustedHeader = (name: string): string | undefined =>
    isTrusted ? headerValues(headers, name).at(-1)?.split(',', 1)[0]?.trim() : undefined
  const outerPrefix = readTrustedHeader('x-forwarded-prefix')?.replace(/\/$/, '') ?? ''
  return {
    hosts: [host, readTrustedHeader('x-forwarded-host') || host],
    prefix: outerPrefix + mount.prefix,
    isSecure: client.isSecure,
  }
}

function withStrippedPrefix(
  request: EdgeRequest,
  mount: Mount,
  { prefix }: ForwardedUrl,
): EdgeRequest {
  const headers = withUncompressedListing(
    request.method,
    withoutHeader(request.headers, 'x-forwarded-prefix'),
  )
  const addedHeaders = [...(request.addedHeaders ?? []), 'X-Forwarded-Prefix', prefix]
  return toMountedRequest({ ...request, headers, addedHeaders }, mount)
}

/**
 * Builds the response header hook. The affinity cookie or session tag is added first, so that
 * filters see it.
 */
function buildResponseHook(
  { check }: AllowedDecision,
  selector: ListenerSelector | undefined,
): Route['responseHook'] {
  const { filters } = check.policy
  if (filters.length === 0) return selector && ((headers) => selector.addAffinityTag(headers))
  return (receivedHeaders, status) =>
    filters.reduce(
      (headers, filter) => filter.response?.(headers, status, check) ?? headers,
      selector?.addAffinityTag(receivedHeaders) ?? receivedHeaders,
    )
}

function appendHook(
  first: Route['responseHook'],
  next: (headers: RawHeaders) => RawHeaders,
): Route['responseHook'] {
  return (headers, status) => next(first?.(headers, status) ?? headers)
}
