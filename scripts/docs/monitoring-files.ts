import { readFileSync } from 'node:fs'
import { agentsDashboard } from '../../deploy/monitoring/dashboards/agents.ts'
import { nodes } from '../../deploy/monitoring/dashboards/nodes.ts'
import { overviewDashboard } from '../../deploy/monitoring/dashboards/overview.ts'

const MONITORING_DIR = 'deploy/monitoring'

export const DASHBOARDS = { overview: overviewDashboard, nodes, agents: agentsDashboard } as const

/**
 * The dashboards that each chart ships. They are copied into the chart, because Helm cannot read
 * files outside it.
 */
const CHARTS = {
  piko: ['overview', 'nodes'],
  'piko-agent': ['agents'],
} as const

export const ALERT_FILES: readonly string[] = Object.keys(CHARTS).map(
  (chart) => `${MONITORING_DIR}/alerts/${chart}.yaml`,
)

/** Generates the dashboard JSON files and the charts' copies of dashboards and alerts, by path. */
export function generateMonitoringFiles(): ReadonlyMap<string, string> {
  const files = new Map<string, string>()
  for (const [name, dashboard] of Object.entries(DASHBOARDS)) {
    files.set(
      `${MONITORING_DIR}/dashboards/${name}.json`,
      `${JSON.stringify(dashboard, undefined, 2)}\n`,
    )
  }
  for (const [chart, names] of Object.entries(CHARTS)) {
    const chartFilesDir = `deploy/helm/${chart}/files`
    files.set(
      `${chartFilesDir}/alerts.yaml`,
      readFileSync(`${MONITORING_DIR}/alerts/${chart}.yaml`, 'utf8'),
    )
    for (const name of names) {
      files.set(`${chartFilesDir}/piko-${name}.json`, `${JSON.stringify(DASHBOARDS[name])}\n`)
    }
  }
  return files
}
