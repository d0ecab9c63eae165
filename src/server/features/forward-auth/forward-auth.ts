import { ENDPOINT_FIELD, TENANT_FIELD } from '../../../protocol/header-fields.ts'
import { DENIALS } from '../../../auth/denial.ts'
import { type Fields, fieldValues, isField } from '../../../http/fields.ts'
import { withoutHopByHop } from '../../../http/hop-by-hop.ts'
import { type LocalReply, requestError } from '../../../net/http/local-reply.ts'
import { clientNetwork } from '../../../std/client-network.ts'
import { FairShares } from '../../../std/fair-shares.ts'
import { fieldKind } from '../../edge/identity-fields.ts'
import type { AccessMethod, Proof } from '../../access/access-method.ts'
import type { Verdict, AccessRequest } from '../../access/access-request.ts'
import type { AccessRule } from '../../access/rules/settings.ts'
import { forwardedCaller, withoutNamed, withoutReserved } from '../../access/caller-fields.ts'
import { defineFeature, type NodeServices } from '../feature.ts'
import { ForwardClient, type ForwardResponse } from './forward-client.ts'

/**
 * The concurrency limit per auth server, so that one hung server does not take down endpoints that
 * use another.
 */
const IN_FLIGHT_MAX = 512

/**
 * The `forward` access method: delegates the decision on each request to the server at the rule's
 * `forward_url`.
 */
class ForwardAuth implements AccessMethod {
  readonly name = 'forward'
  private readonly node: NodeServices
  private readonly client: ForwardClient
  /** In-flight requests by auth server URL. Idle entries are removed. */
  private readonly inFlight = new Map<string, FairShares>()

  constructor(node: NodeServices, client: ForwardClient) {
    this.node = node
    this.client = client
  }

  async identify(asked: AccessRequest, rule: AccessRule): Promise<Proof | Verdict> {
    const { forwardUrl } = rule
    const url = new URL(forwardUrl)
    const failed = (reason: string): LocalReply => ({
      ...DENIALS.unavailable,
      error: 'the forward server failed',
      detail: `${url.host}: ${reason}`,
    })
    const client = clientNetwork(asked.clientAddress)
    const shares = this.inFlight.get(forwardUrl) ?? new FairShares(IN_FLIGHT_MAX)
    if (!shares.take(client)) return failed('too many requests wait for it')
    this.inFlight.set(forwardUrl, shares)
    try {
      const response = await this.client.ask(url, questionFields(asked, rule, this.hostOf(asked)))
      if (typeof response === 'string') return failed(response)
      const { status, fields } = response
      if (status >= 200 && status < 300) return proofOf(fields, asked, rule)
      return refusalOf(response) ?? failed(`status ${status}`)
    } finally {
      shares.release(client)
      if (shares.isUnused) this.inFlight.delete(forwardUrl)
    }
  }

  /** The auth server decides on every request, so this is only reached for a revoked caller. */
  challenge(): LocalReply {
    return requestError(403, DENIALS['revoked-token'].error)
  }

  /**
   * Returns the endpoint's own host. The client's Host header is never trusted, because a host that
   * the auth server allows could be used to reach any endpoint.
   */
  private hostOf({ request: { host, endpointId = '' }, routeKey, mount }: AccessRequest): string {
    const { publicOrigins } = this.node
    const origin = publicOrigins.of(host, routeKey, mount) ?? publicOrigins.usualOf(routeKey)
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
 * Headers not sent to the auth server: those about the body, and those with which a client could
 * impersonate Piko.
 */
const NOT_ASKED = /^(content-length|expect|accept-encoding|x.original.*)$/i

/**
 * Builds the headers of the auth subrequest: the client's headers, plus the request details in the
 * conventions of Traefik (X-Forwarded-*) and nginx (X-Original-*). `host` must be the endpoint's
 * own host, since the auth server selects its policy by it.
 */
function questionFields(
  asked: AccessRequest,
  rule: AccessRule,
  host: string,
): Record<string, string[]> {
  const { request, tenantId, clientAddress, isDoubtful, isSecure } = asked
  const { method, target, endpointId = '' } = request
  const scheme = isSecure ? 'https' : 'http'
  const isAsked = (name: string): boolean =>
    ['ordinary', 'authorization'].includes(fieldKind(name)) && !NOT_ASKED.test(name)
  // Strip identity headers, or an auth server that echoes request headers would vouch for values
  // forged by the client.
  const fields = withoutReserved(request.fields, [rule])
  return {
    ...byName(withoutHopByHop(fields), isAsked),
    'x-forwarded-method': [method],
    'x-forwarded-proto': [scheme],
    'x-forwarded-host': [host],
    'x-forwarded-uri': [target],
    // The auth server may have CIDR rules too. Without this header it would see this node's IP.
    'x-forwarded-for': [isDoubtful ? '0.0.0.0' : clientAddress],
    'x-original-method': [method],
    'x-original-uri': [target],
    'x-original-url': [`${scheme}://${host}${target}`],
    [ENDPOINT_FIELD]: [encodeURIComponent(endpointId)],
    ...(tenantId !== '' && { [TENANT_FIELD]: [tenantId] }),
  }
}

/**
 * Passes a redirect or denial through to the client unchanged. Returns undefined for any other
 * status, which counts as an auth server failure.
 */
function refusalOf({ status, fields, body }: ForwardResponse): Verdict {
  if (![301, 302, 303, 307, 308, 401, 403, 429].includes(status)) return undefined
  const passed = byName(withoutHopByHop(fields), (name) => !/^(content-length|date)$/i.test(name))
  return { status, error: 'refused by the forward server', kind: 'empty', fields: passed, body }
}

function proofOf(fields: Readonly<Fields>, { request }: AccessRequest, rule: AccessRule): Proof {
  const names = rule.forwardHeaders
  const passed = names.flatMap((name) => {
    const value = fieldValues(fields, name.toLowerCase()).join(
      isField(name, 'cookie') ? '; ' : ', ',
    )
    return value === '' ? [] : [name, value]
  })
  // oauth2-proxy refreshes its session with a cookie, which shared caches must not store.
  const cookies = fieldValues(fields, 'set-cookie').flatMap((cookie) => ['Set-Cookie', cookie])
  return {
    way: 'forward',
    caller: forwardedCaller(fields),
    fields: withoutNamed(request.fields, names),
    serviceFields: passed.length === 0 ? undefined : passed,
    responseFields: cookies.length === 0 ? undefined : [...cookies, 'Cache-Control', 'private'],
  }
}

function byName(
  fields: Readonly<Fields>,
  isKept: (name: string) => boolean,
): Record<string, string[]> {
  const values = new Map<string, string[]>()
  for (let i = 0; i < fields.length; i += 2) {
    const name = (fields[i] as string).toLowerCase()
    if (isKept(name)) values.set(name, [...(values.get(name) ?? []), fields[i + 1] as string])
  }
  return Object.fromEntries(values)
}
