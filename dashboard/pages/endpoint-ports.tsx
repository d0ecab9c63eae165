import type { JSX } from 'preact'
import type { PortDocument } from '../../src/server/features/ports/port-operations.ts'
import { formatHostPort } from '../../src/std/host-port.ts'
import { type DocumentState, useApp, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { StatusIndicator } from '../parts/state.tsx'
import { TimeUntil } from '../parts/time.tsx'
import type { CommandEndpoint } from './client-commands.ts'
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

/** Lists the TCP ports that forward to an endpoint. Renders nothing if there are none. */
export function EndpointPorts(props: { endpoint: Required<CommandEndpoint> }): JSX.Element | null {
  const { value, refresh } = usePorts(props.endpoint)
  if (!value?.ports.length) return null
  return (
    <section>
      <header class="section-title">
        <h2>TCP ports</h2>
      </header>
      <PortTable ports={value.ports} onChange={refresh} />
    </section>
  )
}

interface PortTableProps {
  readonly ports: readonly PortDocument[]
  readonly showsEndpoints?: boolean
  readonly onChange: () => void
}

export function PortTable({ ports, showsEndpoints, onChange }: PortTableProps): JSX.Element {
  const { api } = useApp()
  const renderCloseButton = ({ port, source }: PortDocument) => {
    const run = async (): Promise<string> => {
      await api.call('DELETE', `/ports/${port}`)
      onChange()
      return 'Closed.'
    }
    return (
      source === 'api' && (
        <Action label="Close" confirmation="Open connections will be closed." run={run} />
      )
    )
  }
  const columns = showsEndpoints ? [ENDPOINT_COLUMN, ...COLUMNS] : COLUMNS
  return (
    <DataTable
      caption="TCP ports"
      columns={[...columns, { title: '', cell: renderCloseButton }]}
      rows={ports}
      getRowKey={(port) => `${port.port} ${port.tenant_id} ${port.endpoint_id}`}
    />
  )
}
