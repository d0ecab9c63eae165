import { useRef } from 'preact/hooks'
import type { JSX } from 'preact'
import type {
  EndpointDocument,
  EndpointsDocument,
} from '../../src/server/features/presence/endpoint-operations.ts'
import type { TrafficDocument } from '../../src/server/features/traffic/traffic-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { Choice, choiceOf } from '../parts/choice.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { countOf, countText } from '../parts/quantities.ts'
import { SearchField } from '../parts/search-field.tsx'
import { Empty, Failure, State } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'
import { failingEndpoints } from './health.ts'

/** How many rows come first, and how many more at each request. The API has a limit of 1,000. */
const ROWS = 100
const ROWS_MAX = 1_000

const STATES = { online: 'Online', gone: 'Gone', all: 'Online and gone' } as const
const ORDERS = { name: 'By name', tunnels: 'Most tunnels', recent: 'Last change' } as const

/** The endpoints that the cluster knows; the server searches and sorts them. */
export function EndpointsPage(): JSX.Element {
  const { router } = useApp()
  const { query } = router.route.value
  const state = choiceOf(STATES, query.get('state'), 'online')
  const sort = choiceOf(ORDERS, query.get('sort'), 'name')
  const q = query.get('q') ?? ''
  const node = query.get('node') ?? ''
  const limit = Math.min(Number(query.get('rows') ?? ROWS) || ROWS, ROWS_MAX)
  const search = new URLSearchParams({ state, sort, limit: String(limit) })
  if (q !== '') search.set('q', q)
  if (node !== '') search.set('node', node)
  const { value, failure } = useDocument<EndpointsDocument>(`/endpoints?${search}`, 3_000)
  const { value: traffic } = useDocument<TrafficDocument>('/traffic', 5_000)
  // While another search runs, the result of the last one stays.
  const last = useRef(value)
  if (value !== undefined) last.current = value
  const shown = last.current
  return (
    <>
      <header class="title">
        <h1>Endpoints</h1>
        <SearchField
          label="Search by name"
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
  readonly traffic: TrafficDocument | undefined
  readonly isSearch: boolean
}

function Result({ found, traffic, isSearch }: ResultProps): JSX.Element {
  const { router } = useApp()
  const { endpoints, total } = found
  if (total === 0) return <NoEndpoints isSearch={isSearch} />
  const hasTenants = endpoints.some(({ tenant_id: tenant }) => tenant !== '')
  const failing = new Set(
    traffic === undefined
      ? []
      : failingEndpoints(traffic).map(({ id, tenantId }) => keyOf({ id, tenant_id: tenantId })),
  )
  const columns = [NAME, ...(hasTenants ? [TENANT] : []), stateColumn(failing), NODES, TUNNELS]
  return (
    <>
      <DataTable caption="Endpoints" columns={columns} rows={endpoints} keyOf={keyOf} />
      {endpoints.length < total && (
        <p class="more">
          {endpoints.length < ROWS_MAX ? (
            <button
              type="button"
              onClick={() => router.setQuery({ rows: String(endpoints.length + ROWS) })}
            >
              Show more
            </button>
          ) : (
            `These are the first ${countText(ROWS_MAX)}. Search by name to find the others.`
          )}
        </p>
      )}
    </>
  )
}

function NoEndpoints({ isSearch }: { readonly isSearch: boolean }): JSX.Element {
  if (isSearch) {
    return (
      <Empty title="No endpoint matches.">
        <p>Endpoints without an agent are listed under “Gone” for a day.</p>
      </Empty>
    )
  }
  return (
    <Empty title="No endpoint is in this state.">
      <p>
        An agent registers endpoints: <code>piko agent http my-endpoint 3000</code>
      </p>
    </Empty>
  )
}

const NAME: Column<EndpointDocument> = {
  title: 'Endpoint',
  cell: ({ id, tenant_id: tenant }) => <a href={hrefOf(['endpoints', id], { tenant })}>{id}</a>,
}

const TENANT: Column<EndpointDocument> = { title: 'Tenant', cell: (row) => row.tenant_id }

/** `failing`: the keys of endpoints whose requests fail. */
function stateColumn(failing: ReadonlySet<string>): Column<EndpointDocument> {
  return {
    title: 'State',
    cell: (row) => {
      const { state, online_since: online, gone_since: gone } = row
      if (state !== 'online') {
        return (
          <State tone="idle">
            Gone for <Age of={gone ?? online} />
          </State>
        )
      }
      const isFailing = failing.has(keyOf(row))
      return (
        <State tone={isFailing ? 'warning' : 'good'}>
          Online for <Age of={online} />
          {isFailing && ', but requests fail'}
        </State>
      )
    },
  }
}

const NODES: Column<EndpointDocument> = {
  title: 'Nodes',
  cell: ({ nodes }) => nodes.toSorted().join(', '),
}

const TUNNELS: Column<EndpointDocument> = {
  title: 'Tunnels',
  isNumber: true,
  cell: ({ tunnels }) => countText(tunnels),
}

function keyOf({ id, tenant_id: tenant }: Pick<EndpointDocument, 'id' | 'tenant_id'>): string {
  return JSON.stringify([tenant, id])
}
