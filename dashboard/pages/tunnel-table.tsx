import type { JSX } from 'preact'
import type {
  DisconnectedDocument,
  TunnelDocument,
} from '#server/features/presence/tunnel-operations.ts'
import { formatBytes } from '#std/format-bytes.ts'
import { useApp } from '../app.ts'
import { RevokeTunnelToken } from '../forms/token-form.tsx'
import { Action } from '../parts/action.tsx'
import { DataTable, type Column } from '../parts/data-table.tsx'
import { pluralize, formatCount, formatLatency } from '../parts/quantities.ts'
import { Age, TimeUntil } from '../parts/time.tsx'

/** A table of tunnels and the agents that opened them. */
export function TunnelTable({ tunnels }: { tunnels: readonly TunnelDocument[] }): JSX.Element {
  if (tunnels.length === 0) {
    return <p class="label">No agent is connected.</p>
  }
  const actionColumn: Column<TunnelDocument> = {
    title: '',
    cell: (tunnel) => (
      <span class="actions">
        <DisconnectButton tunnel={tunnel} />
        <RevokeTunnelToken tunnel={tunnel} />
      </span>
    ),
  }
  const hasTokens = tunnels.some((tunnel) => tunnel.token_key_fingerprint !== undefined)
  return (
    <DataTable
      caption="Tunnels"
      columns={[...COLUMNS, ...(hasTokens ? TOKEN_COLUMNS : []), actionColumn]}
      rows={tunnels.toSorted((a, b) => a.connected_at.localeCompare(b.connected_at))}
      getRowKey={({ id }) => id}
    />
  )
}

const COLUMNS: readonly Column<TunnelDocument>[] = [
  { title: 'Agent', cell: ({ agent }) => <AgentName agent={agent} /> },
  { title: 'From', cell: ({ remote_addr: address }) => address },
  { title: 'Node', cell: ({ node_id: node }) => node },
  { title: 'Connected for', cell: ({ connected_at: since }) => <Age since={since} /> },
  {
    title: 'RTT',
    isNumber: true,
    cell: ({ rtt_ms: rttMs }) => (rttMs === undefined ? '–' : formatLatency(rttMs)),
  },
  { title: 'In flight', isNumber: true, cell: ({ in_flight: count }) => formatCount(count) },
  {
    title: 'Requests',
    isNumber: true,
    cell: ({ requests, declined: declinedCount }) => (
      <>
        {formatCount(requests)}
        {declinedCount > 0 && (
          <span class="detail error" title="The agent could not connect to its service">
            {formatCount(declinedCount)} service unreachable
          </span>
        )}
      </>
    ),
  },
  {
    title: 'Received / sent',
    isNumber: true,
    cell: ({ received_bytes: receivedBytes, sent_bytes: sentBytes }) =>
      `${formatBytes(receivedBytes)} / ${formatBytes(sentBytes)}`,
  },
]

const TOKEN_COLUMNS: readonly Column<TunnelDocument>[] = [
  { title: 'Token', cell: (tunnel) => <TokenIdentity tunnel={tunnel} /> },
  {
    title: 'Token expires',
    cell: ({ token_expires_at: expiresAt }) =>
      expiresAt === undefined ? 'never' : <TimeUntil time={expiresAt} />,
  },
]

function TokenIdentity({ tunnel }: { readonly tunnel: TunnelDocument }): JSX.Element {
  const { token_subject: subject, token_id: id, token_key_fingerprint: fingerprint } = tunnel
  if (fingerprint === undefined) return <>–</>
  return (
    <div class="token-identity">
      {subject ?? 'No subject'}
      {id !== undefined && <span class="detail">ID {id}</span>}
      <span class="detail" title={tunnel.token_issuer}>
        key {fingerprint}
      </span>
    </div>
  )
}

function AgentName({ agent }: Pick<TunnelDocument, 'agent'>): JSX.Element {
  if (agent === undefined) return <>Unknown</>
  const labels = Object.entries(agent.labels).map(([name, value]) => `${name}=${value}`)
  const details = [agent.version, agent.platform, ...labels].filter((text) => text !== '')
  return (
    <>
      {agent.name === '' ? 'Unnamed' : agent.name}
      <span class="detail">{details.join(' · ')}</span>
    </>
  )
}

function DisconnectButton(props: { tunnel: TunnelDocument }): JSX.Element {
  const { api } = useApp()
  const { id, moving: isMoving, silent } = props.tunnel
  const run = async (): Promise<string> => {
    const path = `/tunnels/${encodeURIComponent(id)}/disconnect`
    const { in_flight: count } = await api.call<DisconnectedDocument>('POST', path)
    if (silent === true) return 'The tunnel was closed.'
    return count === 0
      ? 'The agent is replacing the tunnel.'
      : `Waiting for ${pluralize(count, 'request')} to finish.`
  }
  if (silent === true) return <Action label="Close unresponsive tunnel" run={run} />
  if (isMoving) return <span class="label">Moving to another node</span>
  return <Action label="Disconnect" run={run} />
}
