import { duration, flag, integer } from '../../config/schema/number-fields.ts'
import { list, section } from '../../config/schema/section.ts'
import { choice, text } from '../../config/schema/text-fields.ts'
import { labelList } from '../../net/label-settings.ts'
import type {
  CreatedJoinKeyDocument,
  JoinKeysDocument,
} from '../../server/features/agents/enrollment/join-key-operations.ts'
import { formatDuration } from '../../std/duration.ts'
import { type Command, defineCommand } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { callApi } from '../status/admin-client.ts'
import { adminConfig, apiConfig } from '../status/settings.ts'
import { renderStatus, getWriteWarnings } from '../status/status-output.ts'
import { defineAdminCommand } from './admin-commands.ts'

const createJoinKeyCommand = defineCommand({
  words: ['admin', 'join-key', 'create'],
  arguments: '',
  summary: 'Create a join key for enrolling agents',
  description:
    'Prints the join key, which cannot be retrieved later. An agent needs it once, as ' +
    '--connect.join-key. Nodes must have persistent storage (state_dir or state_url) and a ' +
    'JWT key configured in upstream.auth.',
  examples: [
    'piko admin join-key create --names pump-17',
    "piko admin join-key create --names 'pump-*' --uses 1000 --expires-in 7d --labels fleet=pumps",
    "piko admin join-key create --names 'acme-*' --uses 2 --shared acme",
  ],
  root: adminConfig,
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
      help: 'How long the key can be used to enroll. Enrolled agents are unaffected by its expiry.',
    }),
    tenant: text({ ifEmpty: 'refused', help: 'Tenant of the agents.' }),
    labels: labelList({ help: 'Labels to attach to the agents in the agent list.' }),
    approve: flag({ help: 'Require "piko admin agent approve" before an agent can connect.' }),
    reenroll: choice(['never', 'approve', 'allow'], {
      help: 'Whether a re-imaged device may reuse the name of an offline agent.',
    }),
  }),
  async run({
    config,
    flags: { expiresInMs, labels, shared: sharedEndpoints, reenroll, ...keyOptions },
    context,
  }) {
    const expiry = { expires_in: formatDuration(expiresInMs) }
    // Nodes running version 0.3.0 reject these properties, so only send them if they differ from
    // the defaults.
    const optionalProperties = {
      ...(sharedEndpoints.length > 0 && { shared: sharedEndpoints }),
      ...(reenroll !== 'never' && { reenroll }),
    }
    const body = {
      ...keyOptions,
      ...expiry,
      ...optionalProperties,
      labels: Object.fromEntries(labels),
    }
    const apiCall = {
      operation: 'create a join key',
      method: 'POST',
      path: 'join-keys',
      body,
    } as const
    const createdKey = (await callApi(config, apiCall)) as CreatedJoinKeyDocument
    context.print(`${createdKey.key}\n`)
    for (const warning of getWriteWarnings(createdKey)) context.warn(warning)
    return ExitCode.ok
  },
})

const listJoinKeysCommand = defineCommand({
  words: ['admin', 'join-key', 'list'],
  arguments: '',
  summary: 'List join keys and their usage',
  description: 'Lists the newest keys first, without their secrets.',
  examples: ['piko admin join-key list --output table'],
  root: apiConfig,
  async run({ config, context }) {
    const apiCall = { operation: 'get join keys', method: 'GET', path: 'join-keys' } as const
    const value = (await callApi(config, apiCall)) as JoinKeysDocument
    const headings = ['ID', 'NAMES', 'TENANT', 'USED', 'USES', 'APPROVE', 'EXPIRES']
    const rows = value.join_keys.map(({ id, names, used, uses, approve, ...key }) => {
      return [id, names, key.tenant_id, used, uses, approve, key.expires_at]
    })
    context.print(renderStatus({ value, headings, rows }, config.output))
    return ExitCode.ok
  },
})

const deleteJoinKeyCommand = defineAdminCommand({
  word: 'join-key delete',
  arguments: '<id>',
  summary: 'Delete a join key',
  description:
    'The key can no longer be used to enroll; agents already enrolled are unaffected. "piko ' +
    'admin join-key list" shows the ids.',
  examples: ['piko admin join-key delete 3f9a61c04be27d58'],
  flags: section({}),
  buildCall: ({ positionals: [id = ''] }) => ({
    operation: 'delete the join key',
    method: 'DELETE',
    path: `join-keys/${encodeURIComponent(id)}`,
  }),
})

const tenantFlag = text({ ifEmpty: 'refused', help: 'Tenant of the agent.' })

const approveAgentCommand = defineAdminCommand({
  word: 'agent approve',
  arguments: '<name>',
  summary: 'Approve a pending agent',
  description:
    'An agent can be pending approval because it is new, it was re-imaged, or the cluster ' +
    "lost its enrollment. Compare its key fingerprint with the one in the agent's log. If " +
    'the enrollment was lost, --key-fingerprint is required. The agent connects on its next ' +
    'retry.',
  examples: ['piko admin agent approve pump-17'],
  flags: section({
    tenant: tenantFlag,
    keyFingerprint: text({
      ifEmpty: 'refused',
      help: 'Only approve the key pair with this fingerprint.',
    }),
  }),
  buildCall: ({ positionals: [name = ''], flags: { tenant, keyFingerprint } }) => ({
    operation: `approve agent ${JSON.stringify(name)}`,
    method: 'POST',
    path: `agents/${encodeURIComponent(name)}/approve`,
    query: { tenant, ...(keyFingerprint !== '' && { key_fingerprint: keyFingerprint }) },
  }),
})

const updateAgentCommand = defineAdminCommand({
  word: 'agent change',
  arguments: '<name>',
  summary: 'Change the labels or endpoints of an enrolled agent',
  description:
    "Each flag replaces the existing list. Within 2 s, all nodes close the agent's tunnels " +
    'for endpoints that --listen no longer allows.',
  examples: [
    'piko admin agent change pump-17 --labels fleet=pumps --labels site=basel',
    "piko admin agent change pump-17 --listen '{name}'",
  ],
  flags: section({
    tenant: tenantFlag,
    listen: list({
      ifEmpty: 'refused',
      help:
        "The agent's endpoints, including shared ones: ids, or prefixes ending in *. {name} " +
        "is the agent's name.",
    }),
    labels: labelList({ ifEmpty: 'refused', help: "The agent's labels in the agent list." }),
    dropLabels: flag({ help: "Remove all of the agent's labels." }),
  }),
  buildCall: ({ positionals: [name = ''], flags: { tenant, listen, labels, dropLabels } }) => ({
    operation: `change agent ${JSON.stringify(name)}`,
    method: 'PATCH',
    path: `agents/${encodeURIComponent(name)}`,
    query: { tenant },
    body: {
      ...(listen.length > 0 && { listen }),
      ...((labels.length > 0 || dropLabels) && { labels: Object.fromEntries(labels) }),
    },
  }),
})

function defineAgentCommand(verb: 'remove' | 'clear', summary: string, description: string) {
  return defineAdminCommand({
    word: `agent ${verb}`,
    arguments: '<name>',
    summary,
    description,
    examples: [`piko admin agent ${verb} pump-17`],
    flags: section({ tenant: tenantFlag }),
    buildCall: ({ positionals: [name = ''], flags: { tenant } }) => ({
      operation: `${verb} agent ${JSON.stringify(name)}`,
      method: verb === 'clear' ? 'DELETE' : 'POST',
      path: `agents/${encodeURIComponent(name)}${verb === 'clear' ? '' : `/${verb}`}`,
      query: { tenant },
    }),
  })
}

export const COMMANDS: readonly Command[] = [
  createJoinKeyCommand,
  listJoinKeysCommand,
  deleteJoinKeyCommand,
  approveAgentCommand,
  updateAgentCommand,
  defineAgentCommand(
    'remove',
    'Remove an enrolled agent and deny it access',
    "Within 2 s, all nodes close the agent's tunnels. Its name and key pair are rejected " +
      'until you run "piko admin agent clear".',
  ),
  defineAgentCommand(
    'clear',
    "Delete an agent's enrollment and free its name",
    "The agent's name and key pair can then be enrolled again with a join key. If the device " +
      'was lost, delete its join key first, because the device may still hold a copy.',
  ),
]
