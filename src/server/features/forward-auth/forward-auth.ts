import { ENDPOINT_HEADER, TENANT_HEADER } from '#core/protocol/piko-headers.ts'
import { DENIALS } from '#io/auth/gates/denial.ts'
import { type RawHeaders, headerValues, isHeader } from '#core/http/headers.ts'
import { withoutHopByHop } from '#core/http/hop-by-hop.ts'
import { type LocalReply, requestError } from '#io/net/http/local-reply.ts'
import { clientNetwork } from '#std/client-network.ts'
import { FairSemaphore } from '#std/fair-semaphore.ts'
import { getHeaderKind } from '../../ingress/edge/identity-headers.ts'
import type { AccessMethod, AuthResult } from '../../ingress/access/access-method.ts'
import type { Verdict, AccessRequest } from '../../ingress/access/access-request.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'
import {
  parseForwardAuthCaller,
  withoutNamedHeaders,
  withoutReservedHeaders,
} from '../../ingress/access/caller-headers.ts'
import { defineFeature, type NodeServices } from '../feature.ts'
import { ForwardClient, type ForwardResponse } from './forward-client.ts'

/**
 * The concurrency limit per auth server, so that one hung server does not take down endpoints that
 * use another.
 */
const IN_FLIGHT_REQUESTS_MAX = 512

/**
 * The `forward` access method: delegates the decision on each request to the server at the rule's
 * `forward_url`.
 */
class ForwardAuth implements AccessMethod {
  readonly name = 'forward'
  private readonly node: NodeServices
  private readonly client: ForwardClient
  /** In-flight requests by auth server URL. Idle entries are removed. */
  private readonly limitersByUrl = new Map<string, FairSemaphore>()

  constructor(node: NodeServices, client: ForwardClient) {
    this.node = node
    this.client = client
  }

  async identify(accessRequest: AccessRequest, rule: AccessRule): Promise<AuthResult | Verdict> {
    const { forwardUrl } = rule
    const url = new URL(forwardUrl)
    const failureReply = (reason: string): LocalReply => ({
      ...DENIALS.unavailable,
      error: 'the forward server failed',
      detail: `${url.host}: ${reason}`,
    })
    const client = clientNetwork(accessRequest.clientAddress)
    const limiter = this.limitersByUrl.get(forwardUrl) ?? new FairSemaphore(IN_FLIGHT_REQUESTS_MAX)
    if (!limiter.tryAcquire(client))
      return failureReply('too many requests are waiting for the auth server')
    this.limitersByUrl.set(forwardUrl, limiter)
    try {
      const response = await this.client.send(
        url,
        buildAuthHeaders(accessRequest, rule, this.getEndpointHost(accessRequest)),
      )
      if (typeof response === 'string') return failureReply(response)
      const { status, headers } = response
      if (status >= 200 && status < 300) return toProof(headers, accessRequest, rule)
      return toDenial(response) ?? failureReply(`status ${status}`)
    } finally {
      limiter.release(client)
      if (limiter.isUnused) this.limitersByUrl.delete(forwardUrl)
    }
  }

  /**
   * Returns 403. Only called for a revoked caller, because the auth server handles every other
   * denial.
   */
  challenge(): LocalReply {
    return requestError(403, DENIALS['revoked-token'].error)
  }

  /**
   * Returns the endpoint's canonical host name, which the auth server uses to select a policy. The
   * Host header is not trusted, because a client could request a protected endpoint while sending a
   * host that has a weaker policy.
   */
  private getEndpointHost({
    request: { host, endpointId = '' },
    routeKey,
    mount,
  }: AccessRequest): string {
    const { publicOrigins } = this.node
    const origin =
      publicOrigins.getOrigin(host, routeKey, mount) ?? publicOrigins.getDefaultOrigin(routeKey)
    return origin === undefined ? encodeURIComponent(endpointId) : new URL(origin).host
  }
}

export const forwardAuth = defineFeature({
  build: (node) => {
    const { forward, http } = node.config.proxy
    const client = new ForwardClient(forward.tls, http.maxHeaderBytes, node.logger.child('auth'))
    return {
      accessMethod: new ForwardAuth(node, client),
      reload: ({ proxy }) => client.reload(proxy.forward.tls),
    }
  },
})

/**
 * Client headers that are not sent to the auth server: headers that describe the body, and headers
 * that a client could use to spoof the request details set by Piko.
 */
const EXCLUDED_HEADERS = /^(content-length|expect|accept-encoding|x.original.*)$/i

/**
 * Builds the headers of the auth subrequest: the client's headers, plus the request details in the
 * formats of Traefik (X-Forwarded-*) and nginx (X-Original-*). `host` must be the endpoint's
 * canonical host name, because the auth server uses it to select a policy.
 */
function buildAuthHeaders(
  accessRequest: AccessRequest,
  rule: AccessRule,
  host: string,
): Record<string, string[]> {
  const { request, tenantId, clientAddress, isAddressUnverified, isSecure } = accessRequest
  const { method, target, endpointId = '' } = request
  const scheme = isSecure ? 'https' : 'http'
  const isForwarded = (name: string): boolean =>
    ['ordinary', 'authorization'].includes(getHeaderKind(name)) && !EXCLUDED_HEADERS.test(name)
  // Strip identity headers, or an auth server that echoes request headers would vouch for values
  // forged by the client.
  const headers = withoutReservedHeaders(request.headers, [rule])
  return {
    ...groupHeadersByName(withoutHopByHop(headers), isForwarded),
    'x-forwarded-method': [method],
    'x-forwarded-proto': [scheme],
    'x-forwarded-host': [host],
    'x-forwarded-uri': [target],
    // Always send X-Forwarded-For. Without the header, an auth server with CIDR rules would treat
    // this node's IP as the client IP.
    'x-forwarded-for': [isAddressUnverified ? '0.0.0.0' : clientAddress],
    'x-original-method': [method],
    'x-original-uri': [target],
    'x-original-url': [`${scheme}://${host}${target}`],
    [ENDPOINT_HEADER]: [encodeURIComponent(endpointId)],
    ...(tenantId !== '' && { [TENANT_HEADER]: [tenantId] }),
  }
}

/**
 * Passes a redirect or denial through to the client unchanged. Returns undefined for any other
 * status, which counts as an auth server failure.
 */
function toDenial({ status, headers, body }: ForwardResponse): Verdict {
  if (![301, 302, 303, 307, 308, 401, 403, 429].includes(status)) return undefined
  const passedHeaders = groupHeadersByName(
    withoutHopByHop(headers),
    (name) => !/^(content-length|date)$/i.test(name),
  )
  return {
    status,
    error: 'refused by the forward server',
    kind: 'empty',
    headers: passedHeaders,
    body,
  }
}

function toProof(
  headers: Readonly<RawHeaders>,
  { request }: AccessRequest,
  rule: AccessRule,
): AuthResult {
  const headerNames = rule.forwardHeaders
  const passedHeaders = headerNames.flatMap((name) => {
    const value = headerValues(headers, name.toLowerCase()).join(
      isHeader(name, 'cookie') ? '; ' : ', ',
    )
    return value === '' ? [] : [name, value]
  })
  // Pass on Set-Cookie, which oauth2-proxy uses to refresh its session. Shared caches must not
  // store such a response.
  const cookies = headerValues(headers, 'set-cookie').flatMap((cookie) => ['Set-Cookie', cookie])
  return {
    method: 'forward',
    caller: parseForwardAuthCaller(headers),
    headers: withoutNamedHeaders(request.headers, headerNames),
    serviceHeaders: passedHeaders.length === 0 ? undefined : passedHeaders,
    responseHeaders: cookies.length === 0 ? undefined : [...cookies, 'Cache-Control', 'private'],
  }
}

function groupHeadersByName(
  headers: Readonly<RawHeaders>,
  isKept: (name: string) => boolean,
): Record<string, string[]> {
  const values = new Map<string, string[]>()
  for (let i = 0; i < headers.length; i += 2) {
    const name = (headers[i] as string).toLowerCase()
    if (isKept(name)) values.set(name, [...(values.get(name) ?? []), headers[i + 1] as string])
  }
  return Object.fromEntries(values)
}
