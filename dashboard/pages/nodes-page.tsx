import type { JSX } from 'preact'
import type {
  NodeDocument,
  NodeReport,
} from '../../src/server/features/nodes/cluster-operations.ts'
import type {
  DrainDocument,
  RebalanceDocument,
} from '../../src/server/features/nodes/node-actions.ts'
import { compareNaturally } from '../../src/std/natural-order.ts'
import { useApp, useDocument } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { Facts } from '../parts/facts.tsx'
import { bytesText, countOf, countText, shareText } from '../parts/quantities.ts'
import { Failure, State, type Tone } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'
import { disagreements } from './disagreements.ts'

/** Shows a card for each node with its statistics and admin actions. */
export function NodesPage(): JSX.Element {
  const { value, failure, refresh } = useDocument<{ nodes: readonly NodeDocument[] }>(
    '/nodes',
    1_000,
  )
  const nodes = value?.nodes ?? []
  const sorted = nodes.toSorted((a, b) => compareNaturally(a.id, b.id))
  const present = sorted.filter(({ status }) => status !== 'left')
  const left = sorted.filter(({ status }) => status === 'left')
  return (
    <>
      <h1>Nodes</h1>
      <Failure failure={failure} />
      {disagreements(nodes).map((text) => (
        <p key={text} class="notice">
          {text}
        </p>
      ))}
      <div class="cards">
        {present.map((node) => (
          <NodeCard key={node.id} node={node} isOnly={present.length === 1} changed={refresh} />
        ))}
      </div>
      {left.length > 0 && (
        <p class="label">
          Shut down gracefully: {left.map(({ id }) => id).join(', ')}. They are removed from this
          list after a while.
        </p>
      )}
    </>
  )
}

interface CardProps {
  readonly node: NodeDocument
  readonly isOnly: boolean
  /** Called after an admin action on the node. */
  readonly changed: () => void
}

function NodeCard({ node, isOnly, changed }: CardProps): JSX.Element {
  const { id, status, report, error } = node
  const { tone, word } = stateOf(node)
  return (
    <section class="card" data-node={id} data-status={status}>
      <header>
        <h2>{id}</h2>
        <State tone={tone}>{word}</State>
      </header>
      {error !== undefined && <p class="notice">No report from this node: {error}.</p>}
      {status === 'active' ? (
        <Facts
          facts={[
            [
              'Endpoints',
              <a href={hrefOf(['endpoints'], { node: id })}>{countText(node.endpoints)}</a>,
            ],
            ['Tunnels', countText(node.tunnels)],
            ...(report === undefined ? [] : reportFacts(report)),
            ['Proxy port', node.proxy_addr],
          ]}
        />
      ) : (
        <>
          <p>Its agents reconnect to other nodes.</p>
          <Facts facts={[['Proxy port', node.proxy_addr]]} />
        </>
      )}
      {status === 'active' && (
        <NodeActions
          id={id}
          isDraining={report?.draining === true}
          isOnly={isOnly}
          done={changed}
        />
      )}
    </section>
  )
}

function reportFacts(report: NodeReport): readonly (readonly [string, JSX.Element | string])[] {
  const { version, commit, node_version: nodeVersion } = report
  const known = (count: number | undefined): string =>
    count === undefined ? '–' : countText(count)
  return [
    ['Requests in flight', countText(report.requests_in_flight)],
    ['Relayed to peers', known(report.relayed_out)],
    ['Relayed from peers', known(report.relayed_in)],
    ['Event loop utilization', shareText(report.event_loop_busy)],
    [
      'Memory',
      <span
        title={`Heap: ${bytesText(report.heap_bytes)} of ${bytesText(report.heap_limit_bytes)}`}
      >
        {bytesText(report.memory_bytes)}
      </span>,
    ],
    ['Uptime', <Age of={report.started_at} />],
    ['Version', <span title={`${commit ?? ''} Node.js ${nodeVersion}`.trim()}>{version}</span>],
  ]
}

function stateOf({ status, report, error }: NodeDocument): { tone: Tone; word: string } {
  if (status === 'unreachable') return { tone: 'bad', word: 'Unreachable' }
  if (report?.draining === true) return { tone: 'warning', word: 'Drained' }
  if (error !== undefined) return { tone: 'warning', word: 'Active, no report' }
  return { tone: 'good', word: 'Active' }
}

interface ActionsProps {
  readonly id: string
  readonly isDraining: boolean
  readonly isOnly: boolean
  readonly done: () => void
}

function NodeActions({ id, isDraining, isOnly, done }: ActionsProps): JSX.Element {
  const { api } = useApp()
  const node = `/nodes/${encodeURIComponent(id)}`
  const drain = async (): Promise<string> => {
    const { tunnels } = await api.call<DrainDocument>('POST', `${node}/drain`)
    done()
    return `${countOf(tunnels, 'tunnel')} to move.`
  }
  const undo = async (): Promise<string> => {
    await api.call<DrainDocument>('DELETE', `${node}/drain`)
    done()
    return 'The node accepts requests and tunnels again.'
  }
  const rebalance = async (): Promise<string> => {
    const { moving } = await api.call<RebalanceDocument>('POST', `${node}/rebalance`)
    done()
    return moving === 0 ? 'The node has no more tunnels than average.' : `Moving ${countOf(moving, 'tunnel')}.`
  }
  // The drain and undrain buttons share a key, so that focus is kept when one replaces the other.
  if (isDraining) {
    return (
      <footer>
        <Action key="drain" label="Undrain" run={undo} />
      </footer>
    )
  }
  const question = isOnly
    ? `No other node can take over the tunnels of ${id}. Load balancers will stop sending it ` +
      'traffic.'
    : `The tunnels of ${id} will move to other nodes, and load balancers will stop sending it ` +
      'traffic. No requests will fail.'
  return (
    <footer>
      <Action key="drain" label="Drain" question={question} run={drain} />
      {!isOnly && <Action key="rebalance" label="Rebalance" run={rebalance} />}
    </footer>
  )
}
