import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import type {
  AgentDetailDocument,
  ListedAgentDocument,
} from '../../src/server/features/agents/directory/agent-operations.ts'
import type { Written } from '../../src/server/records/record-backend.ts'
import type { ApiClient } from '../api/api-client.ts'
import { useApp, useMayWrite } from '../app.ts'
import { Dialog, DialogForm } from '../parts/dialog.tsx'
import { countOf } from '../parts/quantities.ts'
import { type AgentChange, agentKeyOf, agentPath } from './agent-batch.ts'
import { type LabelRow, labelEdit, labelRowsOf } from './label-edit.ts'

interface EditorProps {
  /** The button text. */
  readonly label: string
  readonly agents: readonly ListedAgentDocument[]
  /** Applies the change to the agents. If it rejects, the dialog stays open and shows the error. */
  readonly save: (apply: AgentChange['apply']) => Promise<unknown> | undefined
}

/**
 * Whether an agent's labels can be edited. A re-imaged or forgotten agent has no enrollment record
 * until it is approved.
 */
export function takesLabels({ state, enrollment }: ListedAgentDocument): boolean {
  return enrollment !== undefined && state !== 'removed' && (enrollment.cause ?? 'new') === 'new'
}

/** A button and dialog for editing the server-side labels of one or more agents. */
export function LabelEditor({ label, agents, save }: EditorProps): JSX.Element | null {
  const isOpen = useSignal(false)
  if (!useMayWrite()) return null
  const [only] = agents.length === 1 ? agents : []
  const title = `Labels of ${only ? agentKeyOf(only) : countOf(agents.length, 'agent')}`
  return (
    <>
      <button type="button" onClick={() => (isOpen.value = true)}>
        {label}
      </button>
      {isOpen.value && (
        <Dialog title={title} closed={() => (isOpen.value = false)}>
          {(close) => <LabelForm agents={agents} save={save} close={close} />}
        </Dialog>
      )}
    </>
  )
}

function LabelForm({ agents, save, close }: Omit<EditorProps, 'label'> & { close: () => void }) {
  const { api } = useApp()
  const before = useSignal(labelRowsOf(agents.map(({ enrollment }) => enrollment?.labels ?? {})))
  const rows = useSignal<readonly LabelRow[]>([...before.value, { name: '', value: '' }])
  const send = async (): Promise<void> => {
    const edit = labelEdit(before.value, rows.value)
    if (edit !== undefined) await save(async (agent) => relabel(api, agent, edit))
    close()
  }
  const change = (at: number, row?: LabelRow): void => {
    const next = rows.value.toSpliced(at, 1, ...(row === undefined ? [] : [row]))
    rows.value = next.at(-1)?.name === '' ? next : [...next, { name: '', value: '' }]
  }
  return (
    <DialogForm verb="Save" send={send} cancel={close}>
      <p>
        {agents.length > 1 && 'Changes apply to all selected agents; other labels are left unchanged. '}
        These labels override the labels that an agent reports.
      </p>
      <div class="label-rows">
        {rows.value.map((row, at) => (
          <Row
            key={at}
            row={row}
            isLast={at === rows.value.length - 1}
            change={(next) => change(at, next)}
          />
        ))}
      </div>
    </DialogForm>
  )
}

/**
 * One label in the form. Calling `onChange` without a row removes it. The last row is blank, for
 * adding a label.
 */
function Row(props: { row: LabelRow; isLast: boolean; change: (row?: LabelRow) => void }) {
  const { row, isLast, change } = props
  const plain = { spellcheck: false, autocapitalize: 'off' } as const
  return (
    <div>
      <input
        {...plain}
        aria-label={isLast ? 'New label' : 'Name'}
        placeholder={isLast ? 'New label' : ''}
        value={row.name}
        readOnly={row.value === undefined}
        onInput={({ currentTarget }) => change({ ...row, name: currentTarget.value })}
      />
      =
      <input
        {...plain}
        aria-label={`Value of ${row.name || 'the new label'}`}
        placeholder={row.value === undefined ? '(differs)' : 'Value'}
        value={row.value ?? ''}
        onInput={({ currentTarget }) => change({ ...row, value: currentTarget.value })}
      />
      {!isLast && (
        <button type="button" aria-label={`Remove ${row.name}`} onClick={() => change()}>
          ✕
        </button>
      )}
    </div>
  )
}

/**
 * Applies an edit to one agent. The API replaces all labels at once, so they are refetched first in
 * case another operator changed them.
 */
async function relabel(
  api: ApiClient,
  agent: ListedAgentDocument,
  edit: NonNullable<ReturnType<typeof labelEdit>>,
): Promise<Written> {
  const { enrollment } = await api.call<AgentDetailDocument>('GET', agentPath(agent))
  if (enrollment?.labels === undefined) throw new Error('the node did not report the agent’s labels')
  return api.call('PATCH', agentPath(agent), { labels: edit(enrollment.labels) })
}
