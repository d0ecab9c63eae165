import type { JSX } from 'preact'
import type { PortDocument } from '#server/features/ports/port-operations.ts'
import { formatHostPort } from '#std/host-port.ts'
import { assertUnchanged } from '../api/assert-unchanged.ts'
import { warnIfUnknownEndpoint } from '../api/unknown-endpoint.ts'
import { formatEndpoint } from '../pages/access-parts.tsx'
import { Command } from '../parts/command.tsx'
import { ConfigFileLabel, FormButton } from './form-button.tsx'
import type { FormSpec } from './form-spec.ts'

const OPEN_PORT_FORM: FormSpec = {
  title: 'Open a TCP port',
  submitLabel: 'Open port',
  note:
    'Clients such as ssh connect to the port without a token. Its number comes from ' +
    'proxy.tcp_port_range in the server configuration.',
  operation: 'openPort',
  command: 'port open',
  argument: 'id',
  initial: { for: '1h' },
  fields: {
    id: { label: 'Endpoint' },
    tenant: { label: 'Tenant', hint: 'Leave empty if the endpoint has no tenant.' },
    networks: {
      label: 'Allowed IP addresses',
      hint: 'Such as 203.0.113.7 or 10.0.0.0/8. This does not restrict the proxy port.',
    },
    for: { label: 'Close after', hint: 'Such as 30m, 1h or 24h, or "never".', isRequired: true },
    public: { label: 'Allow everyone', hint: 'Anyone who can reach the port may connect.' },
  },
  prepare: (values) => {
    if ((values['networks'] === undefined) === (values['public'] === undefined))
      throw new Error('either enter the allowed IP addresses, or select "Allow everyone"')
    return values['for'] === 'never' ? { ...values, for: undefined } : values
  },
  after: async (api, { id, tenant = '' }) =>
    warnIfUnknownEndpoint(api, { id: id as string, tenantId: tenant as string }),
  renderResult: (port) => (
    <>
      <p>The port is open. Clients connect to:</p>
      <Command text={formatHostPort(port as PortDocument)} />
    </>
  ),
}

export function OpenPort(props: { endpoint?: { id: string; tenantId: string } }): JSX.Element {
  const { endpoint } = props
  const getSpec = (): FormSpec => ({
    ...OPEN_PORT_FORM,
    ...(endpoint && {
      title: `Open a TCP port for ${formatEndpoint(endpoint.id, endpoint.tenantId)}`,
      fixed: { id: endpoint.id, tenant: endpoint.tenantId || undefined },
    }),
  })
  return <FormButton label="Open a TCP port" getSpec={getSpec} />
}

export function PortActions({ port }: { port: PortDocument }): JSX.Element {
  if (port.source === 'file') return <ConfigFileLabel />
  const getSpec = (): FormSpec => ({
    title: `Close port ${port.port} of ${formatEndpoint(port.endpoint_id, port.tenant_id)}`,
    submitLabel: 'Close port',
    note: 'Open connections will be closed. The port number is not reused for an hour.',
    operation: 'closePort',
    command: 'port close',
    argument: 'port',
    fixed: { port: String(port.port) },
    checkVersion: async (api) =>
      assertUnchanged<{ ports: PortDocument[] }>(api, '/ports', [getVersion(port)], ({ ports }) =>
        ports.filter((current) => current.port === port.port).map(getVersion),
      ),
  })
  return (
    <span class="actions">
      <FormButton label="Close" getSpec={getSpec} />
    </span>
  )
}

function getVersion(port: PortDocument): unknown {
  return [port.endpoint_id, port.tenant_id, port.until, port.networks]
}
