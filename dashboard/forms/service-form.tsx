import type { JSX } from 'preact'
import type { ServiceDocument } from '#server/features/services/service-operations.ts'
import { assertUnchanged } from '../api/assert-unchanged.ts'
import { formatEndpoint } from '../pages/access-parts.tsx'
import { FormButton } from './form-button.tsx'
import type { Values } from './form-operation.ts'
import type { FormSpec } from './form-spec.ts'

const SERVICE_FORM = {
  argument: 'id',
  fields: {
    id: { label: 'Service name', hint: 'The name of the new endpoint.' },
    via: { label: 'Network', hint: 'The endpoint of the agent that runs "piko agent network".' },
    target: { label: 'Target', hint: 'Such as 10.0.0.7:5432. The agent must allow it.' },
    protocol: { label: 'Protocol' },
    tenant: { label: 'Tenant', hint: 'The tenant of the network. Leave empty if it has none.' },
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
  const { id, tenant_id: tenant } = service
  const path = `/services?${new URLSearchParams({ id, tenant })}`
  const form = {
    ...SERVICE_FORM,
    fixed: { id, tenant: tenant || undefined },
    checkVersion: async (api) =>
      assertUnchanged<{ services: ServiceDocument[] }>(
        api,
        path,
        service.since,
        ({ services }) => services[0]?.since,
      ),
  } satisfies Partial<FormSpec>
  const getEditSpec = (): FormSpec => ({
    ...form,
    title: `Edit service ${formatEndpoint(id, tenant)}`,
    submitLabel: 'Save service',
    note: 'Changing the network or the target closes open connections.',
    operation: 'putService',
    command: 'service set',
    initial: toValues(service),
  })
  const getDeleteSpec = (): FormSpec => ({
    ...form,
    title: `Delete service ${formatEndpoint(id, tenant)}`,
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

function toValues(service: ServiceDocument): Values {
  const { host, protocol } = service
  // The API fills in the protocol's default, which must not carry over to another protocol.
  const isDefaultHost = host === (protocol === 'https' ? 'rewrite' : 'preserve')
  return { ...service, host: isDefaultHost ? undefined : host }
}
