import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import type { AgentDetailDocument } from '../../src/server/features/agents/directory/agent-operations.ts'
import type {
  CreatedJoinKeyDocument,
  JoinKeyRequestDocument,
} from '../../src/server/features/agents/enrollment/join-key-operations.ts'
import type { AddressesDocument } from '../../src/server/features/nodes/addresses.ts'
import type { TenantsDocument } from '../../src/server/features/tenants/tenant-operations.ts'
import { useApp, useDocument, useMayWrite } from '../app.ts'
import { Command } from '../parts/command.tsx'
import { Dialog, DialogForm, Field, itemsOf } from '../parts/dialog.tsx'
import { countOf } from '../parts/quantities.ts'
import { Failure, State } from '../parts/state.tsx'
import { Until } from '../parts/time.tsx'
import { AgentState } from './agent-parts.tsx'
import { ClientCommands, SAVE_JOIN_KEY } from './client-commands.ts'

const LIFETIMES = { '1h': 'an hour', '24h': 'a day', '168h': 'a week', '2160h': '90 days' } as const

/** Makes a join key, and shows the command that enrolls a machine with it. */
export function AddAgent({ made }: { readonly made?: () => void }): JSX.Element | null {
  const isOpen = useSignal(false)
  if (!useMayWrite()) return null
  return (
    <>
      <button type="button" class="strong" onClick={() => (isOpen.value = true)}>
        Add an agent
      </button>
      {isOpen.value && (
        <Dialog title="Add an agent" closed={() => (isOpen.value = false)}>
          {(close) => <Steps made={made} close={close} />}
        </Dialog>
      )}
    </>
  )
}

/** The key lives only here: the page forgets it when the dialog closes. */
function Steps({ made, close }: { made: (() => void) | undefined; close: () => void }) {
  const { api } = useApp()
  const key = useSignal<CreatedJoinKeyDocument | undefined>(undefined)
  const isNetwork = useSignal(false)
  const send = async (form: FormData): Promise<void> => {
    isNetwork.value = form.get('serves') === 'network'
    key.value = await api.call<CreatedJoinKeyDocument>('POST', '/join-keys', requestOf(form))
    made?.()
  }
  if (key.value !== undefined)
    return <NewKey joinKey={key.value} isNetwork={isNetwork.value} done={close} />
  return (
    <DialogForm verb="Make a join key" send={send} cancel={close}>
      <p>A machine enrolls once with a join key. From then on it renews its own tokens.</p>
      <KeyFields />
    </DialogForm>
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
        <Field title="It serves" hint="Decides which command you get">
          <select name="serves">
            <option value="http">a web service on its machine</option>
            <option value="network">a network of hosts and ports</option>
          </select>
        </Field>
        <Field title="Shared endpoints" hint="Optional; its machines serve them as replicas">
          <input name="shared" placeholder="acme" spellcheck={false} autocapitalize="off" />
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
        <Field title="A re-imaged machine" hint="It has a new key pair, and asks for its old name">
          <select name="reenroll">
            <option value="never">is refused</option>
            <option value="approve">waits for approval</option>
            <option value="allow">gets the name at once</option>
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

/** Throws for what the node would misread; the node checks all else. */
function requestOf(form: FormData): JoinKeyRequestDocument {
  const field = (name: string): string => ((form.get(name) ?? '') as string).trim()
  const [names, uses] = [field('names'), Number(field('uses'))]
  if (uses > 1 && !names.endsWith('*')) throw new Error('for several machines, end the name with *')
  const labels = itemsOf(field('labels')).map((text) => {
    const [, key, value] = /^\s*([^=]+?)\s*=\s*(.*?)\s*$/.exec(text) ?? []
    if (key === undefined) throw new Error(`write labels as name=value, not “${text}”`)
    return [key, value ?? ''] as const
  })
  const [shared, reenroll] = [itemsOf(field('shared')), field('reenroll')]
  return {
    names,
    uses,
    labels: Object.fromEntries(labels),
    expires_in: field('expires_in'),
    tenant: field('tenant'),
    approve: form.has('approve'),
    // A node of 0.3.0 refuses these members, so they are sent only when they matter.
    ...(shared.length > 0 && { shared }),
    ...((reenroll === 'approve' || reenroll === 'allow') && { reenroll }),
  }
}

/** An address for documentation (RFC 5737): the command opens nothing if it is run unchanged. */
const EXAMPLE_ENTRY = '192.0.2.7:5432'

function NewKey(props: { joinKey: CreatedJoinKeyDocument; isNetwork: boolean; done: () => void }) {
  // oxlint-disable-next-line typescript/no-useless-default-assignment -- 0.3.0 sends none
  const { id, key, names, uses, shared = [], expires_at: end } = props.joinKey
  const { value: addresses, failure } = useDocument<AddressesDocument>('/addresses', 60_000)
  const name = names.replace('*', '1')
  const endpointId = shared[0]?.replace('*', '1') ?? name
  const serves = props.isNetwork ? { allow: EXAMPLE_ENTRY } : { port: 3000 }
  const commands = addresses && new ClientCommands(addresses, location.hostname)
  const done = useRef<HTMLButtonElement>(null)
  useEffect(() => done.current?.focus(), [])
  return (
    <div class="steps">
      <p>1. Run this on the machine. It keeps the key out of the shell’s history.</p>
      <Command text={SAVE_JOIN_KEY} />
      <p>2. Paste the key, and press Enter.</p>
      <Command text={key} />
      <p class="label">
        The key is shown only now. It admits {countOf(uses, 'machine')}, and ends{' '}
        <Until time={end} />. Its id is <code>{id}</code>.
      </p>
      <p>
        3. Run this, with{' '}
        {props.isNetwork
          ? `the targets that the agent may reach in place of ${EXAMPLE_ENTRY}.`
          : 'the port of the service in place of 3000.'}
        {name !== names && ` Give each machine a name of its own in place of ${name}.`}
      </p>
      <Failure failure={failure} />
      {commands && <Command text={commands.enrollingAgent({ name, endpointId, serves })} />}
      {addresses?.downloads === true && (
        <p class="label">
          This installs Piko as a service of systemd, and trusts this node with root.
        </p>
      )}
      {addresses && addresses.downloads !== true && (
        <p class="label">
          The machine needs Piko. With the setting <code>downloads.enabled</code>, this command
          would fetch it and install a service.
        </p>
      )}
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
