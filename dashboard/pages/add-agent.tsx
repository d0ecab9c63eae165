import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import type {
  AgentDetailDocument,
  AgentsDocument,
} from '#server/features/agents/directory/agent-operations.ts'
import type {
  CreatedJoinKeyDocument,
  JoinKeyRequestDocument,
} from '#server/features/agents/enrollment/join-key-operations.ts'
import type { AddressesDocument } from '#server/features/nodes/addresses.ts'
import type { TenantsDocument } from '#server/features/tenants/tenant-operations.ts'
import type { ApiClient } from '../api/api-client.ts'
import { useApp, useDocument, useCanWrite } from '../app.ts'
import { Command } from '../parts/command.tsx'
import { DialogForm, Field, splitCommaList } from '../parts/dialog.tsx'
import { useLastValue } from '../parts/long-list.tsx'
import { pluralize } from '../parts/quantities.ts'
import { ErrorNotice, StatusIndicator } from '../parts/state.tsx'
import { TimeUntil } from '../parts/time.tsx'
import { AgentState } from './agent-parts.tsx'
import { ClientCommands, pickAgentName, SAVE_JOIN_KEY_COMMAND } from '#cli/api/client-commands.ts'

const KEY_LIFETIMES = {
  '1h': 'an hour',
  '24h': 'a day',
  '168h': 'a week',
  '2160h': '90 days',
} as const

/** The "Add an agent" button and dialog, which creates a join key and shows how to enroll. */
export function AddAgent(): JSX.Element | null {
  const { dialog } = useApp()
  if (!useCanWrite()) return null
  const open = (): void => {
    dialog.value = { title: 'Add an agent', render: (close) => <AddAgentSteps close={close} /> }
  }
  return (
    <button type="button" class="strong" onClick={open}>
      Add an agent
    </button>
  )
}

/**
 * The content of the "Add an agent" dialog. The join key is stored only in this component and is
 * discarded when the dialog closes.
 */
function AddAgentSteps({ close }: { readonly close: () => void }): JSX.Element {
  const { api } = useApp()
  const key = useSignal<CreatedJoinKeyDocument | undefined>(undefined)
  const isNetwork = useSignal(false)
  const name = useSignal('')
  const createKey = async (form: FormData): Promise<void> => {
    isNetwork.value = form.get('serves') === 'network'
    const request = buildJoinKeyRequest(form)
    name.value = await findUnusedName(api, request)
    key.value = await api.call<CreatedJoinKeyDocument>('POST', '/join-keys', request)
  }
  if (key.value !== undefined)
    return (
      <EnrollmentInstructions
        joinKey={key.value}
        name={name.value}
        isNetwork={isNetwork.value}
        onDone={close}
      />
    )
  return (
    <DialogForm submitLabel="Create join key" onSubmit={createKey} onCancel={close}>
      <p>A machine enrolls once with a join key and then renews its tokens automatically.</p>
      <JoinKeyFields />
    </DialogForm>
  )
}

async function findUnusedName(
  api: ApiClient,
  { names, tenant = '' }: JoinKeyRequestDocument,
): Promise<string> {
  const query = new URLSearchParams({ q: names.replace('*', ''), tenant, limit: '1000' })
  const { agents } = await api.call<AgentsDocument>('GET', `/agents?${query}`)
  const enrolled = agents.filter(({ enrollment }) => enrollment !== undefined)
  return pickAgentName(names, new Set(enrolled.map(({ name }) => name)))
}

function JoinKeyFields(): JSX.Element {
  const tenants =
    useLastValue(useDocument<TenantsDocument>('/tenants', 60_000)).value?.tenants ?? []
  return (
    <>
      <div class="fields">
        <Field title="Name" hint="For several machines, use a prefix: pump-*">
          <input
            name="names"
            required
            placeholder="pump-17"
            spellcheck={false}
            autocapitalize="off"
          />
        </Field>
        <Field title="Machines" hint="How many machines can enroll with this key">
          <input name="uses" type="number" required min={1} defaultValue="1" />
        </Field>
        <Field title="Agent type" hint="Determines which setup command is shown">
          <select name="serves">
            <option value="http">HTTP service on the same machine</option>
            <option value="network">Network of hosts and ports</option>
          </select>
        </Field>
        <Field
          title="Shared endpoints"
          hint="Optional; endpoints that every machine enrolled with this key may serve"
        >
          <input name="shared" placeholder="acme" spellcheck={false} autocapitalize="off" />
        </Field>
        <Field title="Labels" hint="Optional; comma-separated">
          <input name="labels" placeholder="fleet=pumps, site=north" spellcheck={false} />
        </Field>
        <Field title="Key expires after" hint="Agents that have enrolled are not affected">
          <select name="expires_in">
            {Object.entries(KEY_LIFETIMES).map(([value, text]) => (
              <option key={value} value={value}>
                {text}
              </option>
            ))}
          </select>
        </Field>
        <Field
          title="Re-imaged machines"
          hint="What to do when a machine enrolls under an existing name with a new key pair"
        >
          <select name="reenroll">
            <option value="never">Reject</option>
            <option value="approve">Ask an operator</option>
            <option value="allow">Allow immediately</option>
          </select>
        </Field>
        {tenants.length > 0 && (
          <Field title="Tenant" hint="The tenant that owns the agents’ endpoints">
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
        Require operator approval for each agent
      </label>
    </>
  )
}

/**
 * Builds the request to create a join key from the form. Throws only for input that the node would
 * misinterpret. The node validates everything else.
 */
function buildJoinKeyRequest(form: FormData): JoinKeyRequestDocument {
  const getField = (name: string): string => ((form.get(name) ?? '') as string).trim()
  const [names, maxUses] = [getField('names'), Number(getField('uses'))]
  if (maxUses > 1 && !names.endsWith('*'))
    throw new Error('to enroll several machines, the name must end with *')
  const labels = splitCommaList(getField('labels')).map((text) => {
    const [, key, value] = /^\s*([^=]+?)\s*=\s*(.*?)\s*$/.exec(text) ?? []
    if (key === undefined)
      throw new Error(`labels must have the form name=value, but got “${text}”`)
    return [key, value ?? ''] as const
  })
  const [sharedEndpoints, reenroll] = [splitCommaList(getField('shared')), getField('reenroll')]
  return {
    names,
    uses: maxUses,
    labels: Object.fromEntries(labels),
    expires_in: getField('expires_in'),
    tenant: getField('tenant'),
    approve: form.has('approve'),
    ...(sharedEndpoints.length > 0 && { shared: sharedEndpoints }),
    ...((reenroll === 'approve' || reenroll === 'allow') && { reenroll }),
  }
}

/**
 * An example allowlist entry. It uses a documentation address (RFC 5737), so the displayed setup
 * command exposes nothing if an operator runs it unchanged.
 */
const EXAMPLE_ALLOW_ENTRY = '192.0.2.7:5432'

function EnrollmentInstructions(props: {
  joinKey: CreatedJoinKeyDocument
  name: string
  isNetwork: boolean
  onDone: () => void
}) {
  const {
    id,
    key,
    names,
    uses: maxUses,
    shared: sharedEndpoints,
    expires_at: expiresAt,
    tenant_id: tenantId,
  } = props.joinKey
  const { value: addresses, failure } = useDocument<AddressesDocument>('/addresses', 60_000)
  const { name } = props
  const endpointId = sharedEndpoints[0]?.replace('*', '1') ?? name
  const serviceTarget = props.isNetwork ? { allow: EXAMPLE_ALLOW_ENTRY } : { port: 3000 }
  const commands = addresses && new ClientCommands(addresses, location.hostname)
  const doneButton = useRef<HTMLButtonElement>(null)
  useEffect(() => doneButton.current?.focus(), [])
  return (
    <div class="steps">
      <p>1. Run this on the machine. It keeps the key out of the shell history.</p>
      <Command text={SAVE_JOIN_KEY_COMMAND} />
      <p>2. Paste the key, and press Enter.</p>
      <Command text={key} />
      <p class="label">
        The key is shown only once. It can enroll {pluralize(maxUses, 'machine')} and expires{' '}
        <TimeUntil time={expiresAt} />. Its id is <code>{id}</code>.
      </p>
      <p>
        3. Run this command. Replace{' '}
        {props.isNetwork
          ? `${EXAMPLE_ALLOW_ENTRY} with the targets that the agent may reach.`
          : '3000 with the port of your service.'}
        {name !== names && ` Replace ${name} with a unique name for each machine.`}
      </p>
      <ErrorNotice failure={failure} />
      {commands && (
        <Command
          text={commands.enrollAgentCommand({ name, tenantId, endpointId, serviceTarget })}
        />
      )}
      {addresses?.downloads === true && (
        <p class="label">
          This installs Piko as a systemd service. It runs a script from this node as root.
        </p>
      )}
      {addresses && addresses.downloads !== true && (
        <p class="label">
          Piko must be installed on the machine. If <code>downloads.enabled</code> is set, this
          command downloads Piko and installs a service instead.
        </p>
      )}
      <div class="row">
        <EnrollmentStatus name={name} joinKey={props.joinKey} />
        <button type="button" ref={doneButton} onClick={props.onDone}>
          Done
        </button>
      </div>
    </div>
  )
}

function EnrollmentStatus({ name, joinKey }: { name: string; joinKey: CreatedJoinKeyDocument }) {
  const searchParams = new URLSearchParams({ tenant: joinKey.tenant_id, enrolled: 'true' })
  const path = `/agents/${encodeURIComponent(name)}?${searchParams}`
  const { value: agent } = useDocument<AgentDetailDocument>(path, 2_000)
  return (
    <p role="status">
      {agent === undefined && <StatusIndicator tone="idle">Waiting for {name}…</StatusIndicator>}
      {agent !== undefined && (
        <>
          {agent.enrollment?.join_key_id === joinKey.id
            ? `${name} has enrolled. `
            : `Another machine already has the name ${name}. `}
          <AgentState agent={agent} />
        </>
      )}
    </p>
  )
}
