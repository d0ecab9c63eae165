import { revocationKey } from '#io/auth/tokens/revoked-tokens.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import type { KeyDocument } from '#server/features/keys/key-list.ts'
import { customCommand, listCommand, writeCommand } from '../api/api-command.ts'
import { type Collection, FULL_PAGE, omitEmpty, SCANNED_ITEMS_MAX } from '../api/api-session.ts'
import { tenantFilter } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'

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
    STATE: ({ revoked }) => (revoked === true ? 'revoked' : undefined),
    'NOT LOADED ON': 'absent_nodes',
    'SENT BY': 'sending_nodes',
    'KEY ID': 'key_id',
    ISSUER: 'issuer',
  },
}

const RESTORE_ROUTE = 'DELETE /tokens/revocations/{id}'

const NOT_LOADED_NOTE =
  'piko: no node has this key loaded, as expected if you have removed it. It stays revoked if a ' +
  'node loads it again. If you meant a key that is in use, see "piko key list".\n'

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
  writeCommand({
    name: 'key revoke',
    arguments: '<fingerprint>',
    summary: 'Revoke all tokens of a signing key',
    description:
      'Within 2 s, all nodes reject the tokens on every port, and close the tunnels, connections ' +
      'and streaming responses that use them. Use this for a key that you cannot remove, such ' +
      "as one in a provider's JWKS, or to keep a removed key from being trusted again. " +
      '"piko key list" and "piko key fingerprint" show fingerprints.',
    examples: ['3f9a61c04be27d15'],
    flags: section({
      tenant: text({ ifEmpty: 'refused', help: "Only revoke this tenant's tokens." }),
    }),
    route: 'POST /tokens/revoke',
    body: ({ tenant }, key) => ({ key, ...omitEmpty({ tenant }) }),
    done: 'key %s revoked; nodes reject its tokens from now on',
    // Nodes cannot tell a retired key from a mistyped fingerprint, so this is not a warning.
    async after({ api, id, context }) {
      const keys = await api.list(KEYS, {}, SCANNED_ITEMS_MAX).catch(() => undefined)
      const isComplete = keys !== undefined && keys.length < SCANNED_ITEMS_MAX
      if (isComplete && !keys.some(({ fingerprint }) => fingerprint === id))
        context.warn(NOT_LOADED_NOTE)
    },
  }),
  customCommand({
    name: 'key restore',
    arguments: '<fingerprint>',
    summary: 'Undo the revocation of a signing key',
    description: '"piko token list" shows the revoked keys.',
    examples: ['3f9a61c04be27d15'],
    flags: section({
      tenant: text({ ifEmpty: 'refused', help: 'The tenant for which the key was revoked.' }),
    }),
    routes: [RESTORE_ROUTE],
    async run({ api, output, flags, id }) {
      const revocationId = revocationKey({ claim: 'key', value: id, tenantId: flags.tenant })
      const request = { headers: { prefer: 'changes' } }
      const result = await api.call<Record<string, unknown>>(RESTORE_ROUTE, request, revocationId)
      output.written(`key ${JSON.stringify(id)} restored`, result)
    },
  }),
]
