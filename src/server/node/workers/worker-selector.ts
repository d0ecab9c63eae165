import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { ClusterNode } from '#core/routing-table/node.ts'
import { hashString, computeScore, hashToUnitInterval } from '#core/routing-table/rendezvous.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { RelayPreamble } from '../../cluster/relay/preamble.ts'
import type { EndpointRegistry } from '../../base/upstreams/registry.ts'

interface WorkerSelectorDeps {
  readonly registry: Pick<EndpointRegistry, 'has' | 'getUpstreams' | 'isEjected'>
  readonly table: () => ClusterTable
}

const NO_NODES: ReadonlySet<string> = new Set()

/** Selects the worker that should handle a request relayed from another node. */
export class WorkerSelector {
  private readonly deps: WorkerSelectorDeps

  constructor(deps: WorkerSelectorDeps) {
    this.deps = deps
  }

  /**
   * Returns the worker to forward the request to, or undefined to handle it here. A request is
   * forwarded only if this worker has no suitable healthy upstream.
   */
  selectWorker({ routeKey, pinning, listenerId }: RelayPreamble): ClusterNode | undefined {
    const { registry } = this.deps
    const table = this.deps.table()
    const otherWorkers = this.listWorkers(routeKey)
    if (otherWorkers.length === 0) return undefined
    const upstreams = registry.getUpstreams(routeKey)
    if (listenerId !== undefined) {
      if (upstreams.some((upstream) => upstream.listenerId === listenerId)) return undefined
      const target = table.listeners.get(routeKey)?.targets.find(({ id }) => id === listenerId)
      return target?.nodes.find(({ isWorker }) => isWorker)
    }
    const { connectionId } = pinning ?? {}
    if (connectionId !== undefined) {
      const localNodes = registry.has(routeKey) ? [table.localNode] : []
      const selectedWorker = pickWorkerByHash(connectionId, [...otherWorkers, ...localNodes])
      return selectedWorker === table.localNode ? undefined : selectedWorker
    }
    if (
      upstreams.some(
        (upstream) => upstream.canOpenStream && !registry.isEjected(routeKey, upstream.listenerId),
      )
    ) {
      return undefined
    }
    const selectedWorker = table.chooseNode(routeKey, performance.now())
    return selectedWorker?.isWorker === true ? selectedWorker : otherWorkers[0]
  }

  listWorkers(routeKey: RouteKey): ClusterNode[] {
    return this.deps
      .table()
      .getCandidates(routeKey)
      .filter(({ isWorker }) => isWorker)
  }

  /**
   * Returns whether another worker has a healthy upstream for the endpoint. An upstream is healthy
   * unless it is known to be unable to reach its service.
   */
  hasHealthyUpstream(routeKey: RouteKey): boolean {
    const selectionOptions = { triedNodes: NO_NODES, healthyOnly: true }
    return (
      this.deps.table().chooseNode(routeKey, performance.now(), selectionOptions)?.isWorker === true
    )
  }

  /** Records that none of the worker's upstreams could reach their service. */
  recordServiceFailure(worker: ClusterNode, routeKey: RouteKey): void {
    this.deps.table().recordServiceFailure(worker.id, routeKey, performance.now())
  }
}

/**
 * Picks a worker by rendezvous hashing. With connection-based authentication such as NTLM, all
 * requests must go to the same worker, because only one agent holds the authenticated connection.
 */
function pickWorkerByHash(
  connectionId: string,
  workers: readonly ClusterNode[],
): ClusterNode | undefined {
  const hash = hashString(connectionId)
  const scoredWorkers = workers.map((worker) => {
    return { worker, score: computeScore(hashToUnitInterval(hash, hashString(worker.id)), 1) }
  })
  return scoredWorkers.toSorted((a, b) => b.score - a.score)[0]?.worker
}
