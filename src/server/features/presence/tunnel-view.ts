import { DEFAULT_ANNOUNCEMENT } from '#core/protocol/agent-announcement.ts'
import { getMappedIssuer, type Grant } from '#io/auth/tokens/grant.ts'
import { formatKeyFingerprint, isKeyFingerprint } from '#io/auth/keys/key-fingerprint.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { shapeValidator } from '#std/shape.ts'
import { compareCodeUnits } from '#std/natural-order.ts'
import { parseSearchTerm, toSearchText } from '#std/search-text.ts'
import { truncate } from '#std/truncate.ts'
import { formatTimestamp } from '../../admin/api/schema.ts'
import { defineCall, parseTextBody, createCallHandler, type Call } from '../../cluster/rpc/call.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import {
  type DisconnectedDocument,
  type TunnelDocument,
  type TunnelSearch,
  type TunnelsDocument,
  type TunnelLookup,
  TUNNEL_OPERATIONS,
} from './tunnel-operations.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import type { Tunnel } from '../../tunnels/tunnel.ts'
import { queryNetwork } from '../../base/upstreams/ask-network.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import { paginate, type SortKey } from '../../cluster/rpc/page.ts'

const SEARCH_CALL = defineCall<TunnelSearch, LocalSearchResult>({
  name: 'tunnels',
  parse: shapeValidator({
    endpoint: 'text?',
    tenant: 'text?',
    q: 'text?',
    limit: 'integer',
    cursor: 'text?',
  }),
  merge: (results) => ({
    tunnels: results.flatMap(({ tunnels }) => tunnels),
    total: results.reduce((sum, { total }) => sum + total, 0),
  }),
})

/** RPC that fetches a node's tunnels for a route key. */
export const ENDPOINT_CALL = defineCall<string, readonly TunnelDocument[]>({
  name: 'endpoint-tunnels',
  parse: parseTextBody,
  merge: (results) => results.flat(),
})

const GET_CALL = defineCall<string, TunnelDocument | undefined>({
  name: 'tunnel',
  parse: parseTextBody,
  merge: (results) => results.find(Boolean),
})

const DISCONNECT_CALL = defineCall<string, DisconnectedDocument | undefined>({
  name: 'disconnect-tunnel',
  parse: parseTextBody,
  needsSecret: true,
  merge: (results) => results.find(Boolean),
})

/** Separates the node ID from the node-local tunnel ID. */
const SEPARATOR = '.'

/**
 * The sort order for paging tunnels. It must be identical in all releases, because each node
 * applies the cursor to its own tunnels.
 */
const SORT_OPTIONS = { compareStrings: compareCodeUnits }

/** The length of the longest claim that can be revoked. Longer claims are truncated. */
const CLAIM_LENGTH_MAX = 255

/** The search results from one node. */
interface LocalSearchResult {
  readonly tunnels: readonly TunnelDocument[]
  readonly total: number
}

/**
 * The admin API's view of the tunnels of all nodes. Each node knows only its local tunnels and is
 * queried by RPC, so no tunnel details have to be gossiped.
 */
class TunnelView implements TunnelLookup {
  readonly handlers = [
    createCallHandler(SEARCH_CALL, (search) => this.searchLocal(search)),
    createCallHandler(ENDPOINT_CALL, async (routeKey) => this.listLocalByEndpoint(routeKey)),
    createCallHandler(GET_CALL, (id) => this.getLocal(id)),
    createCallHandler(DISCONNECT_CALL, (id) => this.disconnectLocal(id)),
  ]
  private readonly node: NodeServices

  constructor(node: NodeServices) {
    this.node = node
  }

  async search(search: TunnelSearch): Promise<TunnelsDocument> {
    const { table, calls } = this.node
    const gatherResult = await gather(calls, reachableIds(table, search.node), SEARCH_CALL, search)
    const page = paginate(
      gatherResult.results.flatMap(({ tunnels }) => tunnels),
      {
        ...search,
        ...SORT_OPTIONS,
        getKey: ({ endpoint_id: endpointId, id }) => toSortKey(endpointId, id),
      },
    )
    return {
      tunnels: page.items,
      total: gatherResult.results.reduce((sum, { total }) => sum + total, 0),
      next: page.next,
      missing_nodes: gatherResult.missing,
    }
  }

  async get(id: string): Promise<TunnelDocument | undefined> {
    return this.callOwningNode(id, GET_CALL)
  }

  async disconnect(id: string): Promise<DisconnectedDocument | undefined> {
    return this.callOwningNode(id, DISCONNECT_CALL)
  }

  /** Calls the node that has the tunnel. Returns undefined if that node is not reachable. */
  private async callOwningNode<Result>(
    id: string,
    call: Call<string, Result>,
  ): Promise<Result | undefined> {
    const { calls, table } = this.node
    const nodeId = id.slice(0, Math.max(0, id.lastIndexOf(SEPARATOR)))
    if (table.node(nodeId)?.status !== 'reachable') return undefined
    return calls.call(nodeId, call, id)
  }

  /**
   * Searches the local tunnels. Builds documents only for the requested page, since a node may have
   * thousands of tunnels.
   */
  private searchLocal(search: TunnelSearch): LocalSearchResult {
    const matchesText = search.q === undefined ? undefined : createMatcher(search.q.toLowerCase())
    const matchingTunnels = Array.from(this.node.upstream.tunnels.all()).filter(
      (tunnel) =>
        (search.endpoint === undefined || getEndpointId(tunnel) === search.endpoint) &&
        (search.tenant === undefined || tunnel.tenantId === search.tenant) &&
        (matchesText === undefined || matchesText(tunnel)),
    )
    const { items } = paginate(matchingTunnels, {
      ...search,
      ...SORT_OPTIONS,
      // Return one extra item, so that the caller can tell whether there is a next page.
      limit: search.limit + 1,
      getKey: (tunnel) => toSortKey(getEndpointId(tunnel), this.getTunnelId(tunnel)),
    })
    return {
      tunnels: items.map((tunnel) => this.toDocument(tunnel)),
      total: matchingTunnels.length,
    }
  }

  private async listLocalByEndpoint(routeKey: string): Promise<readonly TunnelDocument[]> {
    const networkKey = this.node.table.networkByService.get(asRouteKey(routeKey))
    const documents = Array.from(this.node.upstream.tunnels.all())
      .filter((tunnel) => tunnel.routeKey === routeKey || tunnel.routeKey === networkKey)
      .map(async (tunnel) => {
        const document = this.toDocument(tunnel)
        if (tunnel.routeKey !== routeKey) return document
        // Query the agent every time, so that the allowlist is never stale.
        const { allow } = (await queryNetwork(tunnel, { wantsList: true, services: [] })) ?? {}
        return allow === undefined ? document : Object.assign(document, { network: { allow } })
      })
    return Promise.all(documents)
  }

  private getLocal(id: string): TunnelDocument | undefined {
    const tunnel = this.find(id)
    return tunnel === undefined ? undefined : this.toDocument(tunnel)
  }

  private disconnectLocal(id: string): DisconnectedDocument | undefined {
    const tunnel = this.find(id)
    if (tunnel === undefined) return undefined
    this.node.upstream.tunnels.redial({ reason: 'operator-asks', tunnel })
    return { id, in_flight: tunnel.streamCount }
  }

  private find(id: string): Tunnel | undefined {
    const localId = id.slice(id.lastIndexOf(SEPARATOR) + 1)
    for (const tunnel of this.node.upstream.tunnels.all()) if (tunnel.id === localId) return tunnel
    return undefined
  }

  private getTunnelId(tunnel: Tunnel): string {
    return this.node.table.localNode.id + SEPARATOR + tunnel.id
  }

  private toDocument(tunnel: Tunnel): TunnelDocument {
    const { announcement, tokenExpiresAtMs } = tunnel
    const tunnelStats = tunnel.stats()
    const { rttMs, lastRequestAtMs } = tunnelStats
    return {
      id: this.getTunnelId(tunnel),
      node_id: this.node.table.localNode.id,
      endpoint_id: getEndpointId(tunnel),
      tenant_id: tunnel.tenantId,
      remote_addr: tunnel.remoteAddress,
      ...(announcement !== DEFAULT_ANNOUNCEMENT && { agent: toAgentDocument(tunnel) }),
      ...(tunnel.canDialTargets && { network: {} }),
      ...(announcement.features.has('tcp-only') && { tcp_only: true }),
      connected_at: formatTimestamp(tunnelStats.connectedAtMs),
      ...(lastRequestAtMs !== undefined && { last_request_at: formatTimestamp(lastRequestAtMs) }),
      ...(rttMs !== undefined && { rtt_ms: Math.round(rttMs * 10) / 10 }),
      in_flight: tunnel.streamCount,
      requests: tunnelStats.requests,
      declined: tunnelStats.declined,
      received_bytes: tunnelStats.receivedBytes,
      sent_bytes: tunnelStats.sentBytes,
      ...(tunnel.grant !== undefined && describeToken(tunnel.grant)),
      ...(Number.isFinite(tokenExpiresAtMs) && {
        token_expires_at: formatTimestamp(tokenExpiresAtMs),
      }),
      moving: tunnel.isDraining || tunnel.isDeregistered,
      ...(tunnel.isUnresponsive && { silent: true }),
    }
  }
}

export const tunnelList = defineFeature({
  operations: TUNNEL_OPERATIONS,
  build: (node) => new TunnelView(node),
})

function toAgentDocument({ announcement }: Tunnel): NonNullable<TunnelDocument['agent']> {
  const { name, version, platform, listenerId, labels } = announcement
  return { name, version, platform, listener_id: listenerId, labels: Object.fromEntries(labels) }
}

function describeToken(grant: Grant): Partial<TunnelDocument> {
  const { subject, tokenId } = grant
  const issuer = getMappedIssuer(grant)
  // Tenants choose their own claims, which end up in the operator's terminal.
  const sanitize = (claim: string): string =>
    truncate(claim, CLAIM_LENGTH_MAX).replaceAll(/\p{C}/gu, '?')
  return {
    ...(subject && { token_subject: sanitize(subject) }),
    ...(tokenId && { token_id: sanitize(tokenId) }),
    ...(issuer && { token_issuer: issuer }),
    token_key_fingerprint: formatKeyFingerprint(grant.keyFingerprint),
  }
}

/** Returns a predicate for the tunnels that match a lowercase search text. */
function createMatcher(searchText: string): (tunnel: Tunnel) => boolean {
  const isFingerprint = isKeyFingerprint(searchText)
  const labelTerm = parseSearchTerm(searchText)
  const matchByKey = new Map<string, boolean>()
  const matchesKey = ({ keyFingerprint }: Grant): boolean => {
    const isMatch =
      matchByKey.get(keyFingerprint) ?? formatKeyFingerprint(keyFingerprint) === searchText
    matchByKey.set(keyFingerprint, isMatch)
    return isMatch
  }
  return (tunnel) =>
    getSearchableStrings(tunnel).some((text) => text.toLowerCase().includes(searchText)) ||
    toSearchText(Array.from(tunnel.announcement.labels, (label) => label.join('='))).includes(
      labelTerm,
    ) ||
    (isFingerprint && tunnel.grant !== undefined && matchesKey(tunnel.grant))
}

/** Returns the strings other than labels that a search matches against. */
function getSearchableStrings(tunnel: Tunnel): string[] {
  const { announcement, remoteAddress } = tunnel
  const { subject = '', tokenId = '' } = tunnel.grant ?? {}
  return [getEndpointId(tunnel), remoteAddress, announcement.name, subject, tokenId]
}

function getEndpointId({ routeKey }: Tunnel): string {
  return splitRouteKey(routeKey).endpointId
}

function toSortKey(endpointId: string, id: string): SortKey {
  return [0, `${endpointId}\n${id}`]
}
