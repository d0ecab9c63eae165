import type { JSX } from 'preact'
import type {
  EndpointDocument,
  EndpointsDocument,
} from '../../src/server/features/presence/endpoint-operations.ts'
import type { EndpointTrafficDocument } from '../../src/server/features/traffic/traffic-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { Choice, choiceOf } from '../parts/choice.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { Labels } from '../parts/labels.tsx'
import { MoreRows, useLongList } from '../parts/long-list.tsx'
import { namesText } from '../parts/names-text.ts'
import { causesOf } from '../parts/outcomes.ts'
import { countOf, countText, numberText, shareText } from '../parts/quantities.ts'
import { SearchField } from '../parts/search-field.tsx'
import { Empty, Failure, MissingNodes, State } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'
import { failedOf, failingEndpoints } from './health.ts'

const STATES = { online: 'Online', gone: 'Gone', all: 'Online and gone' } as const
const ORDERS = { name: 'By name', tunnels: 'Most tunnels', recent: 'Recently changed' } as const

/** Lists all known endpoints. Searching and sorting happen on the server. */
export function EndpointsPage(): JSX.Element {
  const { router } = useApp()
  const { query } = router.route.value
  const state = choiceOf(STATES, query.get('state'), 'online')
  const sort = choiceOf(ORDERS, query.get('sort'), 'name')
  const q = query.get('q') ?? ''
  const node = query.get('node') ?? ''
  const { value: shown, failure } = useLongList<EndpointsDocument>('/endpoints', {
    state,
    sort,
    q,
    node,
  })
  const { value: traffic } = useDocument<EndpointTrafficDocument>('/traffic/endpoints', 5_000)
  return (
    <>
      <header class="title">
        <h1>Endpoints</h1>
        <SearchField
          label="Search by name or label"
          value={q}
          search={(text) => router.setQuery({ q: text, rows: undefined })}
        />
        <Choice
          label="State"
          value={state}
          options={STATES}
          choose={(chosen) => router.setQuery({ state: chosen, rows: undefined })}
        />
        <Choice
          label="Order"
          value={sort}
          options={ORDERS}
          choose={(chosen) => router.setQuery({ sort: chosen })}
        />
        {node !== '' && (
          <button type="button" onClick={() => router.setQuery({ node: undefined })}>
            On node {node} ✕
          </button>
        )}
        <span class="label count">{shown && countOf(shown.total, 'endpoint')}</span>
        <a class="button" href={hrefOf(['services'])}>
          Network services
        </a>
      </header>
      <Failure failure={failure} />
      {shown !== undefined && (
        <Result found={shown} traffic={traffic} isSearch={q !== '' || node !== ''} />
      )}
    </>
  )
}

interface ResultProps {
  readonly found: EndpointsDocument
  readonly traffic: EndpointTrafficDocument | undefined
  readonly isSearch: boolean
}

function Result({ found, traffic, isSearch }: ResultProps): JSX.Element {
  const { endpoints, total } = found
  if (total === 0) return <NoEndpoints isSearch={isSearch} />
  const hasTenants = endpoints.some(({ tenant_id: tenant }) => tenant !== '')
  const minutes = new Map(
    traffic?.endpoints.map((minute) => [keyOf({ ...minute, id: minute.endpoint_id }), minute]),
  )
  const rows = endpoints.map((endpoint) => ({ ...endpoint, minute: minutes.get(keyOf(endpoint)) }))
  const columns = [NAME, ...(hasTenants ? [TENANT] : []), ...COLUMNS]
  return (
    <>
      <MissingNodes nodes={traffic?.missing_nodes ?? []} />
      <DataTable caption="Endpoints" columns={columns} rows={rows} keyOf={keyOf} />
      <p class="label">
        Requests and failures cover the last minute and are tracked for the busiest endpoints (
        <code>proxy.endpoint_metrics</code>).
      </p>
      <MoreRows count={endpoints.length} total={total} />
    </>
  )
}

function NoEndpoints({ isSearch }: { readonly isSearch: boolean }): JSX.Element {
  if (isSearch) {
    return (
      <Empty title="No matching endpoints.">
        <p>Endpoints without an agent are listed under “Gone” for a day.</p>
      </Empty>
    )
  }
  return (
    <Empty title="No endpoints in this state.">
      <p>
        Run an agent to register an endpoint: <code>piko agent http my-endpoint 3000</code>
      </p>
    </Empty>
  )
}

interface Row extends EndpointDocument {
  /** Traffic in the last minute. Undefined if the endpoint has no per-endpoint metrics. */
  readonly minute: EndpointTrafficDocument['endpoints'][number] | undefined
}

const NAME: Column<Row> = {
  title: 'Endpoint',
  cell: ({ id, tenant_id: tenant, labels = [], network, via }) => (
    <>
      <a class="name" href={hrefOf(['endpoints', id], { tenant })}>
        {id}
      </a>{' '}
      {network !== undefined && <span class="tag">Network</span>}
      {via !== undefined && <span class="tag">Service</span>}
      <Labels labels={labels} page="endpoints" />
    </>
  ),
}

const TENANT: Column<Row> = { title: 'Tenant', cell: (row) => row.tenant_id }

const COLUMNS: readonly Column<Row>[] = [
  { title: 'State', cell: (row) => <Presence row={row} /> },
  { title: 'Nodes', cell: ({ nodes }) => namesText(nodes) },
  { title: 'Tunnels', isNumber: true, cell: ({ tunnels }) => countText(tunnels) },
  {
    title: 'Requests/s',
    isNumber: true,
    cell: ({ minute }) => (minute === undefined ? '–' : numberText(minute.requests / 60)),
  },
  {
    title: 'Failed',
    isNumber: true,
    cell: ({ minute }) =>
      minute === undefined || minute.requests === 0 ? (
        '–'
      ) : (
        <span class={isFailing(minute) ? 'error' : undefined}>
          {shareText(failedOf(causesOf(minute)) / minute.requests)}
        </span>
      ),
  },
]

function Presence({ row }: { readonly row: Row }): JSX.Element {
  const { state, online_since: online, gone_since: gone, minute } = row
  if (state !== 'online') {
    return (
      <State tone="idle">
        Gone for <Age of={gone ?? online} />
      </State>
    )
  }
  // Only the agent knows whether a network service's target is up, and this list doesn't query
  // agents.
  if (row.via !== undefined && !isFailing(minute)) {
    return (
      <span class="through">
        Through <a href={hrefOf(['endpoints', row.via], { tenant: row.tenant_id })}>{row.via}</a>
      </span>
    )
  }
  return (
    <State tone={isFailing(minute) ? 'warning' : 'good'}>
      Online for <Age of={online} />
      {isFailing(minute) && ', but requests are failing'}
    </State>
  )
}

function isFailing(minute: Row['minute']): boolean {
  return minute !== undefined && failingEndpoints({ failing: [minute] }).length > 0
}

function keyOf({ id, tenant_id: tenant }: Pick<EndpointDocument, 'id' | 'tenant_id'>): string {
  return JSON.stringify([tenant, id])
}
