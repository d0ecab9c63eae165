import { section } from '#io/config/schema/section.ts'
import type { TunnelDocument } from '#server/features/presence/tunnel-operations.ts'
import { getCommand, listCommand, writeCommand } from '../api/api-command.ts'
import { type Collection, FULL_PAGE } from '../api/api-session.ts'
import { endpointFilter, nodeFilter, searchFilter, tenantFilter } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'

export const TUNNELS: Collection<TunnelDocument> = {
  command: 'tunnel list',
  route: 'GET /tunnels',
  key: 'tunnels',
  query: FULL_PAGE,
  id: 'id',
  columns: {
    ID: 'id',
    ENDPOINT: 'endpoint_id',
    NODE: 'node_id',
    AGENT: ({ agent }) => agent?.name,
    VERSION: ({ agent }) => agent?.version,
    ADDRESS: 'remote_addr',
    SINCE: 'connected_at',
    'IN FLIGHT': 'in_flight',
    STATE: ({ silent, moving }) => (silent === true ? 'silent' : moving ? 'moving' : 'serving'),
    TENANT: 'tenant_id',
    SUBJECT: 'token_subject',
    'TOKEN ID': 'token_id',
    EXPIRES: 'token_expires_at',
    KEY: 'token_key_fingerprint',
  },
  optional: [
    'AGENT',
    'SUBJECT',
    'SINCE',
    'EXPIRES',
    'KEY',
    'ADDRESS',
    'IN FLIGHT',
    'VERSION',
    'NODE',
    'TOKEN ID',
  ],
}

export const COMMANDS: readonly Command[] = [
  listCommand(TUNNELS, {
    summary: 'List tunnels and their agents',
    description:
      "--search matches names, addresses, endpoints, labels (region=eu), and the token's " +
      'subject, ID and key fingerprint. "--output wide" shows all columns.',
    examples: ['', '--endpoint orders --search region=eu'],
    flags: section({
      endpoint: endpointFilter,
      search: searchFilter,
      tenant: tenantFilter,
      node: nodeFilter,
    }),
    query: ({ search: q, ...query }) => ({ q, ...query }),
  }),
  getCommand({
    name: 'tunnel get',
    arguments: '<tunnel>',
    summary: 'Show a tunnel',
    examples: ['n1.4fe2a0c1'],
    of: TUNNELS,
    route: 'GET /tunnels/{id}',
  }),
  writeCommand({
    name: 'tunnel disconnect',
    arguments: '<tunnel>',
    summary: 'Ask an agent to close a tunnel',
    description:
      'The agent opens a replacement tunnel first, to another node if possible, so no requests ' +
      'fail. "piko tunnel list" lists the ids. To stop an agent from reconnecting, revoke ' +
      'its token or block its endpoint.',
    examples: ['n1.4fe2a0c1'],
    of: TUNNELS,
    route: 'POST /tunnels/{id}/disconnect',
    done: 'tunnel %s asked to reconnect',
  }),
]
