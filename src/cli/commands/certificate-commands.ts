import { section } from '../../config/schema/section.ts'
import { choice } from '../../config/schema/text-fields.ts'
import { type Command, NO_FLAGS } from '../command.ts'
import type { ApiCall } from '../status/admin-client.ts'
import { UsageError } from '../usage.ts'
import { adminCommand } from './admin-commands.ts'

const renew = adminCommand({
  word: 'certificate renew',
  arguments: '<name>',
  summary: 'Order an automatic certificate now, with a new key',
  description:
    'It ends any wait after a failure, and warns of limits of the authority that the order may ' +
    'hit. "piko status certificates" shows the names, and how the order goes.',
  examples: [
    'piko admin certificate renew piko.example.com',
    "piko admin certificate renew '*.piko.example.com'",
  ],
  own: NO_FLAGS,
  call: ({ positionals: [name = ''] }) => certificateCall('renew', name),
})

const revoke = adminCommand({
  word: 'certificate revoke',
  arguments: '<name>',
  summary: 'Revoke an automatic certificate, and replace it',
  description:
    'The authority revokes it for good. It stays in use until the next one has arrived, which ' +
    'has a new key.',
  examples: ['piko admin certificate revoke piko.example.com --reason key_compromise'],
  own: section({
    reason: choice(['unspecified', 'key_compromise', 'superseded', 'cessation_of_operation'], {
      help: 'Reason, which the authority publishes.',
    }),
  }),
  call: ({ positionals: [name = ''], own: { reason } }) => ({
    ...certificateCall('revoke', name),
    body: { reason },
  }),
})

const newAccount = adminCommand({
  word: 'certificate new-account',
  arguments: '',
  summary: 'Register a new account at the certificate authority',
  description:
    'Use it when the key of the account has leaked. The certificates stay in use, and names that ' +
    'fail are tried again at once. A CAA record with accounturi needs the new URL.',
  examples: ['piko admin certificate new-account'],
  own: NO_FLAGS,
  call: () => ({ what: 'register a new account', method: 'POST', path: 'acme/account' }),
})

function certificateCall(verb: 'renew' | 'revoke', name: string): ApiCall {
  if (!/\w/.test(name)) throw new UsageError(`${JSON.stringify(name)} is not a host name`)
  const what = `${verb} the certificate of ${JSON.stringify(name)}`
  return { what, method: 'POST', path: `certificates/${encodeURIComponent(name)}/${verb}` }
}

export const COMMANDS: readonly Command[] = [renew, revoke, newAccount]
