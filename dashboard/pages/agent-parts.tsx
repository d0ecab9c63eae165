import type { JSX } from 'preact'
import type { ListedAgentDocument } from '#server/features/agents/directory/agent-operations.ts'
import { compareNaturally } from '#std/natural-order.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { Labels, formatLabels } from '../parts/labels.tsx'
import { StatusIndicator, type Tone } from '../parts/state.tsx'
import { Age } from '../parts/time.tsx'
import { buildHref } from '../router.ts'
import { formatEndpoint } from './access-parts.tsx'
import {
  approveAgent,
  buildAgentPath,
  canReject,
  fetchSameEnrollment,
  getSelectionKey,
  rejectAgent,
  removeAgent,
} from './agent-batch.ts'
import { formatNames } from '../parts/format-names.ts'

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

export function AgentState({ agent }: AgentProps): JSX.Element {
  const { state, unreachable_endpoints: unreachable } = agent
  if (state === 'online' && unreachable !== undefined) {
    return (
      <>
        <StatusIndicator tone="bad">Service unreachable</StatusIndicator>
        <span class="detail unreachable">{formatNames(unreachable)}</span>
      </>
    )
  }
  return <StatusIndicator tone={TONES[state]}>{AGENT_STATES[state]}</StatusIndicator>
}

/** A tag for an agent whose key pair is in use on several machines. */
export function DuplicatedTag({ agent }: AgentProps): JSX.Element | null {
  return agent.duplicated ? <span class="tag warning">Duplicated</span> : null
}

/** Shows the key fingerprint in groups of four for easy comparison. Copied text has no spaces. */
export function Fingerprint({ value }: { readonly value: string | undefined }): JSX.Element {
  const groups = value?.match(/.{1,4}/g) ?? []
  return (
    <code class="fingerprint" title="Key fingerprint">
      {groups.map((group, index) => (
        <span key={index}>{group}</span>
      ))}
    </code>
  )
}

/** Why an agent is pending approval: a short label, and an explanation for the approver. */
export const PENDING_CAUSES = {
  new: { short: 'New', long: 'The agent’s join key requires approval.' },
  reimaged: {
    short: 'Re-imaged',
    long:
      'A new key pair is requesting this name. Approving it locks out the enrolled key pair. ' +
      'Removing the agent locks out both.',
  },
  forgotten: {
    short: 'Forgotten',
    long:
      'The agent claims that it was enrolled before, but the cluster has no record of it. ' +
      'This can happen after a restore from backup, and cannot be verified.',
  },
} as const

/** Identifies the agents that a question is about, and warns of those that need a closer look. */
export function AgentIdentities(props: { agents: readonly ListedAgentDocument[] }): JSX.Element {
  return (
    <ul class="rows scrolling" tabIndex={0} aria-label="Agents">
      {props.agents.map((agent) => {
        const {
          cause = 'new',
          contested,
          replaces,
          key_fingerprint: fingerprint,
          join_key_id: joinKeyId,
        } = agent.enrollment ?? {}
        return (
          <li key={getSelectionKey(agent)}>
            <span>
              <span class="name">{formatEndpoint(agent.name, agent.tenant_id)}</span>
              {cause !== 'new' && <span class="detail error">{PENDING_CAUSES[cause].long}</span>}
              {contested !== undefined && (
                <span class="detail error">
                  {contested} was previously served by another agent or program.
                </span>
              )}
            </span>
            {replaces === undefined ? (
              <Fingerprint value={fingerprint} />
            ) : (
              <span>
                <span class="detail">New key pair, from join key {joinKeyId}</span>
                <Fingerprint value={fingerprint} />
                <span class="detail">Enrolled key pair</span>
                <Fingerprint value={replaces.key_fingerprint} />
              </span>
            )}
          </li>
        )
      })}
    </ul>
  )
}

export const APPROVAL_NOTE = 'Compare each key fingerprint with the one in the agent’s log.'
export const REJECTION_NOTE =
  'The new key pair is refused for 30 days. The enrolled key pair keeps its access. ' +
  'To stop further requests, also delete the join key.'
export const REMOVAL_NOTE =
  'Removal closes all tunnels, and no key pair can connect under the name.'

export function LastSeen({ agent: { tunnels, last_seen: lastSeen } }: AgentProps): JSX.Element {
  if (tunnels > 0) return <>now</>
  if (lastSeen === undefined) return <>never</>
  return (
    <>
      <Age since={lastSeen} /> ago
    </>
  )
}

export function buildAgentHref({
  name,
  tenant_id: tenant,
  enrollment,
}: ListedAgentDocument): string {
  return buildHref(['agents', name], { tenant, enrolled: enrollment === undefined ? 'false' : '' })
}

/** Links to the agents of an update group. */
export function UpdateGroup({ group }: { readonly group: string }): JSX.Element {
  return <a href={buildHref(['agents'], { q: `update-group=${group}` })}>{group}</a>
}

export function AgentLabels({ agent }: AgentProps): JSX.Element {
  return <Labels labels={formatLabels(agent.labels)} page="agents" />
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
          <a key={id} href={buildHref(['endpoints', id], { tenant })}>
            {id}
          </a>
        ))}
      {endpoints.length > max && <span class="label">and {endpoints.length - max} more</span>}
    </span>
  )
}

/** The action buttons that apply to an enrolled agent in its current state. */
export function AgentActions({ agent }: AgentProps): JSX.Element | null {
  const { api } = useApp()
  if (agent.enrollment === undefined) return null
  const clear = async (): Promise<unknown> => {
    await fetchSameEnrollment(api, agent)
    return api.call('DELETE', buildAgentPath(agent))
  }
  const renderAction = (
    label: string,
    note: string,
    apply: () => Promise<unknown>,
  ): JSX.Element => (
    <Action
      label={label}
      question={`${label} ${formatEndpoint(agent.name, agent.tenant_id)}?`}
      run={async () => apply().then(() => '')}
    >
      <AgentIdentities agents={[agent]} />
      <p>{note}</p>
    </Action>
  )
  return (
    <span class="actions">
      {agent.state === 'pending' &&
        renderAction('Approve', APPROVAL_NOTE, async () => approveAgent(api, agent))}
      {canReject(agent) &&
        renderAction('Reject', REJECTION_NOTE, async () => rejectAgent(api, agent))}
      {agent.state === 'removed'
        ? renderAction('Clear', 'A join key can then enroll this name and key pair again.', clear)
        : renderAction('Remove', REMOVAL_NOTE, async () => removeAgent(api, agent))}
    </span>
  )
}
