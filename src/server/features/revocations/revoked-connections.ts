import type { Revocable } from '#io/auth/tokens/revoked-tokens.ts'
import { oncePerMicrotask } from '#io/net/loop/once-per-microtask.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { defineCall, createCallHandler, parseTextBody } from '../../cluster/rpc/call.ts'
import { gather, type MissingNode, reachableIds } from '../../cluster/rpc/gather.ts'
import type { Tunnel } from '../../tunnels/tunnel.ts'
import type { NodeServices } from '../feature.ts'

/**
 * The number of connections of each kind that a revocation has closed, using the API's property
 * names.
 */
export interface ClosedCounts {
  tunnels: number
  tcp_connections: number
  websockets: number
  streams: number
}

/** RPC that returns how many connections the revocation with this ID has closed on a node. */
const CLOSED_COUNTS_CALL = defineCall<string, ClosedCounts>({
  name: 'revocation-ended',
  parse: parseTextBody,
  merge: sumCounts,
})

/**
 * The number of revocations for which closed-connection counts are kept. Counts are queried right
 * after a revocation, so only recent ones are needed.
 */
const TRACKED_REVOCATIONS_MAX = 1_000

/** How long a listener whose key was removed has to present another token. */
const TOKEN_GRACE_MS = 1_500
/** Requests for tokens are spread out, so that the answers do not overflow the verifier's queue. */
const TOKEN_REQUEST_INTERVAL_MS = 0.25
const TOKEN_REQUEST_SPREAD_MS_MAX = 750

const COUNTER_BY_KIND = {
  tcp: 'tcp_connections',
  websocket: 'websockets',
  request: 'streams',
} as const

/**
 * Closes this process's connections that were opened with revoked tokens, and counts them per
 * revocation. Also closes those whose key the operator has removed.
 */
export class RevokedConnections {
  readonly handler = createCallHandler(
    CLOSED_COUNTS_CALL,
    (id) => this.counts.get(id) ?? sumCounts([]),
  )
  private readonly node: NodeServices
  private readonly counts = new BoundedMap<string, ClosedCounts>(TRACKED_REVOCATIONS_MAX)
  /**
   * The tunnels that have already been closed and counted. A closed tunnel stays in the tunnel list
   * until its connection has fully shut down.
   */
  private readonly closedTunnels = new WeakSet<object>()

  private readonly closeRevoked = oncePerMicrotask(() => {
    const { openConnections, upstream, logger } = this.node
    const closedCounts = sumCounts([])
    // Handle client connections first, because closing a tunnel also closes the connections on it.
    for (const { check, kind } of openConnections.reevaluate()) {
      // A TLS passthrough connection has no token.
      if (kind === 'tls') continue
      const { request, tenantId } = check
      for (const grant of [request.caller, request.grant])
        if (this.countIfRevoked({ grant, tenantId }, COUNTER_BY_KIND[kind], closedCounts)) break
    }
    for (const tunnel of Array.from(upstream.tunnels.all())) {
      if (this.closedTunnels.has(tunnel) || !this.countIfRevoked(tunnel, 'tunnels', closedCounts))
        continue
      this.closedTunnels.add(tunnel)
      tunnel.revoke()
    }
    const { tunnels, tcp_connections: tcp, websockets, streams } = closedCounts
    if (tunnels + tcp + websockets + streams === 0) return
    const logFields = { tunnels, 'tcp-connections': tcp, websockets, streams }
    logger.child('auth').info('closed connections that used revoked tokens', logFields)
  })

  /** The withdrawn grant for which each tunnel was last asked for another token. */
  private readonly withdrawnGrants = new WeakMap<Tunnel, Revocable>()

  private readonly closeWithdrawn = oncePerMicrotask(() => {
    const { openConnections, upstream } = this.node
    openConnections.invalidate()
    this.closeRevoked()
    const grants = new Map<Tunnel, Revocable>()
    for (const tunnel of upstream.tunnels.all()) {
      const { grant } = tunnel
      if (grant?.keyLease?.isWithdrawn !== true || this.withdrawnGrants.get(tunnel) === grant)
        continue
      this.withdrawnGrants.set(tunnel, grant)
      grants.set(tunnel, grant)
    }
    if (grants.size > 0) this.replaceTokens(grants)
  })

  constructor(node: NodeServices) {
    this.node = node
    node.authentication.onKeysWithdrawn = this.closeWithdrawn
  }

  /** Called when a revocation is created or repeated. */
  onRevoked(id: string): void {
    this.counts.delete(id)
    this.node.openConnections.invalidate()
    this.closeRevoked()
  }

  /**
   * Sums the connections that a revocation has closed across the cluster. Skips `unsyncedNodes`,
   * which have not received the revocation yet.
   */
  async countClusterWide(
    id: string,
    unsyncedNodes: readonly MissingNode[],
  ): Promise<{ ended: ClosedCounts; missing: readonly MissingNode[] }> {
    const { calls, table } = this.node
    const nodeIds = reachableIds(table).filter(
      (node) => !unsyncedNodes.some((unsyncedNode) => unsyncedNode.id === node),
    )
    const { results, missing } = await gather(calls, nodeIds, CLOSED_COUNTS_CALL, id)
    const silentNodes = missing.map(({ id: node, error }) => ({
      id: node,
      error: `it may keep open connections: ${error}`,
    }))
    return { ended: sumCounts(results), missing: [...unsyncedNodes, ...silentNodes] }
  }

  /** Asks these tunnels for new tokens, and closes those that keep their withdrawn grant. */
  private replaceTokens(grants: ReadonlyMap<Tunnel, Revocable>): void {
    const { tunnels } = this.node.upstream
    const logger = this.node.logger.child('auth')
    const isWithdrawn = (tunnel: Tunnel): boolean =>
      tunnels.has(tunnel) && tunnel.grant === grants.get(tunnel)
    logger.info('asking tunnels whose key was removed for new tokens', { tunnels: grants.size })
    const intervalMs = Math.min(
      TOKEN_REQUEST_INTERVAL_MS,
      TOKEN_REQUEST_SPREAD_MS_MAX / grants.size,
    )
    for (const [index, tunnel] of [...grants.keys()].entries())
      setTimeout(() => isWithdrawn(tunnel) && tunnel.requestToken(), index * intervalMs).unref()
    setTimeout(() => {
      const remainingTunnels = [...grants.keys()].filter(isWithdrawn)
      for (const tunnel of remainingTunnels) tunnel.revoke()
      if (remainingTunnels.length === 0) return
      logger.info('closed tunnels whose key was removed', { tunnels: remainingTunnels.length })
    }, TOKEN_GRACE_MS).unref()
  }

  /**
   * Returns whether a connection's token is revoked and, if so, increments the revocation's
   * counters.
   */
  private countIfRevoked(
    { grant, tenantId }: { readonly grant: Revocable | undefined; readonly tenantId: string },
    kind: keyof ClosedCounts,
    total: ClosedCounts,
  ): boolean {
    const id = grant && this.node.authentication.revokedTokens.findRevocationKey(grant, tenantId)
    if (id === undefined) return false
    const counts = this.counts.get(id) ?? sumCounts([])
    counts[kind] += 1
    total[kind] += 1
    this.counts.set(id, counts)
    return true
  }
}

function sumCounts(allCounts: readonly ClosedCounts[]): ClosedCounts {
  const sumKind = (kind: keyof ClosedCounts): number =>
    allCounts.reduce((subtotal, counts) => subtotal + counts[kind], 0)
  return {
    tunnels: sumKind('tunnels'),
    tcp_connections: sumKind('tcp_connections'),
    websockets: sumKind('websockets'),
    streams: sumKind('streams'),
  }
}
