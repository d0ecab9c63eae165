import type { JSX } from 'preact'
import type { NodeDocument, NodeReport } from '#server/features/nodes/cluster-operations.ts'
import type { RebalanceDocument } from '#server/features/nodes/node-actions.ts'
import { compareNaturally } from '#std/natural-order.ts'
import { formatBytes } from '#std/format-bytes.ts'
import { useApp, useCanWrite, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { PropertyList } from '../parts/property-list.tsx'
import { pluralize, formatCount, formatPercent } from '../parts/quantities.ts'
import { ErrorNotice, StatusIndicator, type Tone } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { buildHref } from '../router.ts'
import { findNodeStatusMismatches } from './disagreements.ts'

/** Shows a card for each node with its statistics and admin actions. */
export function NodesPage(): JSX.Element {
  const { value, failure } = useDocument<{ nodes: readonly NodeDocument[] }>('/nodes', 1_000)
  const nodes = value?.nodes ?? []
  const sortedNodes = nodes.toSorted((a, b) => compareNaturally(a.id, b.id))
  const currentNodes = sortedNodes.filter(({ status }) => status !== 'left')
  const departedNodes = sortedNodes.filter(({ status }) => status === 'left')
  return (
    <>
      <h1>Nodes</h1>
      <ErrorNotice failure={failure} />
      {findNodeStatusMismatches(nodes).map((text) => (
        <p key={text} class="notice">
          {text}
        </p>
      ))}
      <div class="cards">
        {currentNodes.map((node) => (
          <NodeCard
            key={node.id}
            node={node}
            hasAvailablePeer={nodes.some((peer) => peer !== node && isAvailable(peer))}
          />
        ))}
      </div>
      {departedNodes.length > 0 && (
        <p class="label">
          Shut down gracefully: {departedNodes.map(({ id }) => id).join(', ')}. They are removed
          from this list after a while.
        </p>
      )}
    </>
  )
}

function isAvailable({ status, report }: NodeDocument): boolean {
  return status === 'active' && report?.draining !== true
}

interface CardProps {
  readonly node: NodeDocument
  readonly hasAvailablePeer: boolean
}

function NodeCard({ node, hasAvailablePeer }: CardProps): JSX.Element {
  const { id, status, report, error } = node
  const { tone, label } = describeNodeState(node)
  return (
    <section class="card" data-node={id} data-status={status}>
      <header>
        <h2>{id}</h2>
        <StatusIndicator tone={tone}>{label}</StatusIndicator>
      </header>
      {error !== undefined && <p class="notice">No report from this node: {error}.</p>}
      {status === 'active' ? (
        <PropertyList
          entries={[
            [
              'Endpoints',
              <a href={buildHref(['endpoints'], { node: id })}>{formatCount(node.endpoints)}</a>,
            ],
            ['Tunnels', formatCount(node.tunnels)],
            ...(report === undefined ? [] : buildReportRows(report)),
            ['Proxy port', node.proxy_addr],
          ]}
        />
      ) : (
        <>
          <p>Its agents reconnect to other nodes.</p>
          <PropertyList entries={[['Proxy port', node.proxy_addr]]} />
        </>
      )}
      {status === 'active' && (
        <NodeActions
          id={id}
          isDraining={report?.draining === true}
          hasAvailablePeer={hasAvailablePeer}
        />
      )}
    </section>
  )
}

function buildReportRows(report: NodeReport): readonly (readonly [string, JSX.Element | string])[] {
  const { version, commit, node_version: nodeVersion } = report
  const formatOptionalCount = (count: number | undefined): string =>
    count === undefined ? '–' : formatCount(count)
  return [
    ['Requests in flight', formatCount(report.requests_in_flight)],
    ['Relayed to peers', formatOptionalCount(report.relayed_out)],
    ['Relayed from peers', formatOptionalCount(report.relayed_in)],
    ['Event loop utilization', formatPercent(report.event_loop_busy)],
    [
      'Memory',
      <span
        title={`Heap: ${formatBytes(report.heap_bytes)} of ${formatBytes(report.heap_limit_bytes)}`}
      >
        {formatBytes(report.memory_bytes)}
      </span>,
    ],
    ['Uptime', <Age since={report.started_at} />],
    ['Version', <span title={`${commit ?? ''} Node.js ${nodeVersion}`.trim()}>{version}</span>],
  ]
}

function describeNodeState({ status, report, error }: NodeDocument): { tone: Tone; label: string } {
  if (status === 'unreachable') return { tone: 'bad', label: 'Unreachable' }
  if (report?.draining === true) return { tone: 'warning', label: 'Drained' }
  if (error !== undefined) return { tone: 'warning', label: 'Active, no report' }
  return { tone: 'good', label: 'Active' }
}

interface ActionsProps {
  readonly id: string
  readonly isDraining: boolean
  readonly hasAvailablePeer: boolean
}

function NodeActions({ id, isDraining, hasAvailablePeer }: ActionsProps): JSX.Element {
  const { api } = useApp()
  const canWrite = useCanWrite()
  const nodePath = `/nodes/${encodeURIComponent(id)}`
  const drain = async (): Promise<string> => api.call('POST', `${nodePath}/drain`).then(() => '')
  const undrain = async (): Promise<string> =>
    api.call('DELETE', `${nodePath}/drain`).then(() => '')
  const rebalance = async (): Promise<string> => {
    const { moving: movingCount } = await api.call<RebalanceDocument>(
      'POST',
      `${nodePath}/rebalance`,
    )
    return movingCount === 0
      ? 'Nothing was moved: the node had no more tunnels than average.'
      : `Asked ${pluralize(movingCount, 'tunnel')} to move.`
  }
  // The drain and undrain buttons share a key, so that focus is kept when one replaces the other.
  if (isDraining) {
    return (
      <footer>
        <Action key="drain" label="Undrain" run={undrain} />
      </footer>
    )
  }
  if (!hasAvailablePeer && canWrite) {
    return (
      <footer>
        <button type="button" disabled>
          Drain
        </button>
        <span class="label">No other node can take its tunnels.</span>
      </footer>
    )
  }
  return (
    <footer>
      <Action key="drain" label="Drain" question={`Drain ${id}?`} run={drain}>
        <p>
          The node will fail its readiness check, refuse new tunnels, and ask its agents to
          reconnect.
        </p>
        <p class="notice">An agent that can reach only this node’s own address will go offline.</p>
      </Action>
      <Action key="rebalance" label="Rebalance" run={rebalance} />
    </footer>
  )
}
