import { useSignal } from '@preact/signals'
import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import type { AgentDetailDocument } from '../../src/server/features/agents/directory/agent-operations.ts'
import type {
  CreatedJoinKeyDocument,
  JoinKeyRequestDocument,
} from '../../src/server/features/agents/enrollment/join-key-operations.ts'
import type { AddressesDocument } from '../../src/server/features/nodes/addresses.ts'
import type { TenantsDocument } from '../../src/server/features/tenants/tenant-operations.ts'
import { describeFailure } from '../api/api-client.ts'
import { useApp, useDocument } from '../app.ts'
import { Command } from '../parts/command.tsx'
import { countOf } from '../parts/quantities.ts'
import { Failure, State, sentence } from '../parts/state.tsx'
import { Until } from '../parts/time.tsx'
import { AgentState } from './agent-parts.tsx'
import { ClientCommands } from './client-commands.ts'

const LIFETIMES = { '1h': 'an hour', '24h': 'a day', '168h': 'a week', '2160h': '90 days' } as const

/** Makes a join key, and shows the command that enrolls a machine with it. */
export function AddAgent(): JSX.Element {
  const isOpen = useSignal(false)
  return (
    <>
      <button type="button" class="strong" onClick={() => (isOpen.value = true)}>
        Add an agent
      </button>
      {isOpen.value && <Dialog closed={() => (isOpen.value = false)} />}
    </>
  )
}

/** The key lives only here: the page forgets it when the dialog closes. */
function Dialog({ closed }: { readonly closed: () => void }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  const made = useSignal<CreatedJoinKeyDocument | undefined>(undefined)
  useEffect(() => dialog.current?.showModal(), [])
  const close = (): void => dialog.current?.close()
  return (
    <dialog ref={dialog} aria-labelledby="add-agent" onClose={closed}>
      <h2 id="add-agent">Add an agent</h2>
      {made.value === undefined ? (
        <KeyForm made={(key) => (made.value = key)} cancel={close} />
      ) : (
        <NewKey joinKey={made.value} done={close} />
      )}
    </dialog>
  )
}

interface KeyFormProps {
  readonly made: (key: CreatedJoinKeyDocument) => void
  readonly cancel: () => void
}

function KeyForm({ made, cancel }: KeyFormProps): JSX.Element {
  const { api } = useApp()
  const isSending = useSignal(false)
  const failure = useSignal('')
  const submit = async (form: HTMLFormElement): Promise<void> => {
    if (isSending.value) return
    isSending.value = true
    try {
      made(await api.call('POST', '/join-keys', requestOf(new FormData(form))))
    } catch (error) {
      failure.value = sentence(describeFailure(error))
    }
    isSending.value = false
  }
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        void submit(event.currentTarget)
      }}
    >
      <p>A machine enrolls once with a join key. From then on it renews its own tokens.</p>
      <KeyFields />
      {failure.value !== '' && (
        <p class="notice" role="alert">
          {failure.value}
        </p>
      )}
      <div class="actions">
        <button type="button" onClick={cancel}>
          Cancel
        </button>
        <button type="submit" class="strong" aria-disabled={isSending.value}>
          Make a join key
        </button>
      </div>
    </form>
  )
}

function KeyFields(): JSX.Element {
  const tenants = useDocument<TenantsDocument>('/tenants', 60_000).value?.tenants ?? []
  return (
    <>
      <div class="fields">
        <Field title="Name" hint="For several machines, their beginning: pump-*">
          <input
            name="names"
            required
            placeholder="pump-17"
            spellcheck={false}
            autocapitalize="off"
          />
        </Field>
        <Field title="Machines" hint="How many may enroll with the key">
          <input name="uses" type="number" required min={1} defaultValue="1" />
        </Field>
        <Field title="Labels" hint="Optional; commas separate them">
          <input name="labels" placeholder="fleet=pumps, site=north" spellcheck={false} />
        </Field>
        <Field title="The key is valid for" hint="Enrolled agents stay after that">
          <select name="expires_in">
            {Object.entries(LIFETIMES).map(([value, text]) => (
              <option key={value} value={value}>
                {text}
              </option>
            ))}
          </select>
        </Field>
        {tenants.length > 0 && (
          <Field title="Tenant" hint="Whose endpoints the agents serve">
            <select name="tenant">
              <option value="">none</option>
              {tenants.map(({ id }) => (
                <option key={id}>{id}</option>
              ))}
            </select>
          </Field>
        )}
      </div>
      <label>
        <input name="approve" type="checkbox" />
        Each agent waits for an operator’s approval
      </label>
    </>
  )
}

function Field(props: { title: string; hint: string; children: ComponentChildren }): JSX.Element {
  return (
    <label>
      {props.title}
      {props.children}
      <span class="label">{props.hint}</span>
    </label>
  )
}

/** Throws for what the node would misread; the node checks all else. */
function requestOf(form: FormData): JoinKeyRequestDocument {
  const field = (name: string): string => ((form.get(name) ?? '') as string).trim()
  const [names, uses] = [field('names'), Number(field('uses'))]
  if (uses > 1 && !names.endsWith('*')) throw new Error('for several machines, end the name with *')
  const texts = field('labels')
    .split(',')
    .filter((text) => text.trim() !== '')
  const labels = texts.map((text) => {
    const [, key, value] = /^\s*([^=]+?)\s*=\s*(.*?)\s*$/.exec(text) ?? []
    if (key === undefined) throw new Error(`write labels as name=value, not “${text.trim()}”`)
    return [key, value ?? ''] as const
  })
  return {
    names,
    uses,
    labels: Object.fromEntries(labels),
    expires_in: field('expires_in'),
    tenant: field('tenant'),
    approve: form.has('approve'),
  }
}

function NewKey(props: { joinKey: CreatedJoinKeyDocument; done: () => void }): JSX.Element {
  const { id, key, names, uses, expires_at: end } = props.joinKey
  const { value: addresses, failure } = useDocument<AddressesDocument>('/addresses', 60_000)
  const name = names.replace('*', '1')
  const commands = addresses && new ClientCommands(addresses, location.hostname)
  const done = useRef<HTMLButtonElement>(null)
  useEffect(() => done.current?.focus(), [])
  return (
    <div class="steps">
      <p>
        Run this on the machine, with the port of its service in place of 3000.
        {name !== names && ` Give each machine a name of its own in place of ${name}.`}
      </p>
      <Failure failure={failure} />
      <Command text={commands?.enrollingAgent(name, 3000, key) ?? key} />
      <p class="label">
        The key is shown only now. It admits {countOf(uses, 'machine')}, and ends{' '}
        <Until time={end} />. Its id is <code>{id}</code>.
      </p>
      <div class="row">
        <Arrival name={name} joinKey={props.joinKey} />
        <button type="button" ref={done} onClick={props.done}>
          Done
        </button>
      </div>
    </div>
  )
}

function Arrival({ name, joinKey }: { name: string; joinKey: CreatedJoinKeyDocument }) {
  const search = new URLSearchParams({ tenant: joinKey.tenant_id, enrolled: 'true' })
  const path = `/agents/${encodeURIComponent(name)}?${search}`
  const { value: agent } = useDocument<AgentDetailDocument>(path, 2_000)
  return (
    <p role="status">
      {agent === undefined && <State tone="idle">Waiting for {name}…</State>}
      {agent !== undefined && (
        <>
          {agent.enrollment?.join_key_id === joinKey.id
            ? `${name} has enrolled. `
            : `Another machine has the name ${name} already. `}
          <AgentState agent={agent} />
        </>
      )}
    </p>
  )
}
