import { flag, duration, integer } from '../../config/schema/number-fields.ts'
import { section, list } from '../../config/schema/section.ts'
import { text, choice } from '../../config/schema/text-fields.ts'
import { labelList } from '../../net/label-settings.ts'
import type {
  JoinKeysDocument,
  CreatedJoinKeyDocument,
} from '../../server/features/agents/enrollment/join-key-operations.ts'
import { shellQuote } from '../../std/shell-quote.ts'
import { formatDuration } from '../../std/duration.ts'
import { customCommand, listCommand, writeCommand } from '../api/api-command.ts'
import { type ApiSession, type Collection, omitEmpty } from '../api/api-session.ts'
import type { Command } from '../command.ts'
import { getWriteWarnings } from '../api/status-output.ts'
import { formatAge } from '../api/terminal-table.ts'
import type { AddressesDocument } from '../../server/features/nodes/addresses.ts'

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
    oldName: 'admin join-key create',
    summary: 'Create a key with which devices enroll',
    description:
      'Prints the key, which cannot be retrieved later. On the device, pass it once to "piko ' +
      'agent" or "piko enroll" as --connect.join-key. Nodes must have persistent storage ' +
      '(state_dir or state_url) and a JWT key in upstream.auth.',
    examples: [
      '--names pump-17',
      "--names 'pump-*' --uses 1000 --expires-in 7d --labels fleet=pumps",
      "--names 'acme-*' --uses 2 --shared acme",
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
        required: true,
        help: 'Time until the key expires. Its expiry does not affect enrolled devices.',
      }),
      tenant: text({ ifEmpty: 'refused', help: 'Tenant of the agents.' }),
      labels: labelList({ help: 'Labels to attach to the agents in the agent list.' }),
      approve: flag({ help: 'Require "piko device approve" before an agent can connect.' }),
      reenroll: choice(['never', 'approve', 'allow'], {
        help: 'Whether a re-imaged device may reuse the name of an offline agent.',
      }),
    }),
    routes: ['POST /join-keys'],
    async run({ api, output, context, config, isOldForm, flags }) {
      const { expiresInMs, labels, shared, reenroll, ...options } = flags
      const body = {
        ...options,
        ...omitEmpty({ shared, reenroll: reenroll !== 'never' && reenroll }),
        expires_in: formatDuration(expiresInMs),
        labels: Object.fromEntries(labels),
      }
      const created = await api.call<CreatedJoinKeyDocument>('POST /join-keys', { body })
      if (output.isTable || (isOldForm && config.output === 'yaml'))
        context.print(`${created.key}\n`)
      else output.details(created)
      if (!isOldForm) context.warn(await formatNextStep(api, config.server.url, created))
      for (const warning of getWriteWarnings(created)) context.warn(warning)
    },
  }),
  listCommand(JOIN_KEYS, {
    oldName: 'admin join-key list',
    summary: 'List join keys and their usage',
    description: 'The newest keys come first. Their secrets are not shown.',
  }),
  writeCommand({
    name: 'join-key delete',
    oldName: 'admin join-key delete',
    arguments: '<id>',
    action: 'delete the join key',
    summary: 'Delete a join key',
    description: 'Devices that have already enrolled are unaffected.',
    examples: ['3f9a61c04be27d58'],
    of: JOIN_KEYS,
    route: 'DELETE /join-keys/{id}',
    done: 'join key deleted',
  }),
].flat()

async function formatNextStep(
  api: ApiSession,
  adminUrl: string,
  key: CreatedJoinKeyDocument,
): Promise<string> {
  // The key exists and has been printed, so the command must not fail now.
  const url = await api.call<AddressesDocument>('GET /addresses').then(
    ({ upstream }) =>
      upstream.url ??
      `http${upstream.tls ? 's' : ''}://${new URL(adminUrl).hostname}:${upstream.port}`,
    () => '<url>',
  )
  const name = key.names.replace('*', '1')
  const [pattern = name] = [...(key.shared ?? []), ...key.listen]
  const endpoint = pattern.replaceAll('{name}', name).replace('*', '1')
  return `Join key ${key.id} expires ${formatAge(key.expires_at)}. Save it on the device, and run:
  piko agent http ${shellQuote(endpoint)} 3000 --url ${url} \\
    --connect.name ${name} --connect.join-key-file join.key --state-dir state\n`
}
