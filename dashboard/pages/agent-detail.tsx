import type { JSX } from 'preact'
import type { AgentDetailDocument } from '../../src/server/features/agents/directory/agent-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { type Fact, Facts } from '../parts/facts.tsx'
import { namesText } from '../parts/names-text.ts'
import { countText, latencyText } from '../parts/quantities.ts'
import { Empty, Failure, MissingNodes } from '../parts/state.tsx'
import { hrefOf } from '../router.ts'
import { AgentActions, AgentEndpoints, AgentLabels, AgentState, LastSeen } from './agent-parts.tsx'

/** One agent: its machine, its tunnels, and how it enrolled. */
export function AgentDetail(): JSX.Element {
  const { path, query } = useApp().router.route.value
  const name = path[1] ?? ''
  const tenant = query.get('tenant') ?? ''
  const search = new URLSearchParams({ tenant })
  if (query.get('enrolled') === 'false') search.set('enrolled', 'false')
  const { value, failure, refresh } = useDocument<AgentDetailDocument>(
    `/agents/${encodeURIComponent(name)}?${search}`,
    2_000,
  )
  const isUnknown = failure?.status === 404
  const agent = isUnknown ? undefined : value
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={hrefOf(['agents'])}>
            Agents
          </a>{' '}
          / {name}
          {tenant !== '' && <span class="label"> of {tenant}</span>}
        </h1>
        {agent !== undefined && <AgentState agent={agent} />}
        {agent !== undefined && <AgentActions key={name} agent={agent} done={refresh} />}
      </header>
      {isUnknown ? <Empty title="No agent has this name." /> : <Failure failure={failure} />}
      {agent !== undefined && <MissingNodes nodes={agent.missing_nodes} />}
      {agent !== undefined && (
        <div class="cards">
          {Object.entries(factsOf(agent)).map(([title, facts]) => (
            <section key={title} class="card">
              <h2>{title}</h2>
              <Facts facts={facts} />
            </section>
          ))}
        </div>
      )}
    </>
  )
}

function factsOf(agent: AgentDetailDocument): Record<string, readonly Fact[]> {
  const { enrollment, rtt_ms: rtt, endpoints, labels } = agent
  return {
    Machine: [
      ['Last seen', <LastSeen key="seen" agent={agent} />],
      ['Address', agent.address],
      ['Version', agent.version],
      ['Platform', agent.platform],
      ['Labels', Object.keys(labels).length > 0 ? <AgentLabels key="labels" agent={agent} /> : ''],
    ],
    Connection: [
      ['Tunnels', countText(agent.tunnels)],
      ['Nodes', namesText(agent.nodes)],
      ['Round trip', rtt === undefined ? '' : latencyText(rtt)],
      [
        'Endpoints',
        endpoints.length > 0 ? <AgentEndpoints key="ids" agent={agent} max={100} /> : '',
      ],
    ],
    Enrollment:
      enrollment === undefined
        ? [['Enrolled', 'no: it chose this name itself']]
        : [
            ['Enrolled', new Date(enrollment.enrolled_at).toLocaleString()],
            ['Id of its join key', enrollment.join_key_id],
            ['May listen on', enrollment.listen.join(', ')],
          ],
  }
}
