import type { JSX } from 'preact'
import type { ConfigDocument, SettingDocument } from '#server/features/nodes/effective-config.ts'
import { useApp, useDocument } from '../app.ts'
import { Select } from '../parts/select.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { SearchField } from '../parts/search-field.tsx'
import { EmptyState, ErrorNotice } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'

const FILTERS = { set: 'Non-default settings', all: 'All settings' } as const

const SOURCES = { flag: 'Flag', file: 'File', default: 'Default' } as const

/** Shows the effective configuration of the node that serves the dashboard. */
export function ConfigPage(): JSX.Element {
  const { router } = useApp()
  const { query } = router.route.value
  const { value, failure } = useDocument<ConfigDocument>('/config', 60_000)
  const searchQuery = (query.get('q') ?? '').toLowerCase()
  const includesDefaults = query.get('shown') === 'all' || searchQuery !== ''
  const settings = (value?.settings ?? []).filter(
    ({ name, source, needs_restart: needsRestart }) => {
      return (
        name.includes(searchQuery) && (includesDefaults || source !== 'default' || needsRestart)
      )
    },
  )
  return (
    <>
      <header class="title">
        <h1>Configuration</h1>
        <SearchField
          label="Setting"
          value={query.get('q') ?? ''}
          onSearch={(text) => router.setQuery({ q: text })}
        />
        <Select
          label="Settings"
          value={includesDefaults ? 'all' : 'set'}
          options={FILTERS}
          onChange={(filterName) => router.setQuery({ shown: filterName, q: undefined })}
        />
        {value !== undefined && (
          <span class="label count">
            node {value.node_id}, loaded <Age since={value.loaded_at} /> ago
          </span>
        )}
      </header>
      <ErrorNotice failure={failure} />
      {settings.length > 0 && (
        <DataTable
          caption="Settings"
          columns={COLUMNS}
          rows={settings}
          getRowKey={({ name }) => name}
        />
      )}
      {value !== undefined && settings.length === 0 && (
        <EmptyState
          title={
            searchQuery === '' ? 'This node uses only default settings.' : 'No matching settings.'
          }
        >
          <p>
            For a description of all settings, run <code>piko help server</code>
          </p>
        </EmptyState>
      )}
    </>
  )
}

const COLUMNS: readonly Column<SettingDocument>[] = [
  { title: 'Setting', cell: ({ name }) => <code class="word">{name}</code> },
  { title: 'Value', cell: ({ value }) => <code>{formatValue(value)}</code> },
  {
    title: 'Source',
    cell: ({ source, needs_restart: needsRestart }) => (
      <>
        {SOURCES[source]}
        {needsRestart && <span class="detail error">Changed in the file; restart the node</span>}
      </>
    ),
  },
  { title: 'Changes apply', cell: ({ reloads }) => (reloads ? 'Immediately' : 'After a restart') },
]

function formatValue(value: unknown): string {
  if (typeof value === 'string') return value
  const isPlainList = Array.isArray(value) && value.every((item) => typeof item !== 'object')
  if (isPlainList) return value.join(', ')
  return JSON.stringify(value, (_name, item: unknown) => (item === '' ? undefined : item))
}
