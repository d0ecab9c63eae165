import type { JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import type {
  AgentsDocument,
  ListedAgentDocument,
} from '#server/features/agents/directory/agent-operations.ts'
import { useApp, useCanWrite } from '../app.ts'
import { Select, parseOption } from '../parts/select.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { MoreRows, useLongList } from '../parts/long-list.tsx'
import { formatCount, formatLatency } from '../parts/quantities.ts'
import { SearchField } from '../parts/search-field.tsx'
import { EmptyState, ErrorNotice, MissingNodes } from '../parts/state.tsx'
import { buildHref } from '../router.ts'
import { AddAgent } from './add-agent.tsx'
import { type AgentBatch, getAgentKey } from './agent-batch.ts'
import {
  AGENT_STATES,
  AgentActions,
  AgentEndpoints,
  AgentLabels,
  AgentState,
  buildAgentHref,
  DuplicatedTag,
  Fingerprint,
  LastSeen,
  PENDING_CAUSES,
} from './agent-parts.tsx'
import { BatchStatus, SelectionCheckbox, SelectedAgents } from './selected-agents.tsx'

const STATES = { all: 'All', ...AGENT_STATES } as const
const SORT_ORDERS = {
  name: 'By name',
  recent: 'Most recently seen',
  silent: 'Least recently seen',
} as const

/** Lists all known agents, online or not. Searching and sorting happen on the server. */
export function AgentsPage(): JSX.Element {
  const { agentBatch: batch, router } = useApp()
  const { query } = router.route.value
  const state = parseOption(STATES, query.get('state'), 'all')
  const sort = parseOption(SORT_ORDERS, query.get('sort'), 'name')
  const searchQuery = query.get('q') ?? ''
  const { value, failure } = useLongList<AgentsDocument>('/agents', {
    state,
    sort,
    q: searchQuery,
  })
  useEffect(() => batch.clearSelection(), [batch, state, searchQuery])
  const enrolledAgents = value?.agents.filter(isEnrolled) ?? []
  return (
    <>
      <header class="title">
        <h1>Agents</h1>
        <SearchField
          label="Search by name, label, address, version…"
          value={searchQuery}
          onSearch={(text) => router.setQuery({ q: text, rows: undefined })}
        />
        <Select
          label="Order"
          value={sort}
          options={SORT_ORDERS}
          onChange={(order) => router.setQuery({ sort: order })}
        />
        <span class="actions">
          <a class="button" href={buildHref(['updates'])}>
            Updates
          </a>
          <a class="button" href={buildHref(['join-keys'])}>
            Join keys
          </a>
          <AddAgent />
        </span>
      </header>
      <ErrorNotice failure={failure} />
      {value !== undefined && (
        <>
          <MissingNodes nodes={value.missing_nodes} />
          <div class="above-rows">
            {batch.selection.value.size > 0 ? (
              <SelectedAgents
                batch={batch}
                agents={enrolledAgents}
                unlistedCount={value.total - value.agents.length}
              />
            ) : (
              <StateFilter counts={value.counts} selected={state} />
            )}
            <BatchStatus batch={batch} />
          </div>
          {value.total > 0 ? (
            <AgentTable result={value} batch={batch} />
          ) : (
            <NoAgents isFiltered={searchQuery !== '' || state !== 'all'} />
          )}
          <p class="label more">
            The command line calls these agents devices: <code>piko device list</code>.
          </p>
        </>
      )}
    </>
  )
}

function StateFilter(props: { counts: AgentsDocument['counts']; selected: string }): JSX.Element {
  const { router } = useApp()
  const totalCount = Object.values(props.counts).reduce((sum, count) => sum + count, 0)
  const counts = { all: totalCount, ...props.counts }
  return (
    <div class="tools filters" role="group" aria-label="State">
      {(Object.keys(STATES) as (keyof typeof STATES)[]).map((state) => (
        <button
          key={state}
          type="button"
          class={state === 'pending' && counts.pending > 0 ? 'waiting' : undefined}
          aria-pressed={state === props.selected}
          onClick={() => router.setQuery({ state, rows: undefined })}
        >
          {STATES[state]} <span class="label">{formatCount(counts[state])}</span>
        </button>
      ))}
    </div>
  )
}

interface TableProps {
  readonly result: AgentsDocument
  readonly batch: AgentBatch
}

function AgentTable({ result: { agents, total }, batch }: TableProps): JSX.Element {
  const enrolledAgents = agents.filter(isEnrolled)
  const nameColumn =
    useCanWrite() && enrolledAgents.length > 0
      ? buildSelectableNameColumn(batch, enrolledAgents)
      : NAME_COLUMN
  const hasTenants = agents.some(({ tenant_id: tenant }) => tenant !== '')
  const columns = [nameColumn, ...(hasTenants ? [TENANT_COLUMN] : []), ...COLUMNS]
  return (
    <div class="agents">
      <DataTable caption="Agents" columns={columns} rows={agents} getRowKey={buildAgentHref} />
      <MoreRows count={agents.length} total={total} />
    </div>
  )
}

/**
 * Returns whether the agent is enrolled. Only enrolled agents have a record that an operator can
 * modify.
 */
function isEnrolled({ enrollment }: ListedAgentDocument): boolean {
  return enrollment !== undefined
}

/** Builds the name column, with a selection checkbox for each enrolled agent. */
function buildSelectableNameColumn(
  batch: AgentBatch,
  enrolledAgents: readonly ListedAgentDocument[],
): Column<ListedAgentDocument> {
  return {
    title: NAME_COLUMN.title,
    header: (
      <div class="choosable">
        <SelectionCheckbox batch={batch} agents={enrolledAgents} label="Select all shown" />
        <div>{NAME_COLUMN.title}</div>
      </div>
    ),
    cell: (agent) => (
      <div class="choosable">
        {isEnrolled(agent) && (
          <SelectionCheckbox
            batch={batch}
            agents={[agent]}
            label={`Select ${getAgentKey(agent)}`}
          />
        )}
        <div>{NAME_COLUMN.cell(agent)}</div>
      </div>
    ),
  }
}

function NoAgents({ isFiltered }: { readonly isFiltered: boolean }): JSX.Element {
  const { query } = useApp().router.route.value
  if (query.get('state') === 'pending' && !query.get('q')) {
    return (
      <EmptyState title="No agents are waiting for approval.">
        <p>An approved agent comes online when it next tries to connect.</p>
      </EmptyState>
    )
  }
  return isFiltered ? (
    <EmptyState title="No matching agents.">
      <p>
        Each word must appear in a name, state, version, platform, address, label or endpoint. A key
        fingerprint, or a label written as name=value, must be complete.
      </p>
    </EmptyState>
  ) : (
    <EmptyState title="No agent has connected yet.">
      <p>“Add an agent” creates a join key and shows the command to enroll a machine.</p>
    </EmptyState>
  )
}

const NAME_COLUMN: Column<ListedAgentDocument> = {
  title: 'Agent',
  cell: (agent) => (
    <>
      <a class="name" href={buildAgentHref(agent)}>
        {agent.name}
      </a>
      {agent.enrollment === undefined && <span class="label"> not enrolled</span>}{' '}
      <DuplicatedTag agent={agent} />
      <AgentLabels agent={agent} />
    </>
  ),
}

const TENANT_COLUMN: Column<ListedAgentDocument> = { title: 'Tenant', cell: (row) => row.tenant_id }

const COLUMNS: readonly Column<ListedAgentDocument>[] = [
  {
    title: 'State',
    cell: (agent) => (
      <>
        <AgentState agent={agent} />
        {agent.enrollment?.cause !== undefined && (
          <span class="detail">{PENDING_CAUSES[agent.enrollment.cause].short}</span>
        )}
      </>
    ),
  },
  { title: 'Last seen', cell: (agent) => <LastSeen agent={agent} /> },
  {
    title: 'Address',
    cell: (agent) => (
      <>
        {agent.address || '–'}
        {agent.state === 'pending' && (
          <span class="detail">
            Key <Fingerprint value={agent.enrollment?.key_fingerprint} />
          </span>
        )}
      </>
    ),
  },
  {
    title: 'Version',
    cell: ({ version, platform, update }) => (
      <>
        {version || '–'} {update?.failure && <span class="tag warning">Update failed</span>}
        <span class="detail">{platform}</span>
      </>
    ),
  },
  {
    title: 'RTT',
    isNumber: true,
    cell: ({ rtt_ms: rttMs }) => (rttMs === undefined ? '–' : formatLatency(rttMs)),
  },
  {
    title: 'Endpoints',
    cell: (agent) => (agent.endpoints.length > 0 ? <AgentEndpoints agent={agent} max={2} /> : '–'),
  },
  { title: '', cell: (agent) => <AgentActions agent={agent} /> },
]
