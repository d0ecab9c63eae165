import type { JSX } from 'preact'
import type {
  EndpointDocument,
  EndpointsDocument,
} from '#server/features/presence/endpoint-operations.ts'
import { FAILURE_OUTCOMES, type RequestOutcome } from '#server/proxy/request-outcome.ts'
import type {
  EndpointHealthDocument,
  EndpointTrafficDocument,
} from '#server/features/traffic/traffic-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { Select, parseOption } from '../parts/select.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { Labels } from '../parts/labels.tsx'
import { MoreRows, useLongList } from '../parts/long-list.tsx'
import { formatNames } from '../parts/format-names.ts'
import { OutcomeLink } from '../parts/outcome-link.tsx'
import { pluralize, formatCount } from '../parts/quantities.ts'
import { SearchField } from '../parts/search-field.tsx'
import { EmptyState, ErrorNotice, MissingNodes, StatusIndicator } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { buildHref } from '../router.ts'
import { AccessBadge } from './access-parts.tsx'
import { assessEndpoint } from './endpoint-health.ts'

const STATES = { online: 'Online', gone: 'Gone', all: 'Online and gone' } as const
const SORT_ORDERS = {
  name: 'By name',
  tunnels: 'Most tunnels',
  recent: 'Recently changed',
} as const

/** Lists all known endpoints. Searching and sorting happen on the server. */
export function EndpointsPage(): JSX.Element {
  const { router } = useApp()
  const { query } = router.route.value
  const state = parseOption(STATES, query.get('state'), 'online')
  const sort = parseOption(SORT_ORDERS, query.get('sort'), 'name')
  const searchQuery = query.get('q') ?? ''
  const node = query.get('node') ?? ''
  const { value: result, failure } = useLongList<EndpointsDocument>('/endpoints', {
    state,
    sort,
    q: searchQuery,
    node,
  })
  const { value: traffic } = useDocument<EndpointTrafficDocument>('/traffic/endpoints', 5_000)
  return (
    <>
      <header class="title">
        <h1>Endpoints</h1>
        <SearchField
          label="Search by name or label"
          value={searchQuery}
          onSearch={(text) => router.setQuery({ q: text, rows: undefined })}
        />
        <Select
          label="State"
          value={state}
          options={STATES}
          onChange={(selected) => router.setQuery({ state: selected, rows: undefined })}
        />
        <Select
          label="Order"
          value={sort}
          options={SORT_ORDERS}
          onChange={(selected) => router.setQuery({ sort: selected })}
        />
        {node !== '' && (
          <button type="button" onClick={() => router.setQuery({ node: undefined })}>
            On node {node} ✕
          </button>
        )}
        <span class="label count">{result && pluralize(result.total, 'endpoint')}</span>
        <a class="button" href={buildHref(['services'])}>
          Network services
        </a>
      </header>
      <ErrorNotice failure={failure} />
      {result !== undefined && (
        <EndpointTable
          result={result}
          traffic={traffic}
          isFiltered={searchQuery !== '' || node !== ''}
        />
      )}
    </>
  )
}

interface EndpointTableProps {
  readonly result: EndpointsDocument
  readonly traffic: EndpointTrafficDocument | undefined
  readonly isFiltered: boolean
}

function EndpointTable({ result, traffic, isFiltered }: EndpointTableProps): JSX.Element {
  const { endpoints, total } = result
  if (total === 0) return <NoEndpoints isFiltered={isFiltered} />
  const hasTenants = endpoints.some(({ tenant_id: tenant }) => tenant !== '')
  const trafficByEndpoint = new Map(
    traffic?.health.map((endpointTraffic) => [
      getEndpointKey({ ...endpointTraffic, id: endpointTraffic.endpoint_id }),
      endpointTraffic,
    ]),
  )
  const rows = endpoints.map((endpoint) => ({
    ...endpoint,
    health: trafficByEndpoint.get(getEndpointKey(endpoint)),
  }))
  const columns = [NAME_COLUMN, ...(hasTenants ? [TENANT_COLUMN] : []), ...COLUMNS]
  return (
    <>
      <MissingNodes nodes={traffic?.missing_nodes ?? []} />
      <DataTable caption="Endpoints" columns={columns} rows={rows} getRowKey={getEndpointKey} />
      <p class="label">Counts cover the last 15 minutes, for up to 1,000 endpoints.</p>
      <MoreRows count={endpoints.length} total={total} />
    </>
  )
}

function NoEndpoints({ isFiltered }: { readonly isFiltered: boolean }): JSX.Element {
  if (isFiltered) {
    return (
      <EmptyState title="No matching endpoints.">
        <p>Endpoints without an agent are listed under “Gone” for a day.</p>
      </EmptyState>
    )
  }
  return (
    <EmptyState title="No endpoints in this state.">
      <p>
        Run an agent to register an endpoint: <code>piko agent http my-endpoint 3000</code>
      </p>
    </EmptyState>
  )
}

interface Row extends EndpointDocument {
  /** Undefined if the endpoint had no recent requests. */
  readonly health: EndpointHealthDocument | undefined
}

const NAME_COLUMN: Column<Row> = {
  title: 'Endpoint',
  cell: ({ id, tenant_id: tenant, labels = [], network, via }) => (
    <>
      <a class="name" href={buildHref(['endpoints', id], { tenant })}>
        {id}
      </a>{' '}
      {network !== undefined && <span class="tag">Network</span>}
      {via !== undefined && <span class="tag">Service</span>}
      <Labels labels={labels} page="endpoints" />
    </>
  ),
}

const TENANT_COLUMN: Column<Row> = { title: 'Tenant', cell: (row) => row.tenant_id }

const COLUMNS: readonly Column<Row>[] = [
  { title: 'Health', cell: (row) => <EndpointStatus row={row} /> },
  { title: 'Access', cell: ({ access }) => <AccessBadge access={access} /> },
  { title: 'Nodes', cell: ({ nodes }) => formatNames(nodes) },
  { title: 'Tunnels', isNumber: true, cell: ({ tunnels }) => formatCount(tunnels) },
  createCountColumn('Succeeded', ['succeeded']),
  createCountColumn('Failed', FAILURE_OUTCOMES),
  createCountColumn('Denied', ['denied']),
  createCountColumn('Rate limited', ['rate_limited']),
]

function createCountColumn(title: string, outcomes: readonly RequestOutcome[]): Column<Row> {
  return {
    title,
    isNumber: true,
    cell: ({ id, tenant_id: tenantId, health }) => {
      if (health === undefined) return '–'
      const count = outcomes.reduce((sum, outcome) => sum + (health.outcomes[outcome] ?? 0), 0)
      return <OutcomeLink count={count} outcomes={outcomes} endpoint={{ id, tenantId }} />
    },
  }
}

function EndpointStatus({ row }: { readonly row: Row }): JSX.Element {
  const { state, online_since: onlineSince, gone_since: offlineSince, health } = row
  const { tone, text } = assessEndpoint(health, useApp().api.nowMs)
  if (state !== 'online') {
    return (
      <StatusIndicator tone={tone === 'bad' ? 'bad' : 'idle'}>
        No agent for <Age since={offlineSince ?? onlineSince} />
      </StatusIndicator>
    )
  }
  // A network service's own page probes the target, and may know better than past requests.
  const isUnverified = row.via !== undefined && tone === 'good'
  return (
    <>
      <StatusIndicator tone={isUnverified ? 'idle' : tone}>
        {isUnverified ? 'Connected' : text}
      </StatusIndicator>
      {row.via !== undefined && (
        <span class="detail through">
          Through{' '}
          <a href={buildHref(['endpoints', row.via], { tenant: row.tenant_id })}>{row.via}</a>
        </span>
      )}
    </>
  )
}

function getEndpointKey({
  id,
  tenant_id: tenant,
}: Pick<EndpointDocument, 'id' | 'tenant_id'>): string {
  return JSON.stringify([tenant, id])
}
