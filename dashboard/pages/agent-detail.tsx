import type { JSX } from 'preact'
import type { AgentDetailDocument } from '#server/features/agents/directory/agent-operations.ts'
import { useApp, useDocument } from '../app.ts'
import { type PropertyEntry, PropertyList } from '../parts/property-list.tsx'
import { formatNames } from '../parts/format-names.ts'
import { formatCount, formatLatency } from '../parts/quantities.ts'
import { EmptyState, ErrorNotice, MissingNodes } from '../parts/state.tsx'
import { buildHref } from '../router.ts'
import {
  AgentActions,
  AgentEndpoints,
  AgentLabels,
  AgentState,
  DuplicatedTag,
  Fingerprint,
  LastSeen,
  PENDING_CAUSES,
} from './agent-parts.tsx'
import { LabelEditor, canEditLabels } from './label-editor.tsx'

/** The agent detail page: machine, connection and enrollment information. */
export function AgentDetail(): JSX.Element {
  const { path, query } = useApp().router.route.value
  const name = path[1] ?? ''
  const tenant = query.get('tenant') ?? ''
  const searchParams = new URLSearchParams({ tenant })
  if (query.get('enrolled') === 'false') searchParams.set('enrolled', 'false')
  const { value, failure } = useDocument<AgentDetailDocument>(
    `/agents/${encodeURIComponent(name)}?${searchParams}`,
    2_000,
  )
  const isNotFound = failure?.status === 404
  const agent = isNotFound ? undefined : value
  return (
    <>
      <header class="title">
        <h1>
          <a class="parent" href={buildHref(['agents'])}>
            Agents
          </a>{' '}
          / {name}
          {tenant !== '' && <span class="label"> of {tenant}</span>}
        </h1>
        {agent !== undefined && <AgentState agent={agent} />}
        {agent !== undefined && <DuplicatedTag agent={agent} />}
        {agent !== undefined && (
          <span key={name} class="actions">
            {canEditLabels(agent) && (
              <LabelEditor
                label="Edit labels"
                agents={[agent]}
                save={async (apply) => apply(agent)}
              />
            )}
            <AgentActions agent={agent} />
          </span>
        )}
      </header>
      {isNotFound ? <EmptyState title="Agent not found." /> : <ErrorNotice failure={failure} />}
      {agent !== undefined && <MissingNodes nodes={agent.missing_nodes} />}
      {agent !== undefined && <AgentNotice agent={agent} />}
      {agent !== undefined && <UpdateNotice agent={agent} />}
      {agent !== undefined && (
        <div class="cards filled">
          {Object.entries(buildDetailSections(agent)).map(([title, properties]) => (
            <section key={title} class="card">
              <h2>{title}</h2>
              <PropertyList entries={properties} />
            </section>
          ))}
        </div>
      )}
    </>
  )
}

/** Shows a notice if the agent needs operator action: a duplicated key pair or an approval. */
function AgentNotice({ agent }: { readonly agent: AgentDetailDocument }): JSX.Element | null {
  const { cause, contested } = agent.enrollment ?? {}
  if (agent.duplicated) {
    return (
      <p class="notice">
        <strong>Several machines are using this agent’s key pair.</strong> Remove the agent, then
        re-enroll each machine with its own name and state directory.
      </p>
    )
  }
  if (cause === undefined) return null
  return (
    <p class="notice">
      <strong>{PENDING_CAUSES[cause].long}</strong>{' '}
      {contested !== undefined &&
        `This agent requests ${contested}, which was previously served by another agent or ` +
          'program. '}
      Compare the key fingerprint with the one in the agent’s log.
    </p>
  )
}

function UpdateNotice({ agent }: { readonly agent: AgentDetailDocument }): JSX.Element | null {
  if (agent.update?.failure === undefined) return null
  const { version, reason, message } = agent.update.failure
  return (
    <p class="notice">
      <strong>
        The update to {version} failed ({reason}).
      </strong>{' '}
      The agent reports: {message}
    </p>
  )
}

function describeKey(key: { key_fingerprint: string; join_key_id: string }): PropertyEntry[] {
  const { key_fingerprint: fingerprint, join_key_id: id } = key
  return [
    ['Key fingerprint', <Fingerprint key="key" value={fingerprint} />],
    [
      'Join key',
      <a key="id" href={buildHref(['join-keys'], { q: id })}>
        {id}
      </a>,
    ],
  ]
}

function buildDetailSections(agent: AgentDetailDocument): Record<string, readonly PropertyEntry[]> {
  const { enrollment, rtt_ms: rttMs, endpoints, labels } = agent
  // A re-imaged device's request has its own section, apart from the enrollment.
  const isPending = agent.state === 'pending' && enrollment?.replaces === undefined
  return {
    ...(enrollment?.replaces && { Request: describeKey(enrollment) }),
    Machine: [
      ['Last seen', <LastSeen key="seen" agent={agent} />],
      ['Address', agent.address],
      ['Version', agent.version],
      ['Update group', agent.update?.group],
      ['Update keys', agent.update?.keys.join(', ')],
      ['Platform', agent.platform],
      ['Labels', Object.keys(labels).length > 0 ? <AgentLabels key="labels" agent={agent} /> : ''],
    ],
    Connection: [
      ['Tunnels', formatCount(agent.tunnels)],
      ['Nodes', formatNames(agent.nodes)],
      ['RTT', rttMs === undefined ? '' : formatLatency(rttMs)],
      [
        'Endpoints',
        endpoints.length > 0 ? <AgentEndpoints key="ids" agent={agent} max={100} /> : '',
      ],
    ],
    Enrollment:
      enrollment === undefined
        ? [['Enrolled', 'no, the name is self-reported']]
        : [
            [
              isPending ? 'Requested' : 'Enrolled',
              new Date(enrollment.enrolled_at).toLocaleString(),
            ],
            ...describeKey(enrollment.replaces ?? enrollment),
            [isPending ? 'Requested endpoints' : 'Allowed endpoints', enrollment.listen.join(', ')],
            ['Shared endpoints', enrollment.shared?.join(', ')],
          ],
  }
}
