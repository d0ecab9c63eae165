import type { ClusterTable } from '../../cluster/cluster-table.ts'
import type { ClusterNode } from '../../cluster/node.ts'
import { hashText, scoreOf, unitOf } from '../../cluster/rendezvous.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { RelayPreamble } from '../relay/preamble.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'

interface WorkerChoiceParts {
  readonly registry: Pick<EndpointRegistry, 'has' | 'upstreamsOf' | 'isEjected'>
  readonly table: () => ClusterTable
}

const NONE: ReadonlySet<string> = new Set()

/** Selects which of this node's workers handles a request that another node relayed to this one. */
export class WorkerChoice {
  private readonly parts: WorkerChoiceParts

  constructor(parts: WorkerChoiceParts) {
    this.parts = parts
  }

  /**
   * Returns the worker to forward the request to, or undefined to handle it here. A request is
   * forwarded only if this worker has no suitable healthy upstream.
   */
  workerFor({ routeKey, pinning, listenerId }: RelayPreamble): ClusterNode | undefined {
    const { registry } = this.parts
    const table = this.parts.table()
    const others = table.candidates(routeKey).filter(({ isWorker }) => isWorker)
    if (others.length === 0) return undefined
    const upstreams = registry.upstreamsOf(routeKey)
    if (listenerId !== undefined) {
      if (upstreams.some((upstream) => upstream.listenerId === listenerId)) return undefined
      const target = table.listeners.of(routeKey)?.targets.find(({ id }) => id === listenerId)
      return target?.nodes.find(({ isWorker }) => isWorker)
    }
    const { connectionId } = pinning ?? {}
    if (connectionId !== undefined) {
      const local = registry.has(routeKey) ? [table.localNode] : []
      const chosen = workerOf(connectionId, [...others, ...local])
      return chosen === table.localNode ? undefined : chosen
    }
    if (upstreams.some((one) => one.canOpen && !registry.isEjected(routeKey, one.listenerId))) {
      return undefined
    }
    const chosen = table.choose(routeKey, performance.now())
    return chosen?.isWorker === true ? chosen : others[0]
  }

  /**
   * Returns whether another worker has a healthy upstream, meaning one not known to be failing to
   * reach its service.
   */
  hasSound(routeKey: RouteKey): boolean {
    const search = { triedNodes: NONE, healthyOnly: true }
    return this.parts.table().choose(routeKey, performance.now(), search)?.isWorker === true
  }

  /** Records that none of the worker's upstreams could reach their service. */
  declined(worker: ClusterNode, routeKey: RouteKey): void {
    this.parts.table().serviceUnreachable(worker.id, routeKey, performance.now())
  }
}

/**
 * Picks a worker by rendezvous hashing. All requests of a connection-bound login (such as NTLM)
 * must go to the same worker, because only one agent holds that connection.
 */
function workerOf(connectionId: string, workers: readonly ClusterNode[]): ClusterNode | undefined {
  const hash = hashText(connectionId)
  const scored = workers.map((worker) => {
    return { worker, score: scoreOf(unitOf(hash, hashText(worker.id)), 1) }
  })
  return scored.toSorted((a, b) => b.score - a.score)[0]?.worker
}
