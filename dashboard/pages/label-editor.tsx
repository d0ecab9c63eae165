import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import type { ListedAgentDocument } from '#server/features/agents/directory/agent-operations.ts'
import type { WriteResult } from '#server/state/records/record-backend.ts'
import type { ApiClient } from '../api/api-client.ts'
import { useApp, useCanWrite } from '../app.ts'
import { isRepeatedClick } from '../parts/action.tsx'
import { DialogForm } from '../parts/dialog.tsx'
import { pluralize } from '../parts/quantities.ts'
import {
  type AgentChange,
  getAgentKey,
  buildAgentPath,
  fetchSameEnrollment,
} from './agent-batch.ts'
import { AgentIdentities } from './agent-parts.tsx'
import { type LabelRow, createLabelEdit, buildLabelRows } from './label-edit.ts'

interface EditorProps {
  /** The button text. */
  readonly label: string
  readonly agents: readonly ListedAgentDocument[]
  /**
   * Applies the change to the agents. If the promise rejects, the dialog stays open and shows the
   * error.
   */
  readonly save: (apply: AgentChange['apply']) => Promise<unknown>
}

/**
 * Returns whether an agent's labels can be edited. An agent that is pending re-enrollment has no
 * enrollment record until it is approved.
 */
export function canEditLabels({ state, enrollment }: ListedAgentDocument): boolean {
  return enrollment !== undefined && state !== 'removed' && (enrollment.cause ?? 'new') === 'new'
}

/** A button and dialog for editing the server-side labels of one or more agents. */
export function LabelEditor({ label, agents, save }: EditorProps): JSX.Element | null {
  const { dialog } = useApp()
  if (!useCanWrite()) return null
  const [singleAgent] = agents.length === 1 ? agents : []
  const title =
    'Labels of ' + (singleAgent ? getAgentKey(singleAgent) : pluralize(agents.length, 'agent'))
  const render = (close: () => void): JSX.Element => (
    <LabelForm agents={agents} save={save} close={close} />
  )
  return (
    <button type="button" onClick={() => (dialog.value = { title, render })}>
      {label}
    </button>
  )
}

function LabelForm({ agents, save, close }: Omit<EditorProps, 'label'> & { close: () => void }) {
  const { api } = useApp()
  const initialRows = useSignal(
    buildLabelRows(agents.map(({ enrollment }) => enrollment?.labels ?? {})),
  )
  const rows = useSignal<readonly LabelRow[]>([...initialRows.value, { name: '', value: '' }])
  const submit = async (): Promise<void> => {
    const edit = createLabelEdit(initialRows.value, rows.value)
    if (edit !== undefined) await save(async (agent) => applyLabelEdit(api, agent, edit))
    close()
  }
  const updateRow = (index: number, row?: LabelRow): void => {
    const updatedRows = rows.value.toSpliced(index, 1, ...(row === undefined ? [] : [row]))
    rows.value =
      updatedRows.at(-1)?.name === '' ? updatedRows : [...updatedRows, { name: '', value: '' }]
  }
  return (
    <DialogForm submitLabel="Save" onSubmit={submit} onCancel={close}>
      <p>
        {agents.length > 1 &&
          'Changes apply to all agents listed below; other labels are left unchanged. '}
        These labels override the labels that an agent reports.
      </p>
      <div class="label-rows">
        {rows.value.map((row, index) => (
          <LabelInputRow
            key={index}
            row={row}
            isLast={index === rows.value.length - 1}
            onChange={(updatedRow) => updateRow(index, updatedRow)}
          />
        ))}
      </div>
      {agents.length > 1 && <AgentIdentities agents={agents} />}
    </DialogForm>
  )
}

/**
 * The inputs for one label. Calling `onChange` with no argument removes the label. The last row is
 * empty and is used to add a label.
 */
function LabelInputRow(props: {
  row: LabelRow
  isLast: boolean
  onChange: (row?: LabelRow) => void
}) {
  const { row, isLast, onChange } = props
  const inputProps = { spellcheck: false, autocapitalize: 'off' } as const
  return (
    <div>
      <input
        {...inputProps}
        aria-label={isLast ? 'New label' : 'Name'}
        placeholder={isLast ? 'New label' : ''}
        value={row.name}
        readOnly={row.differs === true}
        onInput={({ currentTarget }) => onChange({ ...row, name: currentTarget.value })}
      />
      =
      <input
        {...inputProps}
        aria-label={`Value of ${row.name || 'the new label'}`}
        placeholder={row.value === undefined ? '(differs)' : 'Value'}
        value={row.value ?? ''}
        onInput={({ currentTarget: { value } }) =>
          onChange({ ...row, value: row.differs && value === '' ? undefined : value })
        }
      />
      {!isLast && (
        <button
          type="button"
          aria-label={`Remove ${row.name}`}
          onClick={(event) => isRepeatedClick(event) || onChange()}
        >
          ✕
        </button>
      )}
    </div>
  )
}

/**
 * Applies a label edit to one agent. The API replaces all labels at once, so the current labels are
 * fetched first to preserve other operators' changes.
 */
async function applyLabelEdit(
  api: ApiClient,
  agent: ListedAgentDocument,
  edit: NonNullable<ReturnType<typeof createLabelEdit>>,
): Promise<WriteResult> {
  const { labels } = await fetchSameEnrollment(api, agent)
  return api.call('PATCH', buildAgentPath(agent), { labels: edit(labels) })
}
