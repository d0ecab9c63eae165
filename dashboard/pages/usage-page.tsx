import type { JSX } from 'preact'
import type { TenantsDocument } from '#server/features/tenants/tenant-operations.ts'
import type { UsageCountsDocument, UsageDocument } from '#server/features/usage/usage-operations.ts'
import { formatBytes } from '#std/format-bytes.ts'
import { useApp, useDocument } from '../app.ts'
import { parseOption, Select } from '../parts/select.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { formatCount, formatDuration } from '../parts/quantities.ts'
import { EmptyState, ErrorNotice, MissingNodes } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { buildHref } from '../router.ts'

const PERIODS = { '1': 'Last 24 hours', '7': 'Last 7 days', '14': 'Last 14 days' } as const

const HOUR_MS = 3_600_000

const ENDPOINTS_MAX = 50

/** Shows the tenants and endpoints with the highest usage. */
export function UsagePage(): JSX.Element {
  const { router, nowMs } = useApp()
  const days = parseOption(PERIODS, router.route.value.query.get('days'), '1')
  // Round down to the hour, because usage is counted in whole hours. This also keeps the polled URL
  // stable within an hour.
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
        <Select
          label="Period"
          value={days}
          options={PERIODS}
          onChange={(selected) => router.setQuery({ days: selected })}
        />
        {value !== undefined && (
          <span class="label count">
            tracked for <Age since={value.counted_since} />
          </span>
        )}
      </header>
      <ErrorNotice failure={failure} />
      {value !== undefined && <UsageTables usage={value} />}
    </>
  )
}

function UsageTables({ usage }: { readonly usage: UsageDocument }): JSX.Element {
  const { tenants, endpoints, missing_nodes: missingNodes, gaps, total } = usage
  const gapWarnings = gaps.map(({ node_id: id, since }) => ({
    id,
    error: `counts lost after ${since}`,
  }))
  if (tenants.length === 0 && endpoints.length === 0) {
    return (
      <EmptyState title="No usage in this period.">
        <p>Requests are counted when they complete, and tunnels while they are connected.</p>
      </EmptyState>
    )
  }
  const hasTenants = tenants.some(({ tenant_id: tenant }) => tenant !== '')
  return (
    <>
      <MissingNodes nodes={[...missingNodes, ...gapWarnings]} />
      {hasTenants && (
        <section>
          <h2>Tenants</h2>
          <p class="remark">{describeTopTenants(tenants)}</p>
          <DataTable
            caption="Tenants"
            columns={[TENANT_COLUMN, ...buildUsageColumns(total)]}
            rows={tenants}
            getRowKey={({ tenant_id: tenant }) => tenant}
          />
        </section>
      )}
      <section>
        <h2>Endpoints with the most requests</h2>
        <DataTable
          caption="Endpoints"
          columns={[
            ENDPOINT_COLUMN,
            ...(hasTenants ? [TENANT_COLUMN] : []),
            ...buildUsageColumns(total),
          ]}
          rows={endpoints}
          getRowKey={({ tenant_id: tenant, endpoint_id: id }) => JSON.stringify([tenant, id])}
        />
      </section>
    </>
  )
}

/** Describes which tenant has the most requests and which has the most bytes. */
function describeTopTenants(tenants: UsageDocument['tenants']): string {
  type Tenant = UsageDocument['tenants'][number]
  const findTop = (metric: (tenant: Tenant) => number): string => {
    const [topTenant] = tenants.toSorted((a, b) => metric(b) - metric(a))
    return topTenant === undefined ? '' : formatTenantName(topTenant)
  }
  const topByRequests = findTop(({ requests }) => requests)
  const topByBytes = findTop((tenant) => tenant.received_bytes + tenant.sent_bytes)
  return topByRequests === topByBytes
    ? `Most requests and most bytes: ${topByRequests}.`
    : `Most requests: ${topByRequests}. Most bytes: ${topByBytes}.`
}

function formatTenantName({ tenant_id: tenant }: { readonly tenant_id: string }): string {
  return tenant === '' ? 'No tenant' : tenant
}

const TENANT_COLUMN: Column<{ readonly tenant_id: string }> = {
  title: 'Tenant',
  cell: formatTenantName,
}

const ENDPOINT_COLUMN: Column<UsageDocument['endpoints'][number]> = {
  title: 'Endpoint',
  cell: ({ endpoint_id: id, tenant_id: tenant }) => <EndpointName id={id} tenant={tenant} />,
}

/** Links to the endpoint, unless its tenant has been deleted. */
function EndpointName({ id, tenant }: { id: string; tenant: string }): JSX.Element {
  const { tenants = [] } = useDocument<TenantsDocument>('/tenants', 10_000).value ?? {}
  if (tenant !== '' && !tenants.some((other) => other.id === tenant)) return <>{id}</>
  return <a href={buildHref(['endpoints', id], { tenant })}>{id}</a>
}

function buildUsageColumns(total: UsageCountsDocument): readonly Column<UsageCountsDocument>[] {
  return [
    { title: 'Requests', isNumber: true, cell: ({ requests }) => formatCount(requests) },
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
    { title: 'From clients', isNumber: true, cell: (row) => formatBytes(row.received_bytes) },
    { title: 'To clients', isNumber: true, cell: (row) => formatBytes(row.sent_bytes) },
    {
      title: 'Total tunnel time',
      isNumber: true,
      cell: ({ tunnel_seconds: seconds }) => formatDuration(seconds * 1_000),
    },
  ]
}
