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

/** A tag for an agent whose key pair is in use on several machines. */
export function Duplicated({ agent }: AgentProps): JSX.Element | null {
  return agent.duplicated ? <span class="tag warning">Duplicated</span> : null
}

/** Shows the key fingerprint in groups of four for easy comparison. Copied text has no spaces. */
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

/** Why an agent is pending approval: a short label, and an explanation for the approver. */
export const WAITING_CAUSES = {
  new: { short: 'New', long: 'The agent’s join key requires approval.' },
  reimaged: {
    short: 'Re-imaged',
    long: 'A new key pair is requesting this name. Approving it locks out the old key pair.',
  },
  forgotten: {
    short: 'Forgotten',
    long: 'The agent claims that it was enrolled before, as happens after a restore. This cannot ' +
      'be verified.',
  },
} as const

/**
 * Returns the confirmation prompt for an approval. Undefined for a new agent with no contested
 * endpoints, which needs no confirmation.
 */
function approvalQuestion({ enrollment }: ListedAgentDocument): string | undefined {
  const { cause = 'new', contested } = enrollment ?? {}
  if (contested !== undefined) return `${contested} was previously served by someone else. Approve anyway?`
  return cause === 'new' ? undefined : `${WAITING_CAUSES[cause].long} Does the fingerprint match?`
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

/** Links to the agent's first `max` endpoints, followed by a count of the rest. */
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

/** The action buttons for an enrolled agent: approve, remove or clear, depending on its state. */
export function AgentActions(
  props: AgentProps & { readonly done: () => void },
): JSX.Element | null {
  const { api } = useApp()
  const { name, state, enrollment } = props.agent
  if (enrollment === undefined) return null
  const ending =
    enrollment.cause === 'reimaged'
      ? 'Neither its old key pair nor the new one will be able to connect.'
      : 'Its tunnels will be closed, and it will not be able to reconnect.'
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
