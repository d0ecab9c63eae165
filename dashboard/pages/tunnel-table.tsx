import type { JSX } from 'preact'
import type {
  DisconnectedDocument,
  TunnelDocument,
} from '../../src/server/features/presence/tunnel-operations.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { bytesText, countOf, countText, latencyText } from '../parts/quantities.ts'
import { Age, Until } from '../parts/time.tsx'

interface TunnelTableProps {
  readonly tunnels: readonly TunnelDocument[]
  /** Called after a tunnel was told to disconnect. */
  readonly changed: () => void
}

/** A table of tunnels and the agents that opened them. */
export function TunnelTable({ tunnels, changed }: TunnelTableProps): JSX.Element {
  if (tunnels.length === 0) {
    return <p class="label">No agent is connected.</p>
  }
  const action: Column<TunnelDocument> = {
    title: '',
    cell: (tunnel) => <Disconnect tunnel={tunnel} done={changed} />,
  }
  const hasTokens = tunnels.some(({ token_expires_at: end }) => end !== undefined)
  return (
    <DataTable
      caption="Tunnels"
      columns={[...COLUMNS, ...(hasTokens ? [TOKEN] : []), action]}
      rows={tunnels.toSorted((a, b) => a.connected_at.localeCompare(b.connected_at))}
      keyOf={({ id }) => id}
    />
  )
}

const COLUMNS: readonly Column<TunnelDocument>[] = [
  { title: 'Agent', cell: ({ agent }) => <AgentName agent={agent} /> },
  { title: 'From', cell: ({ remote_addr: address }) => address },
  { title: 'Node', cell: ({ node_id: node }) => node },
  { title: 'Connected', cell: ({ connected_at: since }) => <Age of={since} /> },
  {
    title: 'RTT',
    isNumber: true,
    cell: ({ rtt_ms: rtt }) => (rtt === undefined ? '–' : latencyText(rtt)),
  },
  { title: 'In flight', isNumber: true, cell: ({ in_flight: count }) => countText(count) },
  {
    title: 'Requests',
    isNumber: true,
    cell: ({ requests, declined }) => (
      <>
        {countText(requests)}
        {declined > 0 && (
          <span class="detail error" title="The agent could not connect to its service">
            {countText(declined)} declined
          </span>
        )}
      </>
    ),
  },
  {
    title: 'Received / sent',
    isNumber: true,
    cell: ({ received_bytes: received, sent_bytes: sent }) =>
      `${bytesText(received)} / ${bytesText(sent)}`,
  },
]

const TOKEN: Column<TunnelDocument> = {
  title: 'Token expires',
  cell: ({ token_expires_at: end }) => (end === undefined ? 'never' : <Until time={end} />),
}

function AgentName({ agent }: Pick<TunnelDocument, 'agent'>): JSX.Element {
  if (agent === undefined) return <>Unknown</>
  const labels = Object.entries(agent.labels).map(([name, value]) => `${name}=${value}`)
  const about = [agent.version, agent.platform, ...labels].filter((text) => text !== '')
  return (
    <>
      {agent.name === '' ? 'Unnamed' : agent.name}
      <span class="detail">{about.join(' · ')}</span>
    </>
  )
}

function Disconnect(props: { tunnel: TunnelDocument; done: () => void }): JSX.Element {
  const { api } = useApp()
  const { id, moving, silent } = props.tunnel
  const run = async (): Promise<string> => {
    const path = `/tunnels/${encodeURIComponent(id)}/disconnect`
    const { in_flight: count } = await api.call<DisconnectedDocument>('POST', path)
    props.done()
    if (silent === true) return 'The tunnel was closed.'
    return count === 0 ? 'The tunnel is moving.' : `Waiting for ${countOf(count, 'request')} to finish.`
  }
  if (silent === true) return <Action label="Close unresponsive tunnel" run={run} />
  if (moving) return <span class="label">Moving to another node</span>
  return <Action label="Disconnect" run={run} />
}
