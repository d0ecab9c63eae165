import type { ClusterTable } from '../../../../cluster/cluster-table.ts'
import type { RouteKey } from '../../../../cluster/route-key.ts'
import { splitRouteKey } from '../../../tenants/route-key.ts'
import type { TenantDirectory } from '../../../tenants/tenant-directory.ts'
import type { EndpointLabels } from '../../feature.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { endpointOf, labelTexts } from './last-seen.ts'

/**
 * The maximum number of labels shown per endpoint. Many agents may serve it, each with its own
 * labels.
 */
const LABELS_MAX = 32

interface AgentLabelsOptions {
  readonly agents: AgentTable
  readonly table: Pick<ClusterTable, 'servedBy'>
  readonly tenants: TenantDirectory
  /** Brings `agents` up to date. */
  readonly refresh: () => Promise<void>
}

/** Derives each endpoint's labels from the agents that serve it or last served it. */
export function agentLabels(options: AgentLabelsOptions): EndpointLabels {
  const { agents, table, tenants, refresh } = options

  /**
   * Whether the agent is offline while other agents serve the endpoint. Its labels are then
   * ignored.
   */
  const isReplaced = ({ present }: AgentRow, routeKey: RouteKey): boolean =>
    present.length === 0 && table.servedBy(routeKey).length > 0

  const labelsOf = (routeKey: RouteKey): ReadonlySet<string> => {
    const { endpointId, tenantId } = splitRouteKey(routeKey)
    const labels = new Set<string>()
    for (const row of agents.byEndpoint.get(endpointId)) {
      if (tenants.namespaceOf(row.tenantId) !== tenantId || isReplaced(row, routeKey)) continue
      const listeners = row.listeners.filter((listener) => endpointOf(listener) === endpointId)
      for (const label of row.labelsOf(listeners)) {
        if (labels.add(label).size === LABELS_MAX) return labels
      }
    }
    return labels
  }

  return {
    async withLabel(part) {
      const hasPart = (text: string): boolean => text.toLowerCase().includes(part)
      const found = new Set<RouteKey>()
      await refresh()
      for await (const slice of agents.slices()) {
        for (const row of slice.filter(({ labelText }) => labelText.includes(part))) {
          const isGiven = labelTexts(row.record?.labels ?? {}).some(hasPart)
          for (const listener of isGiven ? row.listeners : row.listeners.filter(hasPart)) {
            const routeKey = tenants.routeKeyOf(row.tenantId, endpointOf(listener))
            if (!isReplaced(row, routeKey)) found.add(routeKey)
          }
        }
      }
      return found
    },
    async of(routeKeys) {
      await refresh()
      return new Map(routeKeys.map((routeKey) => [routeKey, labelsOf(routeKey)]))
    },
  }
}
