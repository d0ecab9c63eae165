import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { toSearchText } from '#std/search-text.ts'
import { splitRouteKey } from '../../../base/tenants/route-key.ts'
import type { TenantDirectory } from '../../../base/tenants/tenant-directory.ts'
import type { EndpointLabels } from '../../feature.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { getListenerEndpoint, formatLabels } from './last-seen.ts'

/**
 * The maximum number of labels shown per endpoint. An endpoint may be served by many agents, each
 * with different labels.
 */
const LABELS_MAX = 32

interface AgentLabelsOptions {
  readonly agents: AgentTable
  readonly table: Pick<ClusterTable, 'getServingNodes'>
  readonly tenants: TenantDirectory
  /** Refreshes the agent table from the cluster. */
  readonly refresh: () => Promise<void>
}

/** Derives each endpoint's labels from the agents that serve it or last served it. */
export function createEndpointLabels(options: AgentLabelsOptions): EndpointLabels {
  const { agents, table, tenants, refresh } = options

  /**
   * Whether the agent is offline while other agents serve the endpoint. The offline agent's labels
   * are then ignored.
   */
  const isReplaced = ({ presences }: AgentRow, routeKey: RouteKey): boolean =>
    presences.length === 0 && table.getServingNodes(routeKey).length > 0

  const collectLabels = (routeKey: RouteKey): ReadonlySet<string> => {
    const { endpointId, tenantId } = splitRouteKey(routeKey)
    const labels = new Set<string>()
    for (const row of agents.byEndpoint.get(endpointId)) {
      if (tenants.getNamespace(row.tenantId) !== tenantId || isReplaced(row, routeKey)) continue
      const listeners = row.listeners.filter(
        (listener) => getListenerEndpoint(listener) === endpointId,
      )
      for (const label of row.getLabels(listeners)) {
        if (labels.add(label).size === LABELS_MAX) return labels
      }
    }
    return labels
  }

  return {
    async findByLabel(term) {
      const hasMatch = (labels: readonly string[]): boolean => toSearchText(labels).includes(term)
      const matches = new Set<RouteKey>()
      await refresh()
      for await (const batch of agents.scanBatches()) {
        for (const row of batch.filter(({ labelText }) => labelText.includes(term))) {
          const listeners = hasMatch(formatLabels(row.record?.labels ?? {}))
            ? row.listeners
            : row.listeners.filter((listener) => hasMatch([listener]))
          for (const listener of listeners) {
            const routeKey = tenants.toRouteKey(row.tenantId, getListenerEndpoint(listener))
            if (!isReplaced(row, routeKey)) matches.add(routeKey)
          }
        }
      }
      return matches
    },
    async getLabels(routeKeys) {
      await refresh()
      return new Map(routeKeys.map((routeKey) => [routeKey, collectLabels(routeKey)]))
    },
  }
}
