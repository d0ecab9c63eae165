import type { JSX } from 'preact'
import type { ServiceDocument } from '#server/features/services/service-operations.ts'
import type { ApiClient } from '../api/api-client.ts'
import { FormButton } from './form-button.tsx'
import type { FormSpec } from './form-spec.ts'

const SERVICE_FORM = {
  argument: 'id',
  fields: {
    id: { label: 'Service name', hint: 'The name of the new endpoint.' },
    via: { label: 'Network', hint: 'The endpoint of the agent that runs "piko agent network".' },
    target: { label: 'Target', hint: 'Such as 10.0.0.7:5432. The agent must allow it.' },
    protocol: { label: 'Protocol' },
    root_cas: { file: { flag: '--root-cas', name: 'ca.pem' } },
  },
} satisfies Partial<FormSpec>

export function AddService(props: { initial?: { via: string; tenant: string } }): JSX.Element {
  const getSpec = (): FormSpec => ({
    ...SERVICE_FORM,
    title: 'Add a network service',
    submitLabel: 'Create service',
    operation: 'createService',
    command: 'service create',
    initial: { protocol: 'http', ...props.initial },
  })
  return <FormButton label="Add service" getSpec={getSpec} />
}

export function ServiceActions({ service }: { service: ServiceDocument }): JSX.Element {
  const { id, host, protocol } = service
  const form = { ...SERVICE_FORM, fixed: { id, tenant: service.tenant_id || undefined } }
  // The API fills in the protocol's default, which must not carry over to another protocol.
  const isDefaultHost = host === (protocol === 'https' ? 'rewrite' : 'preserve')
  const getEditSpec = (): FormSpec => ({
    ...form,
    title: `Edit service ${id}`,
    submitLabel: 'Save service',
    note: 'Changing the network or the target closes open connections.',
    operation: 'putService',
    command: 'service set',
    precondition: async (api) => requireUnchanged(api, service),
    initial: { ...service, host: isDefaultHost ? undefined : host },
  })
  const getDeleteSpec = (): FormSpec => ({
    ...form,
    title: `Delete service ${id}`,
    submitLabel: 'Delete service',
    note: 'Open connections will be closed.',
    operation: 'deleteService',
    command: 'service delete',
  })
  return (
    <span class="actions">
      <FormButton label="Edit" getSpec={getEditSpec} />
      <FormButton label="Delete" getSpec={getDeleteSpec} />
    </span>
  )
}

/** PUT replaces the whole service, so it would undo what happened while the form was open. */
async function requireUnchanged(api: ApiClient, service: ServiceDocument): Promise<void> {
  const query = new URLSearchParams({ id: service.id, tenant: service.tenant_id })
  const { services } = await api.call<{ services: ServiceDocument[] }>('GET', `/services?${query}`)
  const settings = [
    'via',
    'target',
    'protocol',
    'host',
    'server_name',
    'root_cas',
    'insecure_skip_verify',
  ] as const
  if (settings.some((name) => services[0]?.[name] !== service[name]))
    throw new Error('the service was changed or deleted in the meantime; open the form again')
}
