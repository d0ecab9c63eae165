import { section } from '#io/config/schema/section.ts'
import { choice } from '#io/config/schema/text-fields.ts'
import type { CertificateDocument } from '#server/features/acme/certificate-documents.ts'
import { listCommand, writeCommand } from '../api/api-command.ts'
import type { Collection } from '../api/api-session.ts'
import type { Command } from '#io/command/command.ts'
import { UsageError } from '#io/command/usage.ts'

export const CERTIFICATES: Collection<CertificateDocument> = {
  command: 'certificate list',
  route: 'GET /certificates',
  key: 'certificates',
  label: 'automatic certificates',
  id: 'name',
  columns: {
    NAME: 'name',
    STATE: 'state',
    EXPIRES: ({ expires, revoked }) => (revoked === undefined ? expires : 'revoked'),
    'NEXT ATTEMPT': 'next_attempt',
    'LAST ERROR': 'last_error',
  },
  optional: ['NEXT ATTEMPT'],
}

const ONE_CERTIFICATE = {
  arguments: '<name>',
  of: CERTIFICATES,
  body(flags: object, name: string): Record<string, unknown> {
    if (!/\w/.test(name)) throw new UsageError(`${JSON.stringify(name)} is not a valid host name`)
    return { ...flags }
  },
}

export const COMMANDS: readonly Command[] = [
  listCommand(CERTIFICATES, {
    summary: 'List automatic certificates and their order status',
  }),
  writeCommand({
    ...ONE_CERTIFICATE,
    name: 'certificate renew',
    summary: 'Renew an automatic certificate now, with a new key',
    description:
      'Ignores any retry backoff, and warns about CA rate limits that the order may hit. ' +
      '"piko certificate list" shows the progress.',
    examples: ['piko.example.com', "'*.piko.example.com'"],
    route: 'POST /certificates/{name}/renew',
    done: 'certificate %s ordered',
  }),
  writeCommand({
    ...ONE_CERTIFICATE,
    name: 'certificate revoke',
    summary: 'Revoke and replace an automatic certificate',
    description:
      'The CA revokes the certificate permanently. It stays in use until its replacement, ' +
      'which has a new key, is issued.',
    examples: ['piko.example.com --reason key_compromise'],
    flags: section({
      reason: choice(['unspecified', 'key_compromise', 'superseded', 'cessation_of_operation'], {
        help: 'Revocation reason, which the CA publishes.',
      }),
    }),
    route: 'POST /certificates/{name}/revoke',
    done: 'certificate %s revoked',
  }),
  writeCommand({
    name: 'certificate rotate-account',
    summary: 'Register a new account with the CA',
    description:
      'Use this if the account key has leaked. Existing certificates stay in use, and failed ' +
      'orders are retried immediately. CAA records with accounturi must be updated to the new ' +
      'account URL.',
    route: 'POST /acme/account',
    done: 'account registered',
  }),
]
