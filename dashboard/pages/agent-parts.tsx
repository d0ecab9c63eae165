import type { JSX } from 'preact'
import type { ListedAgentDocument } from '../../src/server/features/agents/directory/agent-operations.ts'
import { compareNaturally } from '../../src/std/natural-order.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { Labels, labelTexts } from '../parts/labels.tsx'
import { State, type Tone } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'
import { agentPath } from './agent-batch.ts'

interface AgentProps {
  readonly agent: ListedAgentDocument
}

export const AGENT_STATES = {
  online: 'Online',
  gone: 'Gone',
  pending: 'Needs approval',
  removed: 'Removed',
} as const satisfies Record<ListedAgentDocument['state'], string>

const TONES = {
  online: 'good',
  gone: 'idle',
  pending: 'warning',
  removed: 'bad',
} as const satisfies Record<ListedAgentDocument['state'], Tone>

export function AgentState({ agent: { state } }: AgentProps): JSX.Element {
  return <State tone={TONES[state]}>{AGENT_STATES[state]}</State>
}

export function LastSeen({ agent: { tunnels, last_seen: seen } }: AgentProps): JSX.Element {
  if (tunnels > 0) return <>now</>
  if (seen === undefined) return <>never</>
  return (
    <>
      <Age of={seen} /> ago
    </>
  )
}

export function AgentLabels({ agent }: AgentProps): JSX.Element {
  return <Labels labels={labelTexts(agent.labels)} page="agents" />
}

/** Links to the first endpoints of an agent, and the number of the others. */
export function AgentEndpoints({ agent, max }: AgentProps & { readonly max: number }): JSX.Element {
  const { endpoints, endpoint_tenant_id: tenant } = agent
  return (
    <span class="names">
      {endpoints
        .toSorted(compareNaturally)
        .slice(0, max)
        .map((id) => (
          <a key={id} href={hrefOf(['endpoints', id], { tenant })}>
            {id}
          </a>
        ))}
      {endpoints.length > max && <span class="label">and {endpoints.length - max} more</span>}
    </span>
  )
}

/** What an operator can do with an enrolled agent in its state. */
export function AgentActions(
  props: AgentProps & { readonly done: () => void },
): JSX.Element | null {
  const { api } = useApp()
  const { name, state, enrollment } = props.agent
  if (enrollment === undefined) return null
  const run = (method: 'POST' | 'DELETE', verb: string) => async (): Promise<string> => {
    await api.call(method, agentPath(props.agent, verb))
    props.done()
    return ''
  }
  return (
    <span class="actions">
      {state === 'pending' && <Action label="Approve" run={run('POST', '/approve')} />}
      {state === 'removed' ? (
        <Action
          key="clear"
          label="Clear"
          question={`Forget ${name}? A join key can then enroll this name again.`}
          run={run('DELETE', '')}
        />
      ) : (
        <Action
          key="remove"
          label="Remove"
          question={`Remove ${name}? Its tunnels end, and it cannot connect again.`}
          run={run('POST', '/remove')}
        />
      )}
    </span>
  )
}
