import type { JSX } from 'preact'
import type {
  AgentsDocument,
  AgentVersionsDocument,
  ListedAgentDocument,
} from '#server/features/agents/directory/agent-operations.ts'
import { useDocument } from '../app.ts'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { MoreRows, useLongList } from '../parts/long-list.tsx'
import { formatCount } from '../parts/quantities.ts'
import { EmptyState, ErrorNotice, MissingNodes } from '../parts/state.tsx'
import { buildHref } from '../router.ts'
import { AgentState, buildAgentHref, UpdateGroup } from './agent-parts.tsx'
import { Rollouts } from './rollouts.tsx'

/** Shows the rollouts, the number of agents on each version, and each failed update. */
export function UpdatesPage(): JSX.Element {
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={buildHref(['agents'])}>
            Agents
          </a>{' '}
          / Updates
        </h1>
      </header>
      <Rollouts />
      <Versions />
      <FailedUpdates />
    </>
  )
}

function Versions(): JSX.Element {
  const { value, failure } = useDocument<AgentVersionsDocument>('/agent-versions', 5_000)
  return (
    <section>
      <h2>Versions</h2>
      <ErrorNotice failure={failure} />
      <MissingNodes nodes={value?.missing_nodes ?? []} />
      {value?.total === 0 && <EmptyState title="No agent has connected yet." />}
      {value !== undefined && value.total > 0 && (
        <DataTable
          caption="Versions"
          columns={VERSION_COLUMNS}
          rows={value.versions}
          getRowKey={({ group, version }) => `${group} ${version}`}
        />
      )}
    </section>
  )
}

function FailedUpdates(): JSX.Element {
  const { value, failure } = useLongList<AgentsDocument>('/agents', { q: 'update-failed' })
  // The search also matches names and labels.
  const agents = value?.agents.filter(({ update }) => update?.failure !== undefined) ?? []
  if (value === undefined || agents.length === 0) return <ErrorNotice failure={failure} />
  return (
    <section>
      <h2>Failed updates</h2>
      <ErrorNotice failure={failure} />
      <DataTable
        caption="Failed updates"
        columns={FAILURE_COLUMNS}
        rows={agents}
        getRowKey={buildAgentHref}
      />
      <MoreRows count={value.agents.length} total={value.total} />
    </section>
  )
}

const VERSION_COLUMNS: readonly Column<AgentVersionsDocument['versions'][number]>[] = [
  { title: 'Version', cell: ({ version }) => <span class="name">{version || 'Unknown'}</span> },
  {
    title: 'Group',
    cell: ({ group }) =>
      group === '' ? (
        <span class="label">No automatic updates</span>
      ) : (
        <UpdateGroup group={group} />
      ),
  },
  { title: 'Online', isNumber: true, cell: ({ online }) => formatCount(online) },
  { title: 'Offline', isNumber: true, cell: ({ offline }) => formatCount(offline) },
  { title: 'Failed', isNumber: true, cell: ({ failed }) => formatCount(failed) },
]

const FAILURE_COLUMNS: readonly Column<ListedAgentDocument>[] = [
  {
    title: 'Agent',
    cell: (agent) => (
      <>
        <a class="name" href={buildAgentHref(agent)}>
          {agent.name}
        </a>
        {agent.tenant_id !== '' && <span class="label"> of {agent.tenant_id}</span>}
      </>
    ),
  },
  { title: 'State', cell: (agent) => <AgentState agent={agent} /> },
  { title: 'Group', cell: ({ update }) => update && <UpdateGroup group={update.group} /> },
  { title: 'Update', cell: ({ version, update }) => `${version} → ${update?.failure?.version}` },
  {
    title: 'Reason',
    cell: ({ update }) => (
      <div class="update-failure">
        {update?.failure?.reason}
        <span class="detail">{update?.failure?.message}</span>
      </div>
    ),
  },
]
