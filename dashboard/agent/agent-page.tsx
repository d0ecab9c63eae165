import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import type { AgentDocument, ListenerDocument, PastRequestDocument } from '#agent/agent-document.ts'
import { useDocument } from '../app.ts'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { formatLatency } from '../parts/quantities.ts'
import { RequestTable } from '../parts/request-table.tsx'
import { SearchField } from '../parts/search-field.tsx'
import { EmptyState, StatusIndicator } from '../parts/state.tsx'
import { PastRequestRow } from './past-request-row.tsx'
import { matchesFilter } from './request-filter.ts'

/** The agent's web UI: its tunnels, the health of its services, and recent requests. */
export function AgentPage(): JSX.Element {
  const { value, failure, refresh } = useDocument<AgentDocument>('/state', 1_000)
  return (
    <>
      <header class="top">
        <span class="brand">
          <img src="icon.svg" alt="" width="28" height="22" />
          piko agent
        </span>
        <div class="identity">{value?.version}</div>
      </header>
      <main>
        {failure !== undefined && (
          <p class="banner" role="alert">
            <strong>
              {failure.status === 0 ? 'The agent is not responding.' : failure.message}
            </strong>
          </p>
        )}
        <h1>Endpoints</h1>
        {value !== undefined && (
          <>
            <DataTable
              caption="Endpoints"
              columns={COLUMNS}
              rows={value.listeners}
              getRowKey={({ endpoint_id: id, service }) => JSON.stringify([id, service])}
            />
            <section>
              <h2>Recent requests</h2>
              <Requests
                requests={value.requests}
                hidesEndpoint={value.listeners.length === 1}
                onChange={refresh}
              />
            </section>
          </>
        )}
      </main>
    </>
  )
}

const COLUMNS: readonly Column<ListenerDocument>[] = [
  {
    title: 'Endpoint',
    cell: ({ endpoint_id: id, access }) => (
      <>
        {id}
        <code class="detail">{access}</code>
      </>
    ),
  },
  {
    title: 'Tunnels',
    cell: ({ connected, nodes }) =>
      connected ? (
        <StatusIndicator tone="good">
          {nodes.length === 0
            ? 'Connected'
            : nodes.map(({ id, rtt_ms: rttMs }) => `${id} (${formatLatency(rttMs)})`).join(', ')}
        </StatusIndicator>
      ) : (
        <StatusIndicator tone="bad">Not connected; see the agent’s log</StatusIndicator>
      ),
  },
  {
    title: 'Service',
    cell: ({ service, service_up: isUp }) => (
      <StatusIndicator tone={isUp === undefined ? 'idle' : isUp ? 'good' : 'bad'}>
        {service}
        {isUp === false && ' is unreachable'}
      </StatusIndicator>
    ),
  },
]

interface RequestsProps {
  readonly requests: AgentDocument['requests']
  readonly hidesEndpoint: boolean
  readonly onChange: () => void
}

/** Appends the open request once the agent has evicted it, so that an edit is not lost. */
function useWithOpenRequest(
  requests: AgentDocument['requests'],
  openId: number | undefined,
): AgentDocument['requests'] {
  const open = useRef<PastRequestDocument | undefined>(undefined)
  open.current = [...requests, open.current].find((request) => request?.id === openId)
  return open.current === undefined || requests.includes(open.current)
    ? requests
    : [...requests, open.current]
}

function Requests({ requests: listed, hidesEndpoint, onChange }: RequestsProps): JSX.Element {
  const expandedId = useSignal<number | undefined>(undefined)
  const requests = useWithOpenRequest(listed, expandedId.value)
  const filter = useSignal('')
  const list = useRef<HTMLDivElement>(null)
  const openId = requests.find(({ id }) => id === expandedId.value)?.id
  // A replay opens a new row and removes the button that had the focus.
  useEffect(() => {
    if (document.activeElement !== document.body) return
    list.current?.querySelector<HTMLElement>('[aria-expanded=true]')?.focus()
  }, [openId])
  if (requests.length === 0) {
    return (
      <EmptyState title="No requests yet.">
        <p>The agent keeps 100 recent requests and can replay them against the service.</p>
      </EmptyState>
    )
  }
  // The open request stays visible, since a replay or a response may no longer match.
  const shown = requests.filter(
    (request) => request.id === expandedId.value || matchesFilter(request, filter.value),
  )
  const search = (text: string): void => {
    filter.value = text
    expandedId.value = undefined
  }
  return (
    <>
      <div class="tools">
        <SearchField label="Filter requests" value={filter.value} onSearch={search} />
        <span class="count label" role="status">
          {filter.value === ''
            ? 'For example: POST /hooks 5xx'
            : `${shown.length} of ${requests.length} requests`}
        </span>
      </div>
      <div class="inspector">
        <div class="list" ref={list}>
          <RequestTable hidesEndpoint={hidesEndpoint}>
            {shown.map((request) => (
              <PastRequestRow
                key={request.id}
                request={request}
                hidesEndpoint={hidesEndpoint}
                isExpanded={expandedId.value === request.id}
                onToggle={() =>
                  (expandedId.value = expandedId.value === request.id ? undefined : request.id)
                }
                onReplay={(id) => {
                  expandedId.value = id
                  onChange()
                }}
              />
            ))}
          </RequestTable>
        </div>
        {openId === undefined && <p class="empty">Select a request to see its details.</p>}
      </div>
    </>
  )
}
