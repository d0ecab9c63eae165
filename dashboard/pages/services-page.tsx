import type { JSX } from 'preact'
import type { ServiceDocument } from '#server/features/services/service-operations.ts'
import { type DocumentState, useDocument } from '../app.ts'
import { AddService, ServiceActions } from '../forms/service-form.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { MoreRows, useLastValue, useRowLimit } from '../parts/long-list.tsx'
import { EmptyState, ErrorNotice, StatusIndicator } from '../parts/state.tsx'
import { buildHref } from '../router.ts'
import type { CommandEndpoint } from '#cli/api/client-commands.ts'

export interface ServicesDocument {
  readonly services: readonly ServiceDocument[]
  readonly next?: string | undefined
}

/** The polling interval. It is long because each poll can make agents dial their targets. */
const POLL_INTERVAL_MS = 10_000

/** Polls the first page of matching network services. `tenant: ''` means no tenant. */
export function useServices(
  filter: Readonly<Record<string, string>>,
): DocumentState<ServicesDocument> {
  const query = new URLSearchParams({ ...filter, limit: String(useRowLimit()) })
  return useLastValue(useDocument(`/services?${query}`, POLL_INTERVAL_MS))
}

/** Polls for the network service with this endpoint's id, if there is one. */
export function useService({ id, tenantId: tenant }: Required<CommandEndpoint>) {
  const query = new URLSearchParams({ id, tenant })
  const { value, failure } = useDocument<ServicesDocument>(`/services?${query}`, POLL_INTERVAL_MS)
  return { service: value?.services[0], isLoaded: (value ?? failure) !== undefined }
}

/** Lists all network services and whether their targets are reachable. */
export function ServicesPage(): JSX.Element {
  const { value, failure } = useServices({})
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={buildHref(['endpoints'])}>
            Endpoints
          </a>{' '}
          / Network services
        </h1>
        <span class="actions">
          <AddService />
        </span>
      </header>
      <ErrorNotice failure={failure} />
      {value?.services.length === 0 && (
        <EmptyState title="No network services.">
          <p>A network service exposes one target in an agent’s network as an endpoint.</p>
        </EmptyState>
      )}
      {value !== undefined && value.services.length > 0 && (
        <ServiceTable page={value} showsNetworks />
      )}
    </>
  )
}

export function ServiceTable(props: {
  page: ServicesDocument
  showsNetworks?: boolean
}): JSX.Element {
  const { services, next } = props.page
  const hasTenants = services.some(({ tenant_id: tenant }) => tenant !== '')
  const networkColumns =
    props.showsNetworks === true ? [...(hasTenants ? [TENANT_COLUMN] : []), NETWORK_COLUMN] : []
  return (
    <div class="services">
      <DataTable
        caption="Network services"
        columns={[NAME_COLUMN, ...networkColumns, ...COLUMNS]}
        rows={services}
        getRowKey={({ id, tenant_id: tenant }) => JSON.stringify([tenant, id])}
      />
      {next !== undefined && <MoreRows count={services.length} total={Infinity} />}
    </div>
  )
}

interface ServiceProps {
  readonly service: ServiceDocument
}

export function ServiceState({ service: { state, cause } }: ServiceProps): JSX.Element {
  if (state !== 'online') return <StatusIndicator tone="bad">Offline</StatusIndicator>
  if (cause === undefined) return <StatusIndicator tone="good">Online</StatusIndicator>
  return <StatusIndicator tone="warning">Online, but a replica is failing</StatusIndicator>
}

export function NetworkLink({ service: { via, tenant_id: tenant } }: ServiceProps): JSX.Element {
  return <a href={buildHref(['endpoints', via], { tenant })}>{via}</a>
}

const NAME_COLUMN: Column<ServiceDocument> = {
  title: 'Service',
  cell: ({ id, tenant_id: tenant }) => (
    <a class="name" href={buildHref(['endpoints', id], { tenant })}>
      {id}
    </a>
  ),
}

const TENANT_COLUMN: Column<ServiceDocument> = { title: 'Tenant', cell: (row) => row.tenant_id }

const NETWORK_COLUMN: Column<ServiceDocument> = {
  title: 'Network',
  cell: (service) => <NetworkLink service={service} />,
}

const COLUMNS: readonly Column<ServiceDocument>[] = [
  { title: 'Target', cell: ({ target }) => <code>{target}</code> },
  { title: 'Protocol', cell: ({ protocol }) => protocol.toUpperCase() },
  {
    title: 'State',
    cell: (service) => (
      <>
        <ServiceState service={service} />
        {service.cause !== undefined && <span class="detail">{service.cause}</span>}
      </>
    ),
  },
  { title: '', cell: (service) => <ServiceActions service={service} /> },
]
