import type { JSX } from 'preact'
import type { ServiceDocument } from '../../src/server/features/services/service-operations.ts'
import { type Shown, useDocument } from '../app.ts'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { MoreRows, useLastValue, useRowLimit } from '../parts/long-list.tsx'
import { Empty, Failure, State } from '../parts/state.tsx'
import { hrefOf } from '../router.ts'
import type { CommandEndpoint } from './client-commands.ts'

export interface ServicesDocument {
  readonly services: readonly ServiceDocument[]
  readonly next?: string | undefined
}

/** The polling interval. It is long because each poll can make agents dial their targets. */
const EVERY_MS = 10_000

/** Polls the first page of matching network services. `tenant: ''` means no tenant. */
export function useServices(filter: Readonly<Record<string, string>>): Shown<ServicesDocument> {
  const query = new URLSearchParams({ ...filter, limit: String(useRowLimit()) })
  return useLastValue(useDocument(`/services?${query}`, EVERY_MS))
}

/** Polls for the network service with this endpoint's id, if there is one. */
export function useService({ id, tenantId: tenant }: Required<CommandEndpoint>) {
  const query = new URLSearchParams({ id, tenant })
  const { value, failure } = useDocument<ServicesDocument>(`/services?${query}`, EVERY_MS)
  return { service: value?.services[0], isKnown: (value ?? failure) !== undefined }
}

/** Lists all network services and whether their targets are reachable. */
export function ServicesPage(): JSX.Element {
  const { value, failure } = useServices({})
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={hrefOf(['endpoints'])}>
            Endpoints
          </a>{' '}
          / Network services
        </h1>
      </header>
      <Failure failure={failure} />
      {value?.services.length === 0 && (
        <Empty title="No network services.">
          <p>
            <code>piko admin service create</code> exposes one target in a network as an endpoint.
          </p>
        </Empty>
      )}
      {value !== undefined && value.services.length > 0 && <ServiceTable of={value} hasNetworks />}
    </>
  )
}

export function ServiceTable(props: { of: ServicesDocument; hasNetworks?: boolean }): JSX.Element {
  const { services, next } = props.of
  const hasTenants = services.some(({ tenant_id: tenant }) => tenant !== '')
  const places = props.hasNetworks === true ? [...(hasTenants ? [TENANT] : []), NETWORK] : []
  return (
    <div class="services">
      <DataTable
        caption="Network services"
        columns={[NAME, ...places, ...COLUMNS]}
        rows={services}
        keyOf={({ id, tenant_id: tenant }) => JSON.stringify([tenant, id])}
      />
      {next !== undefined && <MoreRows count={services.length} total={Infinity} />}
    </div>
  )
}

interface ServiceProps {
  readonly service: ServiceDocument
}

export function ServiceState({ service: { state, cause } }: ServiceProps): JSX.Element {
  if (state !== 'online') return <State tone="bad">Offline</State>
  if (cause === undefined) return <State tone="good">Online</State>
  return <State tone="warning">Online, but a replica is failing</State>
}

export function NetworkLink({ service: { via, tenant_id: tenant } }: ServiceProps): JSX.Element {
  return <a href={hrefOf(['endpoints', via], { tenant })}>{via}</a>
}

const NAME: Column<ServiceDocument> = {
  title: 'Service',
  cell: ({ id, tenant_id: tenant }) => (
    <a class="name" href={hrefOf(['endpoints', id], { tenant })}>
      {id}
    </a>
  ),
}

const TENANT: Column<ServiceDocument> = { title: 'Tenant', cell: (row) => row.tenant_id }

const NETWORK: Column<ServiceDocument> = {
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
]
