import { flag } from '../../config/schema/number-fields.ts'
import { section } from '../../config/schema/section.ts'
import { text } from '../../config/schema/text-fields.ts'
import { cidrList } from '../../net/limits/settings.ts'
import type { PortDocument } from '../../server/features/ports/port-operations.ts'
import type { Command } from '../command.ts'
import { defineAdminCommand } from './admin-commands.ts'
import { defineListCommand } from './list-commands.ts'

const listCommand = defineListCommand({
  word: 'ports',
  summary: 'List the TCP ports that forward to endpoints',
  description:
    'Lists the ports opened from proxy.tcp_port_range, and the ports set in the queried ' +
    "node's configuration.",
  examples: ['piko status ports --output table'],
  flags: section({
    endpoint: text({ ifEmpty: 'harmless', help: 'Filter by endpoint.' }),
    tenant: text({ ifEmpty: 'harmless', help: 'Filter by tenant.' }),
  }),
  query: (flags) => flags,
  headings: ['PORT', 'ENDPOINT', 'TENANT', 'FROM', 'UNTIL', 'SOURCE', 'CAUSE'],
  toRow: (port: PortDocument) => [
    String(port.port),
    port.endpoint_id,
    port.tenant_id,
    port.public ? 'public' : port.networks.join(','),
    port.until ?? '',
    port.source,
    port.cause ?? '',
  ],
})

const openPortCommand = defineAdminCommand({
  word: 'port open',
  arguments: '<endpoint>',
  summary: 'Open a TCP port for an endpoint, for clients such as ssh',
  description:
    'Opens a port from proxy.tcp_port_range on all nodes, and prints the host and port ' +
    'number. Clients on this port cannot send a token. If the endpoint requires a token, use ' +
    '--networks or --public to specify who may connect.',
  examples: ['piko admin port open pump-17--ssh --for 1h --networks 203.0.113.0/24'],
  flags: section({
    for: text({
      ifEmpty: 'refused',
      help:
        'How long the port stays open, such as 1h; at most a year. By default, until it is ' +
        'closed.',
    }),
    networks: cidrList({
      ifEmpty: 'refused',
      help: 'IP addresses or CIDR ranges that may connect.',
    }),
    public: flag({ help: 'Allow anyone to connect.' }),
    tenant: text({ ifEmpty: 'refused', help: 'Tenant of the endpoint.' }),
  }),
  buildCall: ({ positionals: [id = ''], flags }) => ({
    operation: `open a port for ${JSON.stringify(id)}`,
    method: 'POST',
    path: `endpoints/${encodeURIComponent(id)}/ports`,
    query: { tenant: flags.tenant },
    body: {
      ...(flags.for !== '' && { for: flags.for }),
      ...(flags.networks.length > 0 && { networks: flags.networks }),
      public: flags.public,
    },
  }),
})

const close = defineAdminCommand({
  word: 'port close',
  arguments: '<port>',
  summary: 'Close a TCP port',
  description: "Closes the port's connections. Its number is not reused for an hour.",
  examples: ['piko admin port close 20417'],
  flags: section({}),
  buildCall: ({ positionals: [port = ''] }) => ({
    operation: `close port ${JSON.stringify(port)}`,
    method: 'DELETE',
    path: `ports/${encodeURIComponent(port)}`,
  }),
})

export const COMMANDS: readonly Command[] = [listCommand, openPortCommand, close]
