import { type AuthConfig, isAuthEnabled, tenantSection } from '#io/auth/settings.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { flag } from '#io/config/schema/number-fields.ts'
import { path } from '#io/config/schema/file-fields.ts'
import { list, section, type ConfigOf, type Diagnostic } from '#io/config/schema/section.ts'
import type { TenantDocument } from '#server/features/tenants/tenant-operations.ts'
import { getCommand, listCommand, writeCommand } from '../api/api-command.ts'
import { type Collection, omitEmpty } from '../api/api-session.ts'
import { toRequestBody } from '../api/request-body.ts'
import type { Command } from '#io/command/command.ts'
import { UsageError } from '#io/command/usage.ts'
import { confirmOnTerminal } from '../api/confirm.ts'
import { ISSUED_BEFORE_FLAG } from './token.ts'

const TENANTS: Collection<TenantDocument> = {
  command: 'tenant list',
  route: 'GET /tenants',
  key: 'tenants',
  id: 'id',
  columns: {
    TENANT: 'id',
    SOURCE: 'source',
    KEYS: 'keys',
    SINCE: 'since',
    DOMAINS: 'domains',
    HOSTS: 'hosts',
    LIMITS: ({ limits }) =>
      Object.fromEntries(Object.entries(limits).filter(([, max]) => max !== 0)),
  },
  optional: ['SINCE', 'DOMAINS', 'HOSTS', 'LIMITS'],
}

const { id: _, ...fields } = tenantSection.fields
const settings = section(fields, { check: rejectEmptyAuth })
const tenantFlags = section(
  {
    file: path({
      ifEmpty: 'refused',
      help: 'YAML file with the settings, as in upstream.tenants but without the id.',
    }),
    ...fields,
  },
  { check: rejectEmptyAuth },
)

const keyFields = Object.entries(fields.auth.fields).filter(([key]) => /Key(File)?$/.test(key))
const updateSettings = section({
  ...fields,
  auth: section(Object.fromEntries(keyFields)),
  // Limits have no default here, so that an explicit 0 is sent.
  limits: section(
    Object.fromEntries(
      Object.entries(fields.limits.fields).map(([key, field]) => [
        key,
        { ...field, initial: undefined, format: (value?: number) => value ?? 'unchanged' },
      ]),
    ),
  ),
})

const ONE_TENANT = { arguments: '<tenant>', examples: ['acme'], of: TENANTS }
const WITH_SETTINGS = {
  ...ONE_TENANT,
  description:
    'A tenant needs no key: enroll its agents with a join key, or sign its tokens with your own ' +
    'key and "piko token create --tenant". Give it a key only if it signs its own tokens.',
  examples: [
    'acme --limits.endpoints 20',
    'acme --auth.ecdsa-public-key-file acme-public.pem',
    'acme --file acme.yaml',
  ],
  flags: tenantFlags,
}

export const COMMANDS: readonly Command[] = [
  listCommand(TENANTS, { summary: 'List tenants' }),
  getCommand({
    ...ONE_TENANT,
    name: 'tenant get',
    summary: 'Show a tenant',
    route: 'GET /tenants/{id}',
  }),
  writeCommand({
    ...WITH_SETTINGS,
    name: 'tenant create',
    summary: 'Create a tenant',
    route: 'POST /tenants',
    body: (flags, id) => ({ id, ...toSettings(flags) }),
    done: 'tenant %s created',
  }),
  writeCommand({
    ...WITH_SETTINGS,
    name: 'tenant set',
    summary: 'Create a tenant, or replace all its settings',
    route: 'PUT /tenants/{id}',
    body: toSettings,
    done: 'tenant %s set',
  }),
  writeCommand({
    ...ONE_TENANT,
    name: 'tenant update',
    summary: 'Change some settings of a tenant, and keep the others',
    description:
      'A new key replaces only the key of its own kind. "--unset auth" removes all keys.',
    examples: ['acme --limits.endpoints 50', 'acme --unset domains'],
    flags: section({
      ...updateSettings.fields,
      unset: list({
        ifEmpty: 'refused',
        help: 'Settings to remove, such as auth.hmac_secret_key.',
      }),
    }),
    route: 'PATCH /tenants/{id}',
    body(flags) {
      const set = toRequestBody(updateSettings, flags)
      const unset = flags.unset.map((name) => name.replaceAll('-', '_'))
      if (Object.keys(set).length + unset.length > 0) return omitEmpty({ set, unset })
      throw new UsageError('name a setting to change; see piko tenant update --help')
    },
    done: 'tenant %s updated',
  }),
  writeCommand({
    ...ONE_TENANT,
    name: 'tenant delete',
    summary: 'Delete a tenant with its devices, join keys and services',
    description:
      'Its tunnels are closed. A later tenant with the same ID inherits no access, except ' +
      'through the issuer mappings that this command names.',
    flags: section({
      issuedBefore: ISSUED_BEFORE_FLAG,
      yes: flag({ help: 'Do not ask on a terminal.' }),
    }),
    query: ({ issuedBefore }) => ({ issued_before: issuedBefore || undefined }),
    async before({ flags, id }) {
      if (!flags.yes)
        await confirmOnTerminal(`Delete tenant ${JSON.stringify(id)} and its devices?`)
    },
    route: 'DELETE /tenants/{id}',
    done: 'tenant %s deleted',
  }),
]

function toSettings({ file, ...flags }: ConfigOf<typeof tenantFlags>): Record<string, unknown> {
  const fromFlags = toRequestBody(settings, flags)
  if (file !== '' && Object.keys(fromFlags).length > 0)
    throw new UsageError('give the settings either in --file or as flags')
  return file === '' ? fromFlags : toRequestBody(settings, loadConfig(settings, { file }))
}

/** The request omits empty settings, so the server would take an empty `auth` for none. */
function* rejectEmptyAuth(
  { auth }: { readonly auth: AuthConfig },
  isPresent: (name: string) => boolean,
): Generator<Diagnostic> {
  if (isPresent('auth') && !isAuthEnabled(auth))
    yield { at: 'auth', text: 'auth has no key; set one, or omit auth for a tenant without keys' }
}
