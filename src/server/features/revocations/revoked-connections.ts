import type { Revocable } from '../../../auth/revoked-tokens.ts'
import { oncePerMicrotask } from '../../../net/loop/once-per-microtask.ts'
import { BoundedMap } from '../../../std/bounded-map.ts'
import { toError } from '../../../std/errors.ts'
import { defineCall, handler, textBody } from '../../rpc/call.ts'
import { type MissingNode, reachableIds } from '../../rpc/gather.ts'
import type { NodeServices } from '../feature.ts'

/** How many of each kind a revocation has ended, by the names of the API. */
export interface Ended {
  tunnels: number
  tcp_connections: number
  websockets: number
  streams: number
}

/** Asks what the revocation with this id has ended on a node. One of 0.3.0 has no `streams`. */
const ENDED_CALL = defineCall<string, Partial<Ended>>({
  name: 'revocation-ended',
  parse: textBody,
  merge: sum,
})

/** Counts are asked for right after their revocation, so the latest ones suffice. */
const COUNTS_MAX = 1_000

const BY_SUB = 'it runs an earlier release, which compares an address with the claim sub only'

const COUNTED_AS = { tcp: 'tcp_connections', websocket: 'websockets', request: 'streams' } as const

/** Ends what was opened with revoked tokens in this process, and counts it by revocation. */
export class RevokedConnections {
  readonly handler = handler(ENDED_CALL, (id) => this.counts.get(id) ?? sum([]))
  private readonly node: NodeServices
  private readonly counts = new BoundedMap<string, Ended>(COUNTS_MAX)
  /** A tunnel stays listed until its connection has closed. */
  private readonly endedTunnels = new WeakSet<object>()

  private readonly review = oncePerMicrotask(() => {
    const { openConnections, upstream, logger } = this.node
    const ended = sum([])
    // Clients first: the end of a tunnel ends its connections, too.
    for (const { check, kind } of openConnections.review()) {
      // A TLS connection has no token.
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

  /** The revocation is new, or was repeated. */
  revoked(id: string): void {
    this.counts.delete(id)
    this.node.openConnections.changed()
    this.review()
  }

  /** What the revocation has ended on all nodes, except those that do not have it yet. */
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

  /** Counts it if its token is revoked; whether it is. */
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
