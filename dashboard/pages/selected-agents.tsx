import type { JSX } from 'preact'
import type { ListedAgentDocument } from '#server/features/agents/directory/agent-operations.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { pluralize, formatCount } from '../parts/quantities.ts'
import {
  type AgentBatch,
  type AgentChange,
  getAgentKey,
  buildAgentPath,
  buildApprovalPath,
} from './agent-batch.ts'
import { LabelEditor, canEditLabels } from './label-editor.tsx'

interface BatchProps {
  readonly batch: AgentBatch
  /** The enrolled agents shown on the page. Bulk actions never affect rows that aren't shown. */
  readonly agents: readonly ListedAgentDocument[]
}

/** A checkbox that selects or deselects the given agents. */
export function SelectionCheckbox({
  batch,
  agents,
  label,
}: BatchProps & { label: string }): JSX.Element {
  const count = agents.filter((agent) => batch.isSelected(agent)).length
  return (
    <input
      type="checkbox"
      aria-label={label}
      checked={count > 0 && count === agents.length}
      indeterminate={count > 0 && count < agents.length}
      disabled={agents.length === 0 || batch.isRunning.value}
      onChange={({ currentTarget }) => batch.setSelected(agents, currentTarget.checked)}
    />
  )
}

/** The bulk action bar. Each button shows how many of the selected agents it applies to. */
export function SelectedAgents(props: BatchProps & { readonly onChange: () => void }): JSX.Element {
  const { api } = useApp()
  const { batch, agents, onChange } = props
  const selectedAgents = agents.filter((agent) => batch.isSelected(agent))
  const pendingAgents = selectedAgents.filter(({ state }) => state === 'pending')
  const removable = selectedAgents.filter(({ state }) => state !== 'removed')
  const labelableAgents = selectedAgents.filter(canEditLabels)
  const run = async (targets: readonly ListedAgentDocument[], change: AgentChange) => {
    await batch.run(targets, change)
    onChange()
    return ''
  }
  const createChange = (
    verb: string,
    buildPath: (agent: ListedAgentDocument) => string,
  ): AgentChange => ({
    verb,
    apply: async (agent) => api.call('POST', buildPath(agent)),
  })
  return (
    <div class="tools chosen" role="group" aria-label="Selected agents">
      <strong>{formatCount(selectedAgents.length)} selected</strong>
      {selectedAgents.length < agents.length && (
        <button type="button" class="link" onClick={() => batch.setSelected(agents, true)}>
          Select all {formatCount(agents.length)} shown
        </button>
      )}
      <button type="button" class="link" onClick={() => batch.clearSelection()}>
        Clear selection
      </button>
      {!batch.isRunning.value && (
        <span class="actions">
          {pendingAgents.length > 0 && (
            <Action
              label={`Approve ${formatCount(pendingAgents.length)}`}
              confirmation={
                `Allow ${formatAgentNames(pendingAgents)} to ` +
                `connect?${formatFingerprintWarning(pendingAgents)}`
              }
              run={async () => run(pendingAgents, createChange('Approved', buildApprovalPath))}
            />
          )}
          {labelableAgents.length > 0 && (
            <LabelEditor
              label={`Label ${formatCount(labelableAgents.length)}`}
              agents={labelableAgents}
              save={(apply) => void run(labelableAgents, { verb: 'Labelled', apply })}
            />
          )}
          {removable.length > 0 && (
            <Action
              label={`Remove ${formatCount(removable.length)}`}
              confirmation={`Disconnect ${formatAgentNames(removable)} and reject new tunnels?`}
              run={async () =>
                run(
                  removable,
                  createChange('Removed', (agent) => buildAgentPath(agent, '/remove')),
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
 * Returns a prompt to verify key fingerprints if any of the agents is re-enrolling or requests an
 * endpoint that someone else has served. Anyone can claim to be a previously enrolled agent, so
 * these agents must not be approved unnoticed in a batch of new ones.
 */
function formatFingerprintWarning(pendingAgents: readonly ListedAgentDocument[]): string {
  const unverifiedAgents = pendingAgents.filter(({ enrollment }) => {
    return (enrollment?.cause ?? 'new') !== 'new' || enrollment?.contested !== undefined
  })
  return unverifiedAgents.length === 0
    ? ''
    : ` First verify the key fingerprint of ${formatAgentNames(unverifiedAgents)}.`
}

const NAMES_MAX = 3

function formatAgentNames(agents: readonly ListedAgentDocument[]): string {
  const names = agents.slice(0, NAMES_MAX).map(getAgentKey)
  if (agents.length > NAMES_MAX) names.push(`${formatCount(agents.length - NAMES_MAX)} more`)
  return new Intl.ListFormat('en-GB').format(names)
}

/** Shows the progress of a bulk action and lists the agents for which it failed. */
export function BatchStatus({ batch }: Pick<BatchProps, 'batch'>): JSX.Element {
  const report = batch.report.value
  if (report === undefined) return <div role="status" />
  const { verb, total, succeeded, failures, skipped } = report
  const partialPrefix = succeeded < total ? `${formatCount(succeeded)} of ` : ''
  return (
    <div role="status" class={failures.length > 0 ? 'notice report' : 'notice report plain'}>
      <p class="row">
        <span>
          <strong>
            {verb} {partialPrefix}
            {pluralize(total, 'agent')}
            {batch.isRunning.value ? '…' : '.'}
          </strong>
          {failures.length > 0 && ` ${formatCount(failures.length)} failed.`}
          {skipped > 0 && ` Skipped ${formatCount(skipped)} because the node stopped responding.`}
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
            <li key={getAgentKey(agent)}>
              <span class="name">{getAgentKey(agent)}</span>: {reason}
            </li>
          ))}
        </ul>
      )}
    </div>
  )
}
