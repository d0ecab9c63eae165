import { getAccountPrefixes } from '#io/auth/tokens/account.ts'
import { findCredentials } from '#io/auth/gates/credentials.ts'
import { DENIALS, denyEndpoint, toReplyWithClaim } from '#io/auth/gates/denial.ts'
import { allowsEndpoint } from '#io/auth/tokens/grant.ts'
import type { Identity } from '#io/auth/gates/port-gate.ts'
import type { LocalRequest } from '#io/net/edge/local-request.ts'
import { type LocalReply, requestError } from '#io/net/http/local-reply.ts'
import { hasTls } from '#io/net/tls/settings.ts'
import {
  type AccountInfo,
  ENDPOINT_STATUS_ROUTE,
  type EndpointStatus,
  LISTED_SHARES_MAX,
  LOGIN_PATH,
  type LoginInfo,
} from '#core/protocol/node-queries.ts'
import { defineCall, parseNoBody } from '../../cluster/rpc/call.ts'
import type { ServerConfig } from '../../settings.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { getAgentHosts } from '../../tunnels/agent-host.ts'
import { decodeEndpointId } from '../../tunnels/handshake/handshake.ts'
import type { QueryRoutes } from '../../tunnels/upstream-port.ts'
import type { NodeServices } from '../feature.ts'
import { describeAnonymousAccess } from './anonymous-access.ts'
import { isListenerReplaced } from './replaced-listener.ts'
import { RESERVED_REPLY } from './reservation.ts'

const DEFAULT_SCOPES = ['openid', 'profile', 'email', 'offline_access']

/** Returns the bound proxy port. If port 0 is configured, only the primary process knows it. */
export const PROXY_PORT_CALL = defineCall<null, number>({
  name: 'sharing.proxy-port',
  parse: parseNoBody,
  merge: 'primary',
})

/** Serves the routes of core/protocol/node-queries.ts, whether or not sharing is enabled. */
export class NodeQueries implements QueryRoutes {
  private readonly node: NodeServices
  private readonly getConfig: () => ServerConfig

  constructor(node: NodeServices, getConfig: () => ServerConfig) {
    this.node = node
    this.getConfig = getConfig
  }

  async respond({ method, url, rawHeaders }: LocalRequest, address: string): Promise<LocalReply> {
    if (method !== 'GET')
      return { ...requestError(405, 'method not allowed'), headers: { Allow: 'GET' } }
    const [path = '', search] = url.split('?')
    if (path === LOGIN_PATH) return toReply(await this.getLoginInfo())
    const { upstreamGate, revokedTokens } = this.node.authentication
    const credentials = findCredentials(rawHeaders, address)
    const identity = await upstreamGate.admit(credentials)
    if ('refused' in identity) {
      // Revocation takes precedence over expiry, because the CLI would refresh an expired token.
      const { expiredToken } = identity
      const isRevoked = expiredToken && revokedTokens.has(expiredToken, credentials.tenantId)
      return isRevoked ? DENIALS['revoked-token'] : toReplyWithClaim(identity)
    }
    const segment = ENDPOINT_STATUS_ROUTE.exec(path)?.[1]
    if (segment === undefined) return toReply(this.getAccountInfo(identity))
    const endpointId = decodeEndpointId(segment, this.node.tenants.getNamespace(identity.tenantId))
    if (typeof endpointId !== 'string') return requestError(endpointId.status, endpointId.error)
    const { grant } = identity
    if (grant !== undefined && !allowsEndpoint(grant, 'listen', endpointId))
      return DENIALS[upstreamGate.refuse(denyEndpoint(grant, 'listen', endpointId)).refused]
    return this.respondWithStatus(endpointId, identity, new URLSearchParams(search))
  }

  private async getLoginInfo(): Promise<LoginInfo> {
    const config = this.getConfig()
    const provider = config.upstream.auth.issuers.find(({ clientId }) => clientId !== '')
    const oidc = provider && {
      issuer: provider.issuer,
      client_id: provider.clientId,
      client_secret: provider.clientSecret.reveal() || undefined,
      callback_port: provider.callbackPort || undefined,
      scopes: provider.scopes.length > 0 ? provider.scopes : DEFAULT_SCOPES,
      audience: provider.audience,
    }
    const proxyUrl = findProxyUrl(config)
    if (proxyUrl !== undefined) return { proxy_url: proxyUrl, oidc }
    const { calls, nodeId } = this.node
    const port =
      config.proxy.bindAddr.port || (await calls.call(nodeId, PROXY_PORT_CALL, null).catch(() => 0))
    return { proxy_port: port || undefined, proxy_tls: hasTls(config.proxy.tls), oidc }
  }

  private getAccountInfo({ grant, tenantId }: Identity): AccountInfo {
    const prefixes = getAccountPrefixes(grant)
    const isSharing = this.getConfig().sharing.enabled && tenantId === ''
    const shares = isSharing && prefixes.length > 0 ? this.listShares(prefixes) : undefined
    return {
      subject: grant?.subject,
      authentication: grant !== undefined,
      sharing: isSharing,
      public_prefix: prefixes.find((prefix) => prefix.startsWith('public-')),
      private_prefix: prefixes.find((prefix) => prefix.startsWith('private-')),
      shares: shares?.slice(0, LISTED_SHARES_MAX),
      shares_total: shares?.length,
    }
  }

  private listShares(prefixes: readonly string[]): string[] {
    const { table } = this.node
    const shares = new Set<string>()
    for (const { endpoints } of table.nodes()) {
      for (const key of endpoints.keys()) {
        if (!prefixes.some((prefix) => key.startsWith(prefix))) continue
        if (splitRouteKey(key).tenantId === '' && table.countUpstreams(key) > 0) shares.add(key)
      }
    }
    return [...shares].toSorted()
  }

  private async respondWithStatus(
    endpointId: string,
    identity: Identity,
    query: URLSearchParams,
  ): Promise<LocalReply> {
    const { tenants, policies, upstream, table, tls } = this.node
    const { tenantId } = identity
    const routeKey = tenants.toRouteKey(tenantId, endpointId)
    const rejection = policies.checkListener(routeKey, identity)
    if (rejection === RESERVED_REPLY) return rejection
    const url = upstream.publicUrls.buildUrl({ endpointId, tenantId })
    return toReply({
      url: url?.href.replace(/\/$/, ''),
      ...(rejection === undefined
        ? describeAnonymousAccess(this.node, routeKey)
        : { access: 'blocked', access_description: `nobody: ${rejection.error}` }),
      listeners: table.countUpstreams(routeKey),
      tcp_only: (!table.mayServeHttp(routeKey) && !table.tlsEndpoints.has(routeKey)) || undefined,
      time_ms: Date.now(),
      replaced: await isListenerReplaced(this.node, routeKey, query),
      ...(url?.protocol === 'https:'
        ? tls.getCertificateState(url.hostname, routeKey)
        : { certificate: 'none' }),
    })
  }
}

function findProxyUrl(config: ServerConfig): string | undefined {
  if (getAgentHosts(config).length > 0) return config.upstream.publicUrl
  const { publicUrl, tls } = config.proxy
  // The TCP route works under any host, but ACME may have no certificate for a made-up one.
  if (publicUrl === '' || (tls.acme && publicUrl.includes('*'))) return undefined
  return publicUrl.replace('*', 'piko')
}

function toReply(json: LoginInfo | AccountInfo | EndpointStatus): LocalReply {
  return { status: 200, error: '', kind: 'request', json, headers: { 'Cache-Control': 'no-store' } }
}
