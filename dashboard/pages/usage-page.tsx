import type { JSX } from 'preact'
import type {
  UsageCountsDocument,
  UsageDocument,
} from '../../src/server/features/usage/usage-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { choiceOf, Choice } from '../parts/choice.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { bytesText, countText, spanText } from '../parts/quantities.ts'
import { Empty, Failure, MissingNodes } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'

const PERIODS = { '1': 'Last 24 hours', '7': 'Last 7 days', '14': 'Last 14 days' } as const

const HOUR_MS = 3_600_000

const ENDPOINTS_MAX = 50

/** Shows the tenants and endpoints with the highest usage. */
export function UsagePage(): JSX.Element {
  const { router, nowMs } = useApp()
  const days = choiceOf(PERIODS, router.route.value.query.get('days'), '1')
  // Usage is counted in whole hours. Rounding also keeps the polled URL stable within an hour.
  const toMs = Math.floor(nowMs.value / HOUR_MS) * HOUR_MS
  const from = new Date(toMs - Number(days) * 24 * HOUR_MS).toISOString()
  const { value, failure } = useDocument<UsageDocument>(
    `/usage?from=${from}&limit=${ENDPOINTS_MAX}`,
    10_000,
  )
  return (
    <>
      <header class="title">
        <h1>Usage</h1>
        <Choice
          label="Period"
          value={days}
          options={PERIODS}
          choose={(chosen) => router.setQuery({ days: chosen })}
        />
        {value !== undefined && (
          <span class="label count">
            tracked for <Age of={value.counted_since} />
          </span>
        )}
      </header>
      <Failure failure={failure} />
      {value !== undefined && <Tables usage={value} />}
    </>
  )
}

function Tables({ usage }: { readonly usage: UsageDocument }): JSX.Element {
  const { tenants, endpoints, missing_nodes: missing, gaps, total } = usage
  const lost = gaps.map(({ node_id: id, since }) => ({ id, error: `counts lost after ${since}` }))
  if (tenants.length === 0 && endpoints.length === 0) {
    return (
      <Empty title="No usage in this period.">
        <p>Requests are counted when they complete, and tunnels while they are connected.</p>
      </Empty>
    )
  }
  const hasTenants = tenants.some(({ tenant_id: tenant }) => tenant !== '')
  return (
    <>
      <MissingNodes nodes={[...missing, ...lost]} />
      {hasTenants && (
        <section>
          <h2>Tenants</h2>
          <p class="remark">{mostOf(tenants)}</p>
          <DataTable
            caption="Tenants"
            columns={[TENANT, ...countColumns(total)]}
            rows={tenants}
            keyOf={({ tenant_id: tenant }) => tenant}
          />
        </section>
      )}
      <section>
        <h2>Endpoints with the most requests</h2>
        <DataTable
          caption="Endpoints"
          columns={[ENDPOINT, ...(hasTenants ? [TENANT] : []), ...countColumns(total)]}
          rows={endpoints}
          keyOf={({ tenant_id: tenant, endpoint_id: id }) => JSON.stringify([tenant, id])}
        />
      </section>
    </>
  )
}

/** Names the top tenant by requests and by bytes, which may differ. */
function mostOf(tenants: UsageDocument['tenants']): string {
  type Tenant = UsageDocument['tenants'][number]
  const most = (of: (tenant: Tenant) => number): string => {
    const [first] = tenants.toSorted((a, b) => of(b) - of(a))
    return first === undefined ? '' : nameOf(first)
  }
  const byRequests = most(({ requests }) => requests)
  const byBytes = most((tenant) => tenant.received_bytes + tenant.sent_bytes)
  return byRequests === byBytes
    ? `Most requests and most bytes: ${byRequests}.`
    : `Most requests: ${byRequests}. Most bytes: ${byBytes}.`
}

function nameOf({ tenant_id: tenant }: { readonly tenant_id: string }): string {
  return tenant === '' ? 'No tenant' : tenant
}

const TENANT: Column<{ readonly tenant_id: string }> = {
  title: 'Tenant',
  cell: nameOf,
}

const ENDPOINT: Column<UsageDocument['endpoints'][number]> = {
  title: 'Endpoint',
  cell: ({ endpoint_id: id, tenant_id: tenant }) => (
    <a href={hrefOf(['endpoints', id], { tenant })}>{id}</a>
  ),
}

function countColumns(total: UsageCountsDocument): readonly Column<UsageCountsDocument>[] {
  return [
    { title: 'Requests', isNumber: true, cell: ({ requests }) => countText(requests) },
    {
      title: 'Share of requests',
      isNumber: true,
      cell: ({ requests }) => (
        <meter
          aria-label="Share of all requests"
          min={0}
          max={Math.max(total.requests, 1)}
          value={requests}
        />
      ),
    },
    { title: 'From clients', isNumber: true, cell: (row) => bytesText(row.received_bytes) },
    { title: 'To clients', isNumber: true, cell: (row) => bytesText(row.sent_bytes) },
    {
      title: 'Total tunnel time',
      isNumber: true,
      cell: ({ tunnel_seconds: seconds }) => spanText(seconds * 1_000),
    },
  ]
}
