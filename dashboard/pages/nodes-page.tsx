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

/** Each node with what it reports, and what can be done with it. */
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
          Stopped in order: {left.map(({ id }) => id).join(', ')}. Nodes are forgotten after a
          while.
        </p>
      )}
    </>
  )
}

interface CardProps {
  readonly node: NodeDocument
  readonly isOnly: boolean
  /** Something was done with the node. */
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
      {error !== undefined && <p class="notice">It did not report: {error}.</p>}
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
          <p>Its agents connect to other nodes.</p>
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
    ['Relayed to others', known(report.relayed_out)],
    ['Relayed by others', known(report.relayed_in)],
    ['Event loop busy', shareText(report.event_loop_busy)],
    [
      'Memory',
      <span
        title={`Heap: ${bytesText(report.heap_bytes)} of ${bytesText(report.heap_limit_bytes)}`}
      >
        {bytesText(report.memory_bytes)}
      </span>,
    ],
    ['Running for', <Age of={report.started_at} />],
    ['Version', <span title={`${commit ?? ''} Node.js ${nodeVersion}`.trim()}>{version}</span>],
  ]
}

function stateOf({ status, report, error }: NodeDocument): { tone: Tone; word: string } {
  if (status === 'unreachable') return { tone: 'bad', word: 'Does not respond' }
  if (report?.draining === true) return { tone: 'warning', word: 'Drained' }
  if (error !== undefined) return { tone: 'warning', word: 'Active, without report' }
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
    return 'It takes requests and tunnels again.'
  }
  const rebalance = async (): Promise<string> => {
    const { moving } = await api.call<RebalanceDocument>('POST', `${node}/rebalance`)
    done()
    return moving === 0 ? 'No tunnel above the average.' : `${countOf(moving, 'tunnel')} move.`
  }
  // Both directions have one key, so that the button keeps the focus.
  if (isDraining) {
    return (
      <footer>
        <Action key="drain" label="Take back" run={undo} />
      </footer>
    )
  }
  const question = isOnly
    ? `No other node can take the tunnels of ${id}. Load balancers will avoid it.`
    : `The tunnels of ${id} move to other nodes, and load balancers avoid it. No request fails.`
  return (
    <footer>
      <Action key="drain" label="Drain" question={question} run={drain} />
      {!isOnly && <Action key="rebalance" label="Rebalance" run={rebalance} />}
    </footer>
  )
}
