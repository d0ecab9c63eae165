import { isHashedAccountName, parseAccountName, toAccountName } from '#io/auth/tokens/account.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import type { RevocationDocument } from '#server/features/revocations/revocations.ts'
import { listCommand, writeCommand } from '../api/api-command.ts'
import {
  type ApiSession,
  type Collection,
  omitEmpty,
  SCANNED_ITEMS_MAX,
} from '../api/api-session.ts'
import type { Command } from '#io/command/command.ts'
import { UsageError } from '#io/command/usage.ts'
import { TUNNELS } from './tunnel.ts'

/** The properties of a revocation's result that count what it closed. */
const CLOSED_COUNTS = ['tunnels', 'tcp_connections', 'websockets', 'streams']
const NAMED_SUBJECTS_MAX = 5

/** Nodes have no list of tokens, so they cannot tell an idle token from a mistyped name. */
const IDLE_TOKEN_HINT = 'that is expected for an admin token, or a token that is not in use'

/** Printed for an account name that differs from the user name, which other tokens carry. */
const ACCOUNT_NOTE =
  "piko: an account name does not cover the user's tokens without an account (such as an MCP " +
  "client's), or browser sessions if accounts come from a claim such as oid; revoke the email " +
  'address too. Disable an SSO user at the identity provider, or they can log in again.\n'

const REVOCATIONS: Collection<RevocationDocument> = {
  command: 'token list',
  route: 'GET /tokens/revocations',
  key: 'revocations',
  id: 'id',
  columns: { ID: 'id', SINCE: 'since', EXPIRES: 'expires_at' },
}

export const ISSUED_BEFORE_FLAG = text({
  ifEmpty: 'refused',
  help:
    'Also revoke the tokens whose iat claim is up to this future time (RFC 3339), including new ' +
    'ones. By default, the cutoff covers the future-dated tokens that nodes have seen.',
})

export const COMMANDS: readonly Command[] = [
  writeCommand({
    name: 'token revoke',
    summary: 'Revoke a token, or all tokens of a subject',
    description:
      'Within 2 s, all nodes reject the tokens on every port. They also close the tunnels, ' +
      'connections and streaming responses that use the tokens, and the command prints how ' +
      "many were closed. --sub also accepts a user's email address or name, and ends that " +
      "user's login sessions. Tokens issued to the subject later remain valid.",
    examples: ['--sub billing-service', '--jti 5f3a --expires-at 2027-01-31T00:00:00Z'],
    flags: section({
      jti: text({ ifEmpty: 'harmless', help: 'Token id (the jti claim).' }),
      sub: text({ ifEmpty: 'harmless', help: 'Token subject (the sub claim), or account name.' }),
      tenant: text({ ifEmpty: 'refused', help: "Only revoke this tenant's tokens." }),
      issuedBefore: ISSUED_BEFORE_FLAG,
      expiresAt: text({
        ifEmpty: 'refused',
        help:
          'When the last affected token expires (RFC 3339). The ' +
          'revocation is deleted at that time.',
      }),
    }),
    route: 'POST /tokens/revoke',
    body({ jti, sub, tenant, issuedBefore, expiresAt }) {
      if ((jti === '') === (sub === ''))
        throw new UsageError('specify exactly one of --jti and --sub')
      return omitEmpty({ jti, sub, tenant, issued_before: issuedBefore, expires_at: expiresAt })
    },
    done: ({ warnings }) =>
      warnings
        ? 'revocation stored, with warnings'
        : 'tokens revoked, and their connections closed',
    unmatched: {
      done: 'revocation stored; any matching tokens are rejected from now on',
      async check({ api, flags: { jti, sub, tenant } }, result) {
        const hasClosedTunnels = Boolean(result['tunnels'])
        const warning =
          sub && !tenant ? await findRemainingSharesWarning(api, sub, hasClosedTunnels) : undefined
        if (warning !== undefined || CLOSED_COUNTS.some((name) => result[name])) return warning
        if (result['warnings'] !== undefined) return undefined
        const account = parseAccountName(sub)
        const hint = account ? `did you mean --sub ${account}?` : IDLE_TOKEN_HINT
        return `no open tunnel or connection matches ${JSON.stringify(jti || sub)}; ${hint}`
      },
    },
    async after({ flags: { sub, tenant }, context }) {
      if (!tenant && isHashedAccountName(sub)) context.warn(ACCOUNT_NOTE)
    },
  }),
  writeCommand({
    name: 'token restore',
    arguments: '<revocation>',
    summary: 'Undo a revocation',
    description: 'The tokens become valid again until they expire.',
    examples: ['sub:billing-service'],
    of: REVOCATIONS,
    route: 'DELETE /tokens/revocations/{id}',
    done: 'revocation %s undone',
  }),
  listCommand(REVOCATIONS, {
    summary: 'List revoked tokens',
    description: 'Tokens are signed offline, so nodes have no list of the valid ones.',
    examples: ['--revoked'],
    flags: section({ revoked: flag({ help: 'List revocations, which is also the default.' }) }),
  }),
]

/** A revoked account's shares stay online if they use someone else's token. */
async function findRemainingSharesWarning(
  api: ApiSession,
  account: string,
  hasClosedTunnels: boolean,
): Promise<string | undefined> {
  // The revocation is already stored, and a scoped token may not be allowed to list tunnels.
  const tunnels = await api.list(TUNNELS, { q: `-${account}--` }, SCANNED_ITEMS_MAX).catch(() => [])
  const subjects = tunnels
    .filter(({ moving, tenant_id: tenantId }) => !moving && !tenantId)
    .filter((tunnel) => parseAccountName(tunnel.endpoint_id) === account)
    .map((tunnel) => tunnel.token_subject ?? '')
    // The owner's closed tunnels are listed until their connections have shut down.
    .filter((subject) => !hasClosedTunnels || toAccountName(subject) !== account)
    .map((subject) => JSON.stringify(subject))
  if (subjects.length === 0) return undefined
  const names = [...new Set(subjects)].slice(0, NAMED_SUBJECTS_MAX).join(', ')
  return `account "${account}" still has shares online; revoke these subjects: ${names}`
}
