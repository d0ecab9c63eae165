import { flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { cidrList } from '#io/net/limits/settings.ts'
import type { PortDocument } from '#server/features/ports/port-operations.ts'
import { listCommand, writeCommand } from '../api/api-command.ts'
import { type Collection, omitEmpty } from '../api/api-session.ts'
import { endpointFilter, tenantFilter, tenantQuery } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'
import { warnIfUnknownEndpoint } from './endpoint.ts'

const PORTS: Collection<PortDocument> = {
  command: 'port list',
  route: 'GET /ports',
  key: 'ports',
  id: 'port',
  columns: {
    PORT: ({ port }) => String(port),
    ENDPOINT: 'endpoint_id',
    TENANT: 'tenant_id',
    FROM: (port) => (port.public ? 'public' : port.networks.join(',')),
    UNTIL: 'until',
    SOURCE: 'source',
    CAUSE: 'cause',
  },
  optional: ['SOURCE'],
}

export const COMMANDS: readonly Command[] = [
  listCommand(PORTS, {
    summary: 'List the TCP ports that forward to endpoints',
    description: "The list includes the ports in the queried node's configuration.",
    flags: section({ endpoint: endpointFilter, tenant: tenantFilter }),
    query: (flags) => flags,
  }),
  writeCommand({
    name: 'port open',
    arguments: '<endpoint>',
    action: 'open a port',
    summary: 'Open a TCP port for an endpoint, for clients such as ssh',
    description:
      'The port comes from proxy.tcp_port_range and opens on all nodes. Its clients cannot ' +
      'send a token. If the endpoint requires one, use --networks or --public to specify who ' +
      'may connect.',
    examples: ['pump-17--ssh --for 1h --networks 203.0.113.0/24'],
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
      public: flag({
        help:
          'Allow anyone to connect. The service sees every client as the agent, usually ' +
          '127.0.0.1, so it must not trust that address.',
      }),
      tenant: text({ ifEmpty: 'refused', help: 'Tenant of the endpoint.' }),
    }),
    route: 'POST /endpoints/{id}/ports',
    query: tenantQuery,
    body: (flags) => omitEmpty({ for: flags.for, networks: flags.networks, public: flags.public }),
    done: 'port opened for %s',
    after: warnIfUnknownEndpoint,
  }),
  writeCommand({
    name: 'port close',
    arguments: '<port>',
    summary: 'Close a TCP port and its connections',
    description: 'Its number is not reused for an hour.',
    examples: ['20417'],
    of: PORTS,
    route: 'DELETE /ports/{port}',
    done: 'port %s closed',
  }),
]
