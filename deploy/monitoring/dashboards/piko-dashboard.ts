import {
  DashboardBuilder,
  DashboardCursorSync,
  DashboardLinkBuilder,
  DashboardLinkType,
  DatasourceVariableBuilder,
  QueryVariableBuilder,
  RowBuilder,
  VariableRefresh,
  VariableSort,
  type Dashboard,
  type Panel,
} from '@grafana/grafana-foundation-sdk/dashboard'
import type { Builder } from '@grafana/grafana-foundation-sdk/cog'
import { DATA_SOURCE } from './panels.ts'

/** The dashboard schema version of Grafana 11. Newer versions migrate it on load. */
const SCHEMA_VERSION = 39

/** The tag that identifies Piko's dashboards in Grafana and links them to each other. */
const TAG = 'piko'

export interface DashboardOptions {
  readonly uid: string
  readonly title: string
  /** The question that the dashboard answers. */
  readonly description: string
  /** The template variables: maps each label to the query that lists its values. */
  readonly variables: Readonly<Record<string, string>>
  /** Panels keyed by row title. The first row's title is empty. */
  readonly rows: Readonly<Record<string, readonly Builder<Panel>[]>>
}

/** Builds a dashboard with the settings, links and variables common to all Piko dashboards. */
export function buildPikoDashboard(options: DashboardOptions): Dashboard {
  const { uid, title, description, variables, rows } = options
  const dashboard = new DashboardBuilder(title)
    .uid(uid)
    .description(description)
    .tags([TAG])
    .readonly()
    .tooltip(DashboardCursorSync.Crosshair)
    .time({ from: 'now-3h', to: 'now' })
    .refresh('30s')
    .link(
      new DashboardLinkBuilder('Piko')
        .type(DashboardLinkType.Dashboards)
        .tags([TAG])
        .includeVars(true)
        .keepTime(true),
    )
    .withVariable(
      new DatasourceVariableBuilder('datasource').label('Data source').type('prometheus'),
    )
  for (const [label, query] of Object.entries(variables)) {
    dashboard.withVariable(
      new QueryVariableBuilder(label.toLowerCase())
        .label(label)
        .datasource(DATA_SOURCE)
        .query(query)
        .refresh(VariableRefresh.OnTimeRangeChanged)
        .sort(VariableSort.AlphabeticalAsc)
        .multi(true)
        .includeAll(true)
        .allValue('.+')
        .current({ text: ['All'], value: ['$__all'], selected: true }),
    )
  }
  for (const [row, panels] of Object.entries(rows)) {
    if (row !== '') dashboard.withRow(new RowBuilder(row))
    for (const panel of panels) dashboard.withPanel(panel)
  }
  const builtDashboard = dashboard.build()
  // Assign ids explicitly so that links to panels survive when Grafana reloads the file.
  for (const [index, panel] of (builtDashboard.panels ?? []).entries()) panel.id = index + 1
  return { ...builtDashboard, schemaVersion: SCHEMA_VERSION }
}
