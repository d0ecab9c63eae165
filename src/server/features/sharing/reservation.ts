import { getAccountPrefixes } from '#io/auth/tokens/account.ts'
import type { ClusterNode } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { loadValue } from '#io/config/read/load-config.ts'
import { requestError } from '#io/net/http/local-reply.ts'
import type { RequestFilter } from '../../ingress/access/request-filter.ts'
import { accessRuleSection } from '../../ingress/access/rules/settings.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import type { ServerConfig } from '../../settings.ts'
import type { NodeServices } from '../feature.ts'
import { isShare } from '../../ingress/hosts/share-domain.ts'
import { deniesShareTls } from '../../ingress/access/node-exposure.ts'
import { isReservedName } from '#std/reserved-name.ts'

export const RESERVED_REPLY = requestError(403, 'endpoint is reserved for an account')

const PRIVATE_TLS_REPLY = requestError(
  403,
  'TLS passthrough to a private share needs an access rule',
)

const PUBLIC_RULE = { endpoint: 'public-*--*', allow: ['public'] }
const REPORTED_ENDPOINTS_MAX = 10

/**
 * Reserves `public-<account>--*` and `private-<account>--*` for their accounts. The public rule is
 * switched together with the reservation, so that only an account can publish through it.
 */
export class Reservation {
  private readonly node: NodeServices
  private isEnabled = false

  constructor(node: NodeServices) {
    this.node = node
  }

  configure({ enabled: isEnabled, httpOnly: isHttpOnly }: ServerConfig['sharing']): void {
    const { hosts, table, accessRules, closeRejectedTunnels } = this.node
    this.isEnabled = isEnabled
    hosts.isUnclaimable = isEnabled ? isReservedHost : undefined
    table.setRouteFilter(
      isEnabled ? (owner, key) => this.checksListeners(owner) || !isShare(key) : undefined,
    )
    accessRules.setSharingRule(
      isEnabled ? { ...loadValue(accessRuleSection, PUBLIC_RULE), isHttpOnly } : undefined,
    )
    closeRejectedTunnels()
  }

  getFilter(routeKey: RouteKey): RequestFilter | undefined {
    if (!this.isEnabled || !isShare(routeKey)) return undefined
    return {
      listener: ({ grant, tenantId }) => {
        // Tenants sign their own tokens, and could spell out any prefix.
        const prefixes = tenantId === '' ? getAccountPrefixes(grant) : []
        return prefixes.some((prefix) => routeKey.startsWith(prefix)) ? undefined : RESERVED_REPLY
      },
      request: ({ request }) => {
        // A network service that predates the reservation must not become public.
        if (this.node.table.networkByService.has(routeKey)) return RESERVED_REPLY
        return request.kind === 'tls' && deniesShareTls(this.node, routeKey)
          ? PRIVATE_TLS_REPLY
          : undefined
      },
      isBlocked: () => this.node.table.networkByService.has(routeKey),
    }
  }

  /** Lists the connected endpoints that have reserved names. */
  listEndpoints(nodes = [...this.node.table.nodes()]): RouteKey[] {
    const keys = nodes.flatMap(({ endpoints }) => [...endpoints.keys()].filter(isShare))
    return [...new Set(keys)].toSorted()
  }

  getProblems(): ProblemDetails[] {
    if (!this.isEnabled) return []
    const { table } = this.node
    const problems: ProblemDetails[] = []
    for (const peer of table.nodes()) {
      if (peer.status !== 'reachable' || this.checksListeners(peer)) continue
      const endpoints = this.listEndpoints([peer]).slice(0, REPORTED_ENDPOINTS_MAX)
      if (endpoints.length === 0) continue
      problems.push({
        code: 'reserved-name-in-use',
        subject: peer.id,
        text:
          `node ${peer.id} does not have sharing.enabled, so this node does not route to its ` +
          `listeners with reserved names, such as ${endpoints.join(', ')}`,
        remedy: 'set sharing.enabled on every node, and rename endpoints that belong to no account',
      })
    }
    for (const service of [...table.networkByService.keys()].filter(isShare)) {
      problems.push({
        code: 'reserved-name-in-use',
        subject: service,
        text: `network service ${service} rejects all clients: sharing.enabled reserves its name`,
        remedy: 'delete the service, and create it under another name',
      })
    }
    return problems
  }

  private checksListeners({ id, isWorker, isSharingEnabled }: ClusterNode): boolean {
    return isSharingEnabled || isWorker || id === this.node.table.localNode.id
  }
}

function isReservedHost(host: string): boolean {
  return isReservedName(host.split('.', 1)[0] ?? '')
}
