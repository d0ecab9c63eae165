import type { ClusterTable } from '../../../../cluster/cluster-table.ts'
import type { RouteKey } from '../../../../cluster/route-key.ts'
import { splitRouteKey } from '../../../tenants/route-key.ts'
import type { TenantDirectory } from '../../../tenants/tenant-directory.ts'
import type { EndpointLabels } from '../../feature.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { endpointOf, labelTexts } from './sighting.ts'

/** Many agents may serve one endpoint, each with labels of its own. */
const LABELS_MAX = 32

export interface AgentLabelsOptions {
  readonly agents: AgentTable
  readonly table: Pick<ClusterTable, 'servedBy'>
  readonly tenants: TenantDirectory
  /** Brings the agents up to date. */
  readonly refresh: () => Promise<void>
}

/** The labels of an endpoint are those of the agents that serve it, or served it last. */
export class AgentLabels implements EndpointLabels {
  private readonly options: AgentLabelsOptions

  constructor(options: AgentLabelsOptions) {
    this.options = options
  }

  async withLabel(part: string): Promise<ReadonlySet<RouteKey>> {
    const { agents, tenants, refresh } = this.options
    const hasPart = (text: string): boolean => text.toLowerCase().includes(part)
    const found = new Set<RouteKey>()
    await refresh()
    for await (const slice of agents.slices()) {
      for (const row of slice.filter(({ labelText }) => labelText.includes(part))) {
        const isGiven = labelTexts(row.record?.labels ?? {}).some(hasPart)
        for (const listener of isGiven ? row.listeners : row.listeners.filter(hasPart)) {
          const routeKey = tenants.routeKeyOf(row.tenantId, endpointOf(listener))
          if (!this.isReplaced(row, routeKey)) found.add(routeKey)
        }
      }
    }
    return found
  }

  async of(routeKeys: readonly RouteKey[]): Promise<ReadonlyMap<RouteKey, ReadonlySet<string>>> {
    await this.options.refresh()
    return new Map(routeKeys.map((routeKey) => [routeKey, this.labelsOf(routeKey)]))
  }

  private labelsOf(routeKey: RouteKey): ReadonlySet<string> {
    const { agents, tenants } = this.options
    const { endpointId, tenantId } = splitRouteKey(routeKey)
    const labels = new Set<string>()
    for (const row of agents.byEndpoint.get(endpointId)) {
      if (tenants.namespaceOf(row.tenantId) !== tenantId || this.isReplaced(row, routeKey)) continue
      const listeners = row.listeners.filter((listener) => endpointOf(listener) === endpointId)
      for (const label of row.labelsOf(listeners)) {
        if (labels.add(label).size === LABELS_MAX) return labels
      }
    }
    return labels
  }

  /** Whether the agent is gone, and others serve the endpoint now. */
  private isReplaced({ present }: AgentRow, routeKey: RouteKey): boolean {
    return present.length === 0 && this.options.table.servedBy(routeKey).length > 0
  }
}
