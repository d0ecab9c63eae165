import type { ClusterTable } from '../../../../cluster/cluster-table.ts'
import type { RouteKey } from '../../../../cluster/route-key.ts'
import type { TenantDirectory } from '../../../tenants/tenant-directory.ts'
import type { EndpointLabels } from '../../feature.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { endpointOf, labelTexts, labelsOf } from './sighting.ts'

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
    const found = new Set<RouteKey>()
    await this.visit(part, (routeKey, labels) => {
      if (labels().some((label) => label.toLowerCase().includes(part))) found.add(routeKey)
    })
    return found
  }

  async of(routeKeys: readonly RouteKey[]): Promise<ReadonlyMap<RouteKey, ReadonlySet<string>>> {
    const found = new Map(routeKeys.map((routeKey) => [routeKey, new Set<string>()]))
    await this.visit('', (routeKey, labels) => {
      const all = found.get(routeKey)
      if (all === undefined) return
      for (const label of labels()) if (all.size < LABELS_MAX) all.add(label)
    })
    return found
  }

  /** Visits the listeners of all agents with a label that have `part` among their facts. */
  private async visit(
    part: string,
    visit: (routeKey: RouteKey, labels: () => readonly string[]) => void,
  ): Promise<void> {
    const { agents, tenants, refresh } = this.options
    await refresh()
    for await (const slice of agents.slices()) {
      for (const row of slice.filter(({ text }) => text.includes('=') && text.includes(part))) {
        for (const listener of row.sighting?.listeners ?? []) {
          const routeKey = tenants.routeKeyOf(row.tenantId, endpointOf(listener))
          visit(routeKey, () => this.labelsAt(row, listener, routeKey))
        }
      }
    }
  }

  private labelsAt({ present, record }: AgentRow, listener: string, routeKey: RouteKey): string[] {
    const isReplaced = present.length === 0 && this.options.table.servedBy(routeKey).length > 0
    return isReplaced ? [] : labelTexts({ ...labelsOf([listener]), ...record?.labels })
  }
}
