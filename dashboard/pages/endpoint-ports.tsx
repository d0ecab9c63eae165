import type { JSX } from 'preact'
import type { PortDocument } from '../../src/server/features/ports/port-operations.ts'
import { formatHostPort } from '../../src/std/host-port.ts'
import { useApp, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { type Column, DataTable } from '../parts/data-table.tsx'
import { StatusIndicator } from '../parts/state.tsx'
import { TimeUntil } from '../parts/time.tsx'
import type { CommandEndpoint } from './client-commands.ts'

const COLUMNS: readonly Column<PortDocument>[] = [
  { title: 'Address', cell: (port) => <code>{formatHostPort(port)}</code> },
  {
    title: 'Open to',
    cell: (port) =>
      port.public ? 'Everyone' : port.networks.join(', ') || 'Clients allowed without a token',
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

/** Lists the TCP ports that forward to an endpoint. Renders nothing if there are none. */
export function EndpointPorts(props: { endpoint: Required<CommandEndpoint> }): JSX.Element | null {
  const { api } = useApp()
  const query = new URLSearchParams({
    endpoint: props.endpoint.id,
    tenant: props.endpoint.tenantId,
  })
  const { value, refresh } = useDocument<{ ports: PortDocument[] }>(`/ports?${query}`, 5_000)
  if (!value?.ports.length) return null
  const renderCloseButton = ({ port, source }: PortDocument) => {
    const run = async (): Promise<string> => {
      await api.call('DELETE', `/ports/${port}`)
      refresh()
      return 'Closed.'
    }
    return (
      source === 'api' && (
        <Action label="Close" confirmation="Open connections will be closed." run={run} />
      )
    )
  }
  return (
    <section>
      <h2>TCP ports</h2>
      <DataTable
        caption="TCP ports"
        columns={[...COLUMNS, { title: '', cell: renderCloseButton }]}
        rows={value.ports}
        getRowKey={formatHostPort}
      />
    </section>
  )
}
