import type { JSX } from 'preact'
import type { PortDocument } from '#server/features/ports/port-operations.ts'
import { formatHostPort } from '#std/host-port.ts'
import { type DocumentState, useDocument } from '../app.ts'
import { OpenPort, PortActions } from '../forms/port-form.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { StatusIndicator } from '../parts/state.tsx'
import { TimeUntil } from '../parts/time.tsx'
import type { CommandEndpoint } from '#cli/api/client-commands.ts'
import { EndpointLink } from './access-parts.tsx'

const COLUMNS: readonly Column<PortDocument>[] = [
  { title: 'Address', cell: (port) => <code>{formatHostPort(port)}</code> },
  {
    title: 'Open to',
    cell: (port) => <PortClients port={port} />,
  },
  {
    title: 'Expires',
    cell: ({ until, source }) =>
      until ? (
        <TimeUntil time={until} />
      ) : source === 'file' ? (
        'Never (set in the config file)'
      ) : (
        'Never'
      ),
  },
  {
    title: 'State',
    cell: ({ cause }) => (
      <StatusIndicator tone={cause ? 'bad' : 'good'}>{cause ?? 'Open'}</StatusIndicator>
    ),
  },
  { title: '', cell: (port) => <PortActions port={port} /> },
]

const ENDPOINT_COLUMN: Column<PortDocument> = {
  title: 'Endpoint',
  cell: (port) => <EndpointLink endpoint={port} />,
}

export function PortClients({ port }: { port: PortDocument }): JSX.Element {
  return (
    <>{port.public ? 'Everyone' : port.networks.join(', ') || 'Clients allowed without a token'}</>
  )
}

/** Polls the TCP ports of an endpoint, or of all endpoints. */
export function usePorts(
  endpoint?: Required<CommandEndpoint>,
): DocumentState<{ ports: PortDocument[] }> {
  const query = new URLSearchParams(
    endpoint && { endpoint: endpoint.id, tenant: endpoint.tenantId },
  )
  return useDocument(`/ports?${query}`, 5_000)
}

/** Lists the TCP ports that forward to an endpoint. */
export function EndpointPorts(props: { endpoint: Required<CommandEndpoint> }): JSX.Element {
  const { value } = usePorts(props.endpoint)
  return (
    <section>
      <header class="section-title">
        <h2>TCP ports</h2>
        <OpenPort endpoint={props.endpoint} />
      </header>
      {value?.ports.length === 0 && <p class="label">No TCP ports are open.</p>}
      {value?.ports[0] && <PortTable ports={value.ports} />}
    </section>
  )
}

interface PortTableProps {
  readonly ports: readonly PortDocument[]
  readonly showsEndpoints?: boolean
}

export function PortTable({ ports, showsEndpoints }: PortTableProps): JSX.Element {
  const columns = showsEndpoints ? [ENDPOINT_COLUMN, ...COLUMNS] : COLUMNS
  return (
    <DataTable
      caption="TCP ports"
      columns={columns}
      rows={ports}
      getRowKey={(port) => `${port.port} ${port.tenant_id} ${port.endpoint_id}`}
    />
  )
}
