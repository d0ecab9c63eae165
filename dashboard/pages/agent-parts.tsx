import type { JSX } from 'preact'
import type { ListedAgentDocument } from '../../src/server/features/agents/directory/agent-operations.ts'
import { compareNaturally } from '../../src/std/natural-order.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { Labels, labelTexts } from '../parts/labels.tsx'
import { State, type Tone } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { hrefOf } from '../router.ts'
import { agentPath, approvalPath } from './agent-batch.ts'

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

/** Marks an agent whose key pair is in use on several machines. */
export function Duplicated({ agent }: AgentProps): JSX.Element | null {
  return agent.duplicated ? <span class="tag warning">Duplicated</span> : null
}

/** In groups of four, which are easier to compare. A copy of the text has no gaps. */
export function Fingerprint({ agent }: AgentProps): JSX.Element {
  const groups = agent.enrollment?.key_fingerprint?.match(/.{1,4}/g) ?? []
  return (
    <code class="fingerprint" title="Key fingerprint">
      {groups.map((group, at) => (
        <span key={at}>{group}</span>
      ))}
    </code>
  )
}

/** Why an agent waits: in a few words, and what an approval means. */
export const WAITING_CAUSES = {
  new: { short: 'New', long: 'Its join key asks for an approval.' },
  reimaged: {
    short: 'Re-imaged',
    long: 'A new key pair asks for this name. An approval shuts out the old one.',
  },
  forgotten: {
    short: 'Forgotten',
    long: 'It says that it was enrolled before, as after a restore. Nothing proves that.',
  },
} as const

/** Undefined for a new agent that takes nothing from another: one press approves it. */
function approvalQuestion({ enrollment }: ListedAgentDocument): string | undefined {
  const { cause = 'new', contested } = enrollment ?? {}
  if (contested !== undefined) return `Somebody else served ${contested}. Approve all the same?`
  return cause === 'new' ? undefined : `${WAITING_CAUSES[cause].long} Is the fingerprint right?`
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
  const ending =
    enrollment.cause === 'reimaged'
      ? 'Neither its old key pair nor the new one can connect again.'
      : 'Its tunnels end, and it cannot connect again.'
  const run = (method: 'POST' | 'DELETE', path: string) => async (): Promise<string> => {
    await api.call(method, path)
    props.done()
    return ''
  }
  return (
    <span class="actions">
      {state === 'pending' && (
        <Action
          label="Approve"
          question={approvalQuestion(props.agent)}
          run={run('POST', approvalPath(props.agent))}
        />
      )}
      {state === 'removed' ? (
        <Action
          key="clear"
          label="Clear"
          question={`Forget ${name}? A join key can then enroll this name again.`}
          run={run('DELETE', agentPath(props.agent))}
        />
      ) : (
        <Action
          key="remove"
          label="Remove"
          question={`Remove ${name}? ${ending}`}
          run={run('POST', agentPath(props.agent, '/remove'))}
        />
      )}
    </span>
  )
}
