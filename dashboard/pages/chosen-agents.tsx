import type { JSX } from 'preact'
import type { ListedAgentDocument } from '../../src/server/features/agents/directory/agent-operations.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { countOf, countText } from '../parts/quantities.ts'
import {
  type AgentBatch,
  type AgentChange,
  agentKeyOf,
  agentPath,
  approvalPath,
} from './agent-batch.ts'
import { LabelEditor, takesLabels } from './label-editor.tsx'

interface BatchProps {
  readonly batch: AgentBatch
  /** The enrolled agents shown on the page. Bulk actions never affect rows that aren't shown. */
  readonly agents: readonly ListedAgentDocument[]
}

/** A checkbox that selects or deselects the given agents. */
export function ChooseBox({ batch, agents, label }: BatchProps & { label: string }): JSX.Element {
  const count = agents.filter((agent) => batch.has(agent)).length
  return (
    <input
      type="checkbox"
      aria-label={label}
      checked={count > 0 && count === agents.length}
      indeterminate={count > 0 && count < agents.length}
      disabled={agents.length === 0 || batch.isRunning.value}
      onChange={({ currentTarget }) => batch.choose(agents, currentTarget.checked)}
    />
  )
}

/** The bulk action bar. Each button shows how many of the selected agents it applies to. */
export function ChosenAgents(props: BatchProps & { readonly changed: () => void }): JSX.Element {
  const { api } = useApp()
  const { batch, agents, changed } = props
  const chosen = agents.filter((agent) => batch.has(agent))
  const waiting = chosen.filter(({ state }) => state === 'pending')
  const admitted = chosen.filter(({ state }) => state !== 'removed')
  const labelled = chosen.filter(takesLabels)
  const run = async (some: readonly ListedAgentDocument[], change: AgentChange) => {
    await batch.run(some, change)
    changed()
    return ''
  }
  const post = (done: string, pathOf: (agent: ListedAgentDocument) => string): AgentChange => ({
    done,
    apply: async (agent) => api.call('POST', pathOf(agent)),
  })
  return (
    <div class="tools chosen" role="group" aria-label="Selected agents">
      <strong>{countText(chosen.length)} selected</strong>
      {chosen.length < agents.length && (
        <button type="button" class="link" onClick={() => batch.choose(agents, true)}>
          Select all {countText(agents.length)} shown
        </button>
      )}
      <button type="button" class="link" onClick={() => batch.chooseNone()}>
        Clear selection
      </button>
      {!batch.isRunning.value && (
        <span class="actions">
          {waiting.length > 0 && (
            <Action
              label={`Approve ${countText(waiting.length)}`}
              question={`Allow ${namesOf(waiting)} to connect?${doubtAbout(waiting)}`}
              run={async () => run(waiting, post('Approved', approvalPath))}
            />
          )}
          {labelled.length > 0 && (
            <LabelEditor
              label={`Label ${countText(labelled.length)}`}
              agents={labelled}
              save={(apply) => void run(labelled, { done: 'Labelled', apply })}
            />
          )}
          {admitted.length > 0 && (
            <Action
              label={`Remove ${countText(admitted.length)}`}
              question={`Disconnect ${namesOf(admitted)} and reject new tunnels?`}
              run={async () =>
                run(
                  admitted,
                  post('Removed', (one) => agentPath(one, '/remove')),
                )
              }
            />
          )}
        </span>
      )}
    </div>
  )
}

/**
 * Returns a fingerprint warning for agents that are re-imaged, forgotten or contested. Anyone can
 * claim to be a forgotten agent, so these must not be approved unnoticed in a batch of new ones.
 */
function doubtAbout(waiting: readonly ListedAgentDocument[]): string {
  const doubtful = waiting.filter(({ enrollment }) => {
    return (enrollment?.cause ?? 'new') !== 'new' || enrollment?.contested !== undefined
  })
  return doubtful.length === 0 ? '' : ` First verify the key fingerprint of ${namesOf(doubtful)}.`
}

const NAMES_MAX = 3

function namesOf(agents: readonly ListedAgentDocument[]): string {
  const names = agents.slice(0, NAMES_MAX).map(agentKeyOf)
  if (agents.length > NAMES_MAX) names.push(`${countText(agents.length - NAMES_MAX)} more`)
  return new Intl.ListFormat('en-GB').format(names)
}

/** Shows the progress of a bulk action and lists the agents for which it failed. */
export function BatchOutcome({ batch }: Pick<BatchProps, 'batch'>): JSX.Element {
  const report = batch.report.value
  if (report === undefined) return <div role="status" />
  const { done, total, changed, failures, untried } = report
  const part = changed < total ? `${countText(changed)} of ` : ''
  return (
    <div role="status" class={failures.length > 0 ? 'notice report' : 'notice report plain'}>
      <p class="row">
        <span>
          <strong>
            {done} {part}
            {countOf(total, 'agent')}
            {batch.isRunning.value ? '…' : '.'}
          </strong>
          {failures.length > 0 && ` ${countText(failures.length)} failed.`}
          {untried > 0 && ` The node stopped responding; ${countText(untried)} skipped.`}
        </span>
        {!batch.isRunning.value && (
          <button type="button" class="link" onClick={() => (batch.report.value = undefined)}>
            Dismiss
          </button>
        )}
      </p>
      {failures.length > 0 && (
        <ul tabIndex={0} aria-label="Failures">
          {failures.map(({ agent, reason }) => (
            <li key={agentKeyOf(agent)}>
              <span class="name">{agentKeyOf(agent)}</span>: {reason}
            </li>
          ))}
        </ul>
      )}
    </div>
  )
}
