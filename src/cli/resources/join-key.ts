import {
  ID_CHARACTERS,
  JOIN_KEY_DAYS_MAX,
  JOIN_KEY_PATTERN,
  joinKeyHash,
  joinKeyId,
} from '#io/auth/keys/join-key-format.ts'
import { flag, duration, integer } from '#io/config/schema/number-fields.ts'
import { section, list } from '#io/config/schema/section.ts'
import { text, choice } from '#io/config/schema/text-fields.ts'
import { labelList } from '#io/net/label-settings.ts'
import { getAllowEntryExpiry } from '#io/net/limits/allow-list.ts'
import { allowList } from '#io/net/limits/allow-settings.ts'
import { validateUpdateGroup } from '#core/protocol/updates.ts'
import type {
  JoinKeysDocument,
  CreatedJoinKeyDocument,
} from '#server/features/agents/enrollment/join-key-operations.ts'
import type { AddressesDocument } from '#server/features/nodes/addresses.ts'
import { formatDuration } from '#std/duration.ts'
import { AdminError } from '../api/admin-client.ts'
import { customCommand, listCommand, writeCommand } from '../api/api-command.ts'
import { type ApiSession, type Collection, omitEmpty } from '../api/api-session.ts'
import type { Command } from '#io/command/command.ts'
import { tenantFilter } from '../api/scope-flags.ts'
import { getWriteWarnings } from '../api/status-output.ts'
import { formatAge } from '../api/terminal-table.ts'
import { fetchClientCommands } from '../api/fetch-client-commands.ts'
import { validateImage } from '../init/image-reference.ts'
import { UsageError } from '#io/command/usage.ts'
import { DEVICES } from './device.ts'
import {
  formatKubernetesSteps,
  formatMachineSteps,
  FULLNAME_LENGTH_MAX,
  toReleaseName,
} from './join-instructions.ts'
import { buildUpdateFlags } from './join-update-flags.ts'

const JOIN_KEYS: Collection<JoinKeysDocument['join_keys'][number]> = {
  command: 'join-key list',
  route: 'GET /join-keys',
  key: 'join_keys',
  label: 'join keys',
  id: 'id',
  columns: {
    ID: 'id',
    NAMES: 'names',
    TENANT: 'tenant_id',
    USED: 'used',
    USES: 'uses',
    APPROVE: 'approve',
    EXPIRES: 'expires_at',
  },
  optional: ['USED', 'USES', 'APPROVE'],
}

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: 'join-key create',
    summary: 'Create a key with which devices enroll',
    description:
      'Prints the key, which cannot be retrieved later, to stdout, and the commands that ' +
      'install an agent with it to stderr. Nodes must have persistent storage ' +
      '(state_dir or state_url) and a JWT key in upstream.auth.',
    examples: [
      '--names pump-17',
      "--names 'pump-*' --uses 1000 --expires-in 7d --labels fleet=pumps",
      '--names pump-17 --update-key update.pub --update-group canary',
      "--names 'acme-*' --uses 2 --shared acme",
      "--names 'acme-*' --uses 2 --shared acme --allow db:5432 --for kubernetes",
    ],
    flags: section({
      names: text({
        required: true,
        help: 'Names that agents may use: an exact name, or a prefix ending in *.',
      }),
      listen: list({
        ifEmpty: 'refused',
        default: ['{name}', '{name}--*'],
        help:
          'Endpoints that each agent may listen on: ids, or prefixes ending in *. {name} is ' +
          "the agent's name.",
      }),
      shared: list({
        ifEmpty: 'harmless',
        help: 'Endpoints that all agents enrolled with the key may serve together, as replicas.',
      }),
      uses: integer({ default: 1, min: 1, help: 'How many agents may enroll with the key.' }),
      expiresInMs: duration({
        default: '24h',
        max: `${JOIN_KEY_DAYS_MAX}d`,
        required: true,
        help: 'Time until the key expires. Its expiry does not affect enrolled devices.',
      }),
      tenant: text({ ifEmpty: 'refused', help: 'Tenant of the agents.' }),
      labels: labelList({ help: 'Labels to attach to the agents in the agent list.' }),
      approve: flag({ help: 'Require "piko device approve" before an agent can connect.' }),
      reenroll: choice(['never', 'approve', 'allow'], {
        help: 'Whether a re-imaged device may reuse the name of an offline agent.',
      }),
      for: choice(['vm', 'kubernetes'], { help: 'Where the printed commands install the agent.' }),
      allow: allowList({
        ifEmpty: 'refused',
        help: 'Network allowlist in the printed commands. The key does not enforce it.',
      }),
      image: text({
        ifEmpty: 'refused',
        check: validateImage,
        help: 'Container image in the printed Helm values, as repository[:tag][@digest].',
      }),
      updateKey: text({
        ifEmpty: 'refused',
        help: 'File of public keys that the printed command pins, to enable automatic updates.',
      }),
      updateGroup: text({
        ifEmpty: 'refused',
        check: validateUpdateGroup,
        help: 'Update group in the printed command.',
      }),
    }),
    routes: ['POST /join-keys'],
    async run({ api, output, context, config, flags }) {
      const { expiresInMs, labels, shared, reenroll, for: target, allow, image, ...rest } = flags
      const { updateKey, updateGroup, ...options } = rest
      checkTarget(flags)
      const installFlags = await buildUpdateFlags({ for: target, updateKey, updateGroup })
      if (updateKey !== '' && !(await api.call<AddressesDocument>('GET /addresses')).downloads)
        throw new UsageError('--update-key needs downloads.enabled on the nodes')
      const body = {
        ...options,
        ...omitEmpty({ shared }),
        reenroll,
        expires_in: formatDuration(expiresInMs),
        labels: Object.fromEntries(labels),
      }
      const created = await api.call<CreatedJoinKeyDocument>('POST /join-keys', { body })
      if (output.isTable) context.print(`${created.key}\n`)
      else output.details(created)
      for (const warning of getWriteWarnings(created)) context.warn(warning)
      for (const entry of allow.filter((item) => getAllowEntryExpiry(item) <= Date.now()))
        context.warn(`warning: the allowlist entry ${entry} has already expired\n`)
      const [commands, takenNames] = await Promise.all([
        fetchClientCommands(api, config.server.url),
        fetchTakenNames(api, created),
      ])
      const formatSteps = target === 'vm' ? formatMachineSteps : formatKubernetesSteps
      context.warn(`# The key expires ${formatAge(created.expires_at)}. Its ID is ${created.id}.\n`)
      context.warn(formatSteps({ key: created, commands, allow, image, takenNames, installFlags }))
    },
  }),
  listCommand(JOIN_KEYS, {
    summary: 'List join keys and their usage',
    description: 'The newest keys come first. Their secrets are not shown.',
    examples: ['', '--tenant acme'],
    flags: section({ tenant: tenantFilter }),
    isListed: (key, { tenant }) => tenant === '' || key.tenant_id === tenant,
  }),
  writeCommand({
    name: 'join-key delete',
    arguments: '<id>',
    toJoinKeyId,
    summary: 'Delete a join key',
    description:
      'Takes the ID or the key itself, of which only the ID is sent. Devices that have already ' +
      'enrolled are unaffected.',
    examples: ['3f9a61c04be27d58', '"$(cat leaked-key)"'],
    of: JOIN_KEYS,
    route: 'DELETE /join-keys/{id}',
    done: 'join key deleted',
    async after({ id, context }) {
      const command = `piko device list --search ${id}`
      context.warn(`# Its devices keep their access. To list them:\n${command}\n`)
    },
  }),
]

/** Derives the ID from a key. Text that may be most of a key is neither sent nor repeated. */
function toJoinKeyId(argument: string): string {
  const key = JOIN_KEY_PATTERN.exec(argument)?.[0]
  if (key !== undefined) return joinKeyId(joinKeyHash(key))
  if (argument.length <= ID_CHARACTERS) return argument
  throw new AdminError('nothing was deleted: the argument is neither an ID nor a whole join key')
}

/** Throws a UsageError if the flags cannot result in working commands. */
function checkTarget(flags: Readonly<Record<'for' | 'image' | 'names', string>>): void {
  if (flags.for === 'vm' && flags.image !== '')
    throw new UsageError('--image needs --for kubernetes')
  if (flags.for === 'kubernetes' && toReleaseName(flags.names).length > FULLNAME_LENGTH_MAX) {
    throw new UsageError(
      `with --for kubernetes, the prefix in --names has at most ${FULLNAME_LENGTH_MAX} characters`,
    )
  }
}

/** Never rejects: the key has been printed, and the token may lack the scope `device:read`. */
async function fetchTakenNames(
  api: ApiSession,
  { names, tenant_id: tenant }: CreatedJoinKeyDocument,
): Promise<ReadonlySet<string>> {
  if (!names.endsWith('*')) return new Set()
  const prefix = names.slice(0, -1)
  const devices = await api.list(DEVICES, { q: prefix, tenant }).catch(() => [])
  const enrolled = devices.filter((device) => device.enrollment && device.tenant_id === tenant)
  return new Set(enrolled.map(({ name }) => name).filter((name) => name.startsWith(prefix)))
}
