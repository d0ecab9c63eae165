import type { Revocable } from '../../../auth/revoked-tokens.ts'
import { oncePerMicrotask } from '../../../net/loop/once-per-microtask.ts'
import { BoundedMap } from '../../../std/bounded-map.ts'
import { toError } from '../../../std/errors.ts'
import { defineCall, handler, textBody } from '../../rpc/call.ts'
import { type MissingNode, reachableIds } from '../../rpc/gather.ts'
import type { NodeServices } from '../feature.ts'

/**
 * The number of connections of each kind that a revocation has closed, using the API's property
 * names.
 */
export interface Ended {
  tunnels: number
  tcp_connections: number
  websockets: number
  streams: number
}

/**
 * RPC that returns what the revocation with this ID has closed on a node. 0.3.0 nodes omit
 * `streams`.
 */
const ENDED_CALL = defineCall<string, Partial<Ended>>({
  name: 'revocation-ended',
  parse: textBody,
  merge: sum,
})

/** Counts are queried right after their revocation, so only the most recent need to be kept. */
const COUNTS_MAX = 1_000

const BY_SUB = 'it runs an earlier release, which compares an address with the claim sub only'

const COUNTED_AS = { tcp: 'tcp_connections', websocket: 'websockets', request: 'streams' } as const

/**
 * Closes this process's connections that were opened with revoked tokens, and counts them per
 * revocation.
 */
export class RevokedConnections {
  readonly handler = handler(ENDED_CALL, (id) => this.counts.get(id) ?? sum([]))
  private readonly node: NodeServices
  private readonly counts = new BoundedMap<string, Ended>(COUNTS_MAX)
  /** Tunnels already counted. A tunnel stays listed until its connection has fully closed. */
  private readonly endedTunnels = new WeakSet<object>()

  private readonly review = oncePerMicrotask(() => {
    const { openConnections, upstream, logger } = this.node
    const ended = sum([])
    // Handle client connections first, because closing a tunnel also closes the connections on it.
    for (const { check, kind } of openConnections.review()) {
      // A TLS passthrough connection has no token.
      if (kind === 'tls') continue
      const { request, tenantId } = check
      this.count({ grant: request.caller ?? request.grant, tenantId }, COUNTED_AS[kind], ended)
    }
    for (const tunnel of Array.from(upstream.tunnels.all())) {
      if (this.endedTunnels.has(tunnel) || !this.count(tunnel, 'tunnels', ended)) continue
      this.endedTunnels.add(tunnel)
      tunnel.end()
    }
    const { tunnels, tcp_connections: tcp, websockets, streams } = ended
    if (tunnels + tcp + websockets + streams === 0) return
    const about = { tunnels, 'tcp-connections': tcp, websockets, streams }
    logger.child('auth').info('ended connections of revoked tokens', about)
  })

  constructor(node: NodeServices) {
    this.node = node
  }

  /** Called when a revocation is created or repeated. */
  revoked(id: string): void {
    this.counts.delete(id)
    this.node.openConnections.changed()
    this.review()
  }

  /**
   * Sums what the revocation has closed on all nodes, except for `unsyncedNodes`, which have not
   * received it yet.
   */
  async ofCluster(
    id: string,
    without: readonly MissingNode[],
  ): Promise<{ ended: Ended; missing: readonly MissingNode[] }> {
    const { calls, table } = this.node
    const nodeIds = reachableIds(table).filter((node) => !without.some((not) => not.id === node))
    const results: Partial<Ended>[] = []
    const missing = [...without]
    const ask = async (node: string): Promise<void> => {
      const ended = await calls.call(node, ENDED_CALL, id)
      results.push(ended)
      if (ended.streams === undefined && id.includes('@')) missing.push({ id: node, error: BY_SUB })
    }
    const uncounted = (node: string, error: unknown): void =>
      void missing.push({
        id: node,
        error: `it may keep open connections: ${toError(error).message}`,
      })
    await Promise.all(
      nodeIds.map(async (node) => ask(node).catch((error: unknown) => uncounted(node, error))),
    )
    return { ended: sum(results), missing }
  }

  /** Counts a connection if its token is revoked, and returns whether it is. */
  private count(
    { grant, tenantId }: { readonly grant: Revocable | undefined; readonly tenantId: string },
    kind: keyof Ended,
    total: Ended,
  ): boolean {
    const id = grant && this.node.authentication.revoked.keyOf(grant, tenantId)
    if (id === undefined) return false
    const counts = this.counts.get(id) ?? sum([])
    counts[kind] += 1
    total[kind] += 1
    this.counts.set(id, counts)
    return true
  }
}

function sum(parts: readonly Partial<Ended>[]): Ended {
  const total = (kind: keyof Ended): number =>
    parts.reduce((all, part) => all + (part[kind] ?? 0), 0)
  return {
    tunnels: total('tunnels'),
    tcp_connections: total('tcp_connections'),
    websockets: total('websockets'),
    streams: total('streams'),
  }
}
