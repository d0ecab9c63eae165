import { flag } from '../../config/schema/number-fields.ts'
import { section } from '../../config/schema/section.ts'
import { text } from '../../config/schema/text-fields.ts'
import { networks } from '../../net/limits/settings.ts'
import type { PortDocument } from '../../server/features/ports/port-operations.ts'
import type { Command } from '../command.ts'
import { adminCommand } from './admin-commands.ts'
import { listCommand } from './list-commands.ts'

const list = listCommand({
  word: 'ports',
  summary: 'Show the TCP ports that lead to endpoints',
  description: 'Shows the open ports of the range, and the fixed ports of the node that is asked.',
  examples: ['piko status ports --output table'],
  own: section({
    endpoint: text({ ifEmpty: 'harmless', help: 'Show only those of this endpoint.' }),
    tenant: text({ ifEmpty: 'harmless', help: 'Show only those of this tenant.' }),
  }),
  query: (own) => own,
  headings: ['PORT', 'ENDPOINT', 'TENANT', 'FROM', 'UNTIL', 'SOURCE', 'CAUSE'],
  row: (port: PortDocument) => [
    String(port.port),
    port.endpoint_id,
    port.tenant_id,
    port.public ? 'public' : port.networks.join(','),
    port.until ?? '',
    port.source,
    port.cause ?? '',
  ],
})

const open = adminCommand({
  word: 'port open',
  arguments: '<endpoint>',
  summary: 'Open a TCP port for an endpoint, for clients such as ssh',
  description:
    'All nodes listen on a port of proxy.tcp_port_range; the command prints its host and number. ' +
    'Its clients have no token. If the endpoint needs one, say who may connect with --networks ' +
    'or --public.',
  examples: ['piko admin port open pump-17--ssh --for 1h --networks 203.0.113.0/24'],
  own: section({
    for: text({
      ifEmpty: 'refused',
      help: 'For how long, such as 1h; at most a year. Without it, until the port is closed.',
    }),
    networks: networks({ ifEmpty: 'refused', help: 'Addresses or networks that may connect.' }),
    public: flag({ help: 'Everybody may connect.' }),
    tenant: text({ ifEmpty: 'refused', help: 'Tenant of the endpoint.' }),
  }),
  call: ({ positionals: [id = ''], own }) => ({
    what: `open a port for ${JSON.stringify(id)}`,
    method: 'POST',
    path: `endpoints/${encodeURIComponent(id)}/ports`,
    query: { tenant: own.tenant },
    body: {
      ...(own.for !== '' && { for: own.for }),
      ...(own.networks.length > 0 && { networks: own.networks }),
      public: own.public,
    },
  }),
})

const close = adminCommand({
  word: 'port close',
  arguments: '<port>',
  summary: 'Close a TCP port',
  description: 'Its connections end, and its number rests for an hour.',
  examples: ['piko admin port close 20417'],
  own: section({}),
  call: ({ positionals: [port = ''] }) => ({
    what: `close port ${JSON.stringify(port)}`,
    method: 'DELETE',
    path: `ports/${encodeURIComponent(port)}`,
  }),
})

export const COMMANDS: readonly Command[] = [list, open, close]
