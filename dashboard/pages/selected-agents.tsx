import type { JSX } from 'preact'
import type { ListedAgentDocument } from '#server/features/agents/directory/agent-operations.ts'
import { useApp } from '../app.ts'
import { Action } from '../parts/action.tsx'
import { pluralize, formatCount } from '../parts/quantities.ts'
import {
  type AgentBatch,
  type AgentChange,
  getAgentKey,
  approveAgent,
  canReject,
  getSelectionKey,
  rejectAgent,
  removeAgent,
} from './agent-batch.ts'
import { AgentIdentities, APPROVAL_NOTE, REJECTION_NOTE, REMOVAL_NOTE } from './agent-parts.tsx'
import { LabelEditor, canEditLabels } from './label-editor.tsx'

interface BatchProps {
  readonly batch: AgentBatch
  /** The enrolled agents shown on the page. */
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

type SelectionProps = BatchProps & { readonly unlistedCount: number }

/** Offers to select all shown agents. Once they are selected, counts the matches not shown. */
function SelectAll({ batch, agents, unlistedCount }: SelectionProps): JSX.Element | null {
  if (!agents.every((agent) => batch.isSelected(agent))) {
    return (
      <button type="button" class="link" onClick={() => batch.setSelected(agents, true)}>
        Select all {formatCount(agents.length)} shown
      </button>
    )
  }
  if (unlistedCount <= 0) return null
  return (
    <span class="label">
      {pluralize(unlistedCount, 'more match is', 'more matches are')} not shown.
    </span>
  )
}

/** The bulk action bar. Each button shows how many of the selected agents it applies to. */
export function SelectedAgents(props: SelectionProps): JSX.Element {
  const { api, documents } = useApp()
  const { batch, agents } = props
  const selectedAgents = batch.getSelected(agents)
  const labelableAgents = selectedAgents.filter(canEditLabels)
  // The dialog closes at once, and the page shows the progress.
  const start = (change: AgentChange): string => {
    void batch.run(selectedAgents, change).then(() => documents.refresh())
    return ''
  }
  const renderAction = (label: string, note: string, change: AgentChange): JSX.Element | null => {
    const targets = selectedAgents.filter(change.appliesTo)
    if (targets.length === 0) return null
    return (
      <Action
        label={`${label} ${formatCount(targets.length)}`}
        question={`${label} ${pluralize(targets.length, 'agent')}?`}
        run={async () => start(change)}
      >
        <AgentIdentities agents={targets} />
        <p>{note}</p>
      </Action>
    )
  }
  return (
    <div class="tools chosen" role="group" aria-label="Selected agents">
      <strong>{formatCount(selectedAgents.length)} selected</strong>
      <SelectAll {...props} />
      <button type="button" class="link" onClick={() => batch.clearSelection()}>
        Clear selection
      </button>
      {!batch.isRunning.value && (
        <span class="actions">
          {renderAction('Approve', APPROVAL_NOTE, {
            verb: 'Approved',
            appliesTo: ({ state }) => state === 'pending',
            apply: async (agent) => approveAgent(api, agent),
          })}
          {renderAction('Reject', REJECTION_NOTE, {
            verb: 'Rejected',
            appliesTo: canReject,
            apply: async (agent) => rejectAgent(api, agent),
          })}
          {labelableAgents.length > 0 && (
            <LabelEditor
              label={`Label ${formatCount(labelableAgents.length)}`}
              agents={labelableAgents}
              save={async (apply) => start({ verb: 'Labelled', appliesTo: canEditLabels, apply })}
            />
          )}
          {renderAction('Remove', REMOVAL_NOTE, {
            verb: 'Removed',
            appliesTo: ({ state }) => state !== 'removed',
            apply: async (agent) => removeAgent(api, agent),
          })}
        </span>
      )}
    </div>
  )
}

/** Shows the progress of a bulk action and lists the agents that it did not change. */
export function BatchStatus({ batch }: Pick<BatchProps, 'batch'>): JSX.Element {
  const report = batch.report.value
  if (report === undefined) return <div role="status" />
  const { verb, total, succeeded, failures } = report
  const partialPrefix = succeeded < total ? `${formatCount(succeeded)} of ` : ''
  return (
    <div role="status" class={failures.length > 0 ? 'notice report' : 'notice report plain'}>
      <p class="row">
        <strong>
          {verb} {partialPrefix}
          {pluralize(total, 'agent')}
          {batch.isRunning.value ? '…' : '.'}
        </strong>
        {!batch.isRunning.value && (
          <button type="button" class="link" onClick={() => (batch.report.value = undefined)}>
            Dismiss
          </button>
        )}
      </p>
      {failures.length > 0 && (
        <ul tabIndex={0} aria-label="Failures">
          {failures.map(({ agent, reason }) => (
            <li key={getSelectionKey(agent)}>
              <span class="name">{getAgentKey(agent)}</span>: {reason}
            </li>
          ))}
        </ul>
      )}
    </div>
  )
}
