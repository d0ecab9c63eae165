import type { JSX } from 'preact'
import { useEffect, useMemo } from 'preact/hooks'
import type {
  AgentsDocument,
  ListedAgentDocument,
} from '../../src/server/features/agents/directory/agent-operations.ts'
import { useApp, useMayWrite } from '../app.ts'
import { Choice, choiceOf } from '../parts/choice.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { MoreRows, useLongList } from '../parts/long-list.tsx'
import { countText, latencyText } from '../parts/quantities.ts'
import { SearchField } from '../parts/search-field.tsx'
import { Empty, Failure, MissingNodes } from '../parts/state.tsx'
import { hrefOf } from '../router.ts'
import { AddAgent } from './add-agent.tsx'
import { AgentBatch, agentKeyOf } from './agent-batch.ts'
import {
  AGENT_STATES,
  AgentActions,
  AgentEndpoints,
  AgentLabels,
  AgentState,
  Duplicated,
  Fingerprint,
  LastSeen,
  WAITING_CAUSES,
} from './agent-parts.tsx'
import { BatchOutcome, ChooseBox, ChosenAgents } from './chosen-agents.tsx'

const STATES = { all: 'All', ...AGENT_STATES } as const
const ORDERS = { name: 'By name', recent: 'Most recently seen', silent: 'Least recently seen' } as const

/** Lists all known agents, online or not. Searching and sorting happen on the server. */
export function AgentsPage(): JSX.Element {
  const { api, router } = useApp()
  const { query } = router.route.value
  const state = choiceOf(STATES, query.get('state'), 'all')
  const sort = choiceOf(ORDERS, query.get('sort'), 'name')
  const q = query.get('q') ?? ''
  const { value, failure, refresh } = useLongList<AgentsDocument>('/agents', { state, sort, q })
  const batch = useMemo(() => new AgentBatch(api), [api])
  useEffect(() => batch.chooseNone(), [batch, state, q])
  const enrolled = value?.agents.filter(isEnrolled) ?? []
  return (
    <>
      <header class="title">
        <h1>Agents</h1>
        <SearchField
          label="Search by name, label, address, version…"
          value={q}
          search={(text) => router.setQuery({ q: text, rows: undefined })}
        />
        <Choice
          label="Order"
          value={sort}
          options={ORDERS}
          choose={(chosen) => router.setQuery({ sort: chosen })}
        />
        <span class="actions">
          <a class="button" href={hrefOf(['join-keys'])}>
            Join keys
          </a>
          <AddAgent />
        </span>
      </header>
      <Failure failure={failure} />
      {value !== undefined && (
        <>
          <MissingNodes nodes={value.missing_nodes} />
          <div class="above-rows">
            {enrolled.some((agent) => batch.has(agent)) ? (
              <ChosenAgents batch={batch} agents={enrolled} changed={refresh} />
            ) : (
              <StateFilter counts={value.counts} chosen={state} />
            )}
            <BatchOutcome batch={batch} />
          </div>
          {value.total > 0 ? (
            <AgentTable found={value} batch={batch} changed={refresh} />
          ) : (
            <NoAgents isSearch={q !== '' || state !== 'all'} />
          )}
        </>
      )}
    </>
  )
}

function StateFilter(props: { counts: AgentsDocument['counts']; chosen: string }): JSX.Element {
  const { router } = useApp()
  const all = Object.values(props.counts).reduce((sum, count) => sum + count, 0)
  const counts = { all, ...props.counts }
  return (
    <div class="tools filters" role="group" aria-label="State">
      {(Object.keys(STATES) as (keyof typeof STATES)[]).map((state) => (
        <button
          key={state}
          type="button"
          class={state === 'pending' && counts.pending > 0 ? 'waiting' : undefined}
          aria-pressed={state === props.chosen}
          onClick={() => router.setQuery({ state, rows: undefined })}
        >
          {STATES[state]} <span class="label">{countText(counts[state])}</span>
        </button>
      ))}
    </div>
  )
}

interface TableProps {
  readonly found: AgentsDocument
  readonly batch: AgentBatch
  readonly changed: () => void
}

function AgentTable({ found: { agents, total }, batch, changed }: TableProps): JSX.Element {
  const enrolled = agents.filter(isEnrolled)
  const name = useMayWrite() && enrolled.length > 0 ? withChoice(batch, enrolled) : NAME
  const hasTenants = agents.some(({ tenant_id: tenant }) => tenant !== '')
  const actions: Column<ListedAgentDocument> = {
    title: '',
    cell: (agent) => <AgentActions agent={agent} done={changed} />,
  }
  const columns = [name, ...(hasTenants ? [TENANT] : []), ...COLUMNS, actions]
  return (
    <div class="agents">
      <DataTable caption="Agents" columns={columns} rows={agents} keyOf={hrefOfAgent} />
      <MoreRows count={agents.length} total={total} />
    </div>
  )
}

/** Only enrolled agents have a record that an operator can modify. */
function isEnrolled({ enrollment }: ListedAgentDocument): boolean {
  return enrollment !== undefined
}

/** Builds the name column, with a selection checkbox for each enrolled agent. */
function withChoice(
  batch: AgentBatch,
  enrolled: readonly ListedAgentDocument[],
): Column<ListedAgentDocument> {
  return {
    title: NAME.title,
    head: (
      <div class="choosable">
        <ChooseBox batch={batch} agents={enrolled} label="Select all shown" />
        <div>{NAME.title}</div>
      </div>
    ),
    cell: (agent) => (
      <div class="choosable">
        {isEnrolled(agent) && (
          <ChooseBox batch={batch} agents={[agent]} label={`Select ${agentKeyOf(agent)}`} />
        )}
        <div>{NAME.cell(agent)}</div>
      </div>
    ),
  }
}

function NoAgents({ isSearch }: { readonly isSearch: boolean }): JSX.Element {
  return isSearch ? (
    <Empty title="No matching agents.">
      <p>Each word must appear in a name, state, version, platform, address, label or endpoint.</p>
    </Empty>
  ) : (
    <Empty title="No agent has connected yet.">
      <p>“Add an agent” creates a join key and shows the command to enroll a machine.</p>
    </Empty>
  )
}

function hrefOfAgent({ name, tenant_id: tenant, enrollment }: ListedAgentDocument): string {
  return hrefOf(['agents', name], { tenant, enrolled: enrollment === undefined ? 'false' : '' })
}

const NAME: Column<ListedAgentDocument> = {
  title: 'Agent',
  cell: (agent) => (
    <>
      <a class="name" href={hrefOfAgent(agent)}>
        {agent.name}
      </a>
      {agent.enrollment === undefined && <span class="label"> not enrolled</span>}{' '}
      <Duplicated agent={agent} />
      <AgentLabels agent={agent} />
    </>
  ),
}

const TENANT: Column<ListedAgentDocument> = { title: 'Tenant', cell: (row) => row.tenant_id }

const COLUMNS: readonly Column<ListedAgentDocument>[] = [
  {
    title: 'State',
    cell: (agent) => (
      <>
        <AgentState agent={agent} />
        {agent.enrollment?.cause !== undefined && (
          <span class="detail">{WAITING_CAUSES[agent.enrollment.cause].short}</span>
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
            <Fingerprint agent={agent} />
          </span>
        )}
      </>
    ),
  },
  {
    title: 'Version',
    cell: ({ version, platform }) => (
      <>
        {version || '–'}
        <span class="detail">{platform}</span>
      </>
    ),
  },
  {
    title: 'RTT',
    isNumber: true,
    cell: ({ rtt_ms: rtt }) => (rtt === undefined ? '–' : latencyText(rtt)),
  },
  {
    title: 'Endpoints',
    cell: (agent) => (agent.endpoints.length > 0 ? <AgentEndpoints agent={agent} max={2} /> : '–'),
  },
]
