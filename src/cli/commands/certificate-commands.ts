import { section } from '../../config/schema/section.ts'
import { choice } from '../../config/schema/text-fields.ts'
import { type Command, NO_FLAGS } from '../command.ts'
import type { ApiCall } from '../status/admin-client.ts'
import { UsageError } from '../usage.ts'
import { defineAdminCommand } from './admin-commands.ts'

const renewCommand = defineAdminCommand({
  word: 'certificate renew',
  arguments: '<name>',
  summary: 'Renew an automatic certificate now, with a new key',
  description:
    'Orders the certificate now, ignoring any retry backoff, and warns about CA rate limits ' +
    'that the order may hit. "piko status certificates" shows the names and the order\'s ' +
    'progress.',
  examples: [
    'piko admin certificate renew piko.example.com',
    "piko admin certificate renew '*.piko.example.com'",
  ],
  flags: NO_FLAGS,
  buildCall: ({ positionals: [name = ''] }) => buildCertificateCall('renew', name),
})

const revokeCommand = defineAdminCommand({
  word: 'certificate revoke',
  arguments: '<name>',
  summary: 'Revoke and replace an automatic certificate',
  description:
    'The CA revokes the certificate permanently. It stays in use until its replacement, ' +
    'which has a new key, is issued.',
  examples: ['piko admin certificate revoke piko.example.com --reason key_compromise'],
  flags: section({
    reason: choice(['unspecified', 'key_compromise', 'superseded', 'cessation_of_operation'], {
      help: 'Revocation reason, which the CA publishes.',
    }),
  }),
  buildCall: ({ positionals: [name = ''], flags: { reason } }) => ({
    ...buildCertificateCall('revoke', name),
    body: { reason },
  }),
})

const newAccountCommand = defineAdminCommand({
  word: 'certificate new-account',
  arguments: '',
  summary: 'Register a new account with the certificate authority',
  description:
    'Use this if the account key has leaked. Existing certificates stay in use, and failed ' +
    'orders are retried immediately. CAA records with accounturi must be updated to the new ' +
    'account URL.',
  examples: ['piko admin certificate new-account'],
  flags: NO_FLAGS,
  buildCall: () => ({ operation: 'register a new account', method: 'POST', path: 'acme/account' }),
})

function buildCertificateCall(verb: 'renew' | 'revoke', name: string): ApiCall {
  if (!/\w/.test(name)) throw new UsageError(`${JSON.stringify(name)} is not a valid host name`)
  const operation = `${verb} the certificate of ${JSON.stringify(name)}`
  return { operation, method: 'POST', path: `certificates/${encodeURIComponent(name)}/${verb}` }
}

export const COMMANDS: readonly Command[] = [renewCommand, revokeCommand, newAccountCommand]
