import type { JSX } from 'preact'
import type { TenantDocument, TenantsDocument } from '#server/features/tenants/tenant-operations.ts'
import { compareNaturally } from '#std/natural-order.ts'
import { formatBytes } from '#std/format-bytes.ts'
import { useApp, useDocument } from '../app.ts'
import { AddTenant, TenantActions } from '../forms/tenant-form.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { MoreRows, useRowLimit } from '../parts/long-list.tsx'
import { pluralize } from '../parts/quantities.ts'
import { SearchField } from '../parts/search-field.tsx'
import { EmptyState, ErrorNotice } from '../parts/state.tsx'

const COLUMNS: readonly Column<TenantDocument>[] = [
  { title: 'Tenant', cell: ({ id }) => <span class="name">{id}</span> },
  { title: 'Keys', cell: ({ keys }) => keys.join(', ').toUpperCase() || 'Server’s keys' },
  { title: 'Domains', cell: ({ domains, hosts }) => [...domains, ...hosts].join(', ') || 'None' },
  { title: 'Limits per node', cell: formatLimits },
  { title: '', cell: (tenant) => <TenantActions tenant={tenant} /> },
]

/** Lists all tenants, including those without a connected agent. */
export function TenantsPage(): JSX.Element {
  const { router } = useApp()
  const { value, failure } = useDocument<TenantsDocument>('/tenants', 10_000)
  const search = router.route.value.query.get('q') ?? ''
  const tenants = (value?.tenants ?? [])
    .filter(({ id }) => id.toLowerCase().includes(search.toLowerCase()))
    .toSorted((a, b) => compareNaturally(a.id, b.id))
  const rows = tenants.slice(0, useRowLimit())
  return (
    <>
      <header class="title">
        <h1>Tenants</h1>
        <SearchField
          label="Search by name"
          value={search}
          onSearch={(text) => router.setQuery({ q: text, rows: undefined })}
        />
        <span class="label count">{value && pluralize(tenants.length, 'tenant')}</span>
        <AddTenant />
      </header>
      <ErrorNotice failure={failure} />
      {value !== undefined && rows.length === 0 && (
        <EmptyState title={search === '' ? 'No tenants.' : 'No tenant matches.'}>
          <p>A tenant is a team or customer with its own tokens, endpoint names and limits.</p>
        </EmptyState>
      )}
      {rows.length > 0 && (
        <DataTable caption="Tenants" columns={COLUMNS} rows={rows} getRowKey={({ id }) => id} />
      )}
      <MoreRows count={rows.length} total={tenants.length} />
    </>
  )
}

function formatLimits({ limits }: TenantDocument): string {
  const { endpoints, connections, requests_in_flight: requests, bytes_per_second: bytes } = limits
  const parts = [
    endpoints && pluralize(endpoints, 'endpoint'),
    connections && pluralize(connections, 'tunnel'),
    requests && pluralize(requests, 'concurrent request'),
    bytes && `${formatBytes(bytes)}/s`,
  ]
  return parts.filter(Boolean).join(', ') || 'Unlimited'
}
