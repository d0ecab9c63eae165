import { section } from '../../config/schema/section.ts'
import type { KeyDocument } from '../../server/features/keys/key-list.ts'
import { listCommand } from '../api/api-command.ts'
import { type Collection, FULL_PAGE } from '../api/api-session.ts'
import { tenantFilter } from '../api/scope-flags.ts'
import type { Command } from '../command.ts'

const KEYS: Collection<KeyDocument> = {
  command: 'key list',
  route: 'GET /keys',
  key: 'keys',
  query: FULL_PAGE,
  id: 'fingerprint',
  columns: {
    FOR: ({ port, tenant_id: tenantId }) => port || `tenant:${tenantId}`,
    KIND: 'kind',
    FINGERPRINT: 'fingerprint',
    TUNNELS: ({ port, tunnels }) => (port === '' || port === 'upstream' ? tunnels : undefined),
    NODES: ({ nodes, absent_nodes: absent }) => `${nodes.length}/${nodes.length + absent.length}`,
    'NOT LOADED ON': 'absent_nodes',
    'SENT BY': 'sending_nodes',
    'KEY ID': 'key_id',
    ISSUER: 'issuer',
  },
}

export const COMMANDS: readonly Command[] = [
  listCommand(KEYS, {
    summary: 'List the keys that nodes trust, and their tunnels',
    description:
      'Sign tokens with a new key only after all nodes have loaded it. "piko key fingerprint" ' +
      'prints the fingerprint of a key file, and "piko tunnel list --search <fingerprint>" ' +
      'lists the tunnels that use a key. For a cluster secret, SENT BY lists the nodes that ' +
      'have it as cluster.secret.',
    examples: ['', '--tenant acme'],
    flags: section({ tenant: tenantFilter }),
    query: ({ tenant }) => ({ tenant }),
  }),
].flat()
