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
import { renderStatus, writeWarnings } from '../status/status-output.ts'
import { adminCommand } from './admin-commands.ts'

const createJoinKey = defineCommand({
  words: ['admin', 'join-key', 'create'],
  arguments: '',
  summary: 'Make a key with which agents enroll',
  description:
    'Prints the key, which nobody can read again. An agent needs it once, as ' +
    '--connect.join-key. The nodes need state_dir or state_url, and keys in upstream.auth.',
  examples: [
    'piko admin join-key create --names pump-17',
    "piko admin join-key create --names 'pump-*' --uses 1000 --expires-in 7d --labels fleet=pumps",
    "piko admin join-key create --names 'acme-*' --uses 2 --shared acme",
  ],
  root: adminConfig,
  own: section({
    names: text({
      required: true,
      help: 'Names that agents may take: one name, or their beginning and *.',
    }),
    listen: list({
      ifEmpty: 'refused',
      default: ['{name}', '{name}--*'],
      help: 'Endpoints of each agent: ids, or beginnings and *. {name} is the name of the agent.',
    }),
    shared: list({
      ifEmpty: 'harmless',
      help: 'Endpoints that all agents of the key may serve together, as replicas.',
    }),
    uses: integer({ default: 1, min: 1, help: 'How many agents may enroll with the key.' }),
    expiresInMs: duration({
      default: '24h',
      required: true,
      help: 'For how long agents may enroll. Enrolled agents stay.',
    }),
    tenant: text({ ifEmpty: 'refused', help: 'Tenant of the agents.' }),
    labels: labelList({ help: 'Labels of the agents in the list of agents.' }),
    approve: flag({ help: 'Whether agents wait for "piko admin agent approve".' }),
    reenroll: choice(['never', 'approve', 'allow'], {
      help: 'Whether a re-imaged device may take the name of an agent that is gone.',
    }),
  }),
  async run({ config, own: { expiresInMs, labels, shared, reenroll, ...terms }, context }) {
    const expiry = { expires_in: formatDuration(expiresInMs) }
    // A node of 0.3.0 refuses these members, so they are sent only if they say something.
    const later = {
      ...(shared.length > 0 && { shared }),
      ...(reenroll !== 'never' && { reenroll }),
    }
    const body = { ...terms, ...expiry, ...later, labels: Object.fromEntries(labels) }
    const call = { what: 'make a join key', method: 'POST', path: 'join-keys', body } as const
    const made = (await callApi(config, call)) as CreatedJoinKeyDocument
    context.print(`${made.key}\n`)
    for (const warning of writeWarnings(made)) context.warn(warning)
    return ExitCode.ok
  },
})

const listJoinKeys = defineCommand({
  words: ['admin', 'join-key', 'list'],
  arguments: '',
  summary: 'Show the join keys and their uses',
  description: 'Shows the newest first, without their secrets.',
  examples: ['piko admin join-key list --output table'],
  root: apiConfig,
  async run({ config, context }) {
    const call = { what: 'get join keys', method: 'GET', path: 'join-keys' } as const
    const value = (await callApi(config, call)) as JoinKeysDocument
    const headings = ['ID', 'NAMES', 'TENANT', 'USED', 'USES', 'APPROVE', 'EXPIRES']
    const rows = value.join_keys.map(({ id, names, used, uses, approve, ...key }) => {
      return [id, names, key.tenant_id, used, uses, approve, key.expires_at]
    })
    context.print(renderStatus({ value, headings, rows }, config.output))
    return ExitCode.ok
  },
})

const deleteJoinKey = adminCommand({
  word: 'join-key delete',
  arguments: '<id>',
  summary: 'Delete a join key',
  description:
    'No agent enrolls with it any more; those that have stay. "piko admin join-key list" shows ' +
    'the ids.',
  examples: ['piko admin join-key delete 3f9a61c04be27d58'],
  own: section({}),
  call: ({ positionals: [id = ''] }) => ({
    what: 'delete the join key',
    method: 'DELETE',
    path: `join-keys/${encodeURIComponent(id)}`,
  }),
})

const tenantFlag = text({ ifEmpty: 'refused', help: 'Tenant of the agent.' })

const approveAgent = adminCommand({
  word: 'agent approve',
  arguments: '<name>',
  summary: 'Let in an agent that waits for approval',
  description:
    'An agent waits if it is new, re-imaged or forgotten. Compare its key fingerprint with the ' +
    'one in its log; a forgotten one needs --key-fingerprint. It connects with its next attempt.',
  examples: ['piko admin agent approve pump-17'],
  own: section({
    tenant: tenantFlag,
    keyFingerprint: text({ ifEmpty: 'refused', help: 'Approve only the key pair with this one.' }),
  }),
  call: ({ positionals: [name = ''], own: { tenant, keyFingerprint } }) => ({
    what: `approve agent ${JSON.stringify(name)}`,
    method: 'POST',
    path: `agents/${encodeURIComponent(name)}/approve`,
    query: { tenant, ...(keyFingerprint !== '' && { key_fingerprint: keyFingerprint }) },
  }),
})

const changeAgent = adminCommand({
  word: 'agent change',
  arguments: '<name>',
  summary: 'Change the labels or endpoints of an enrolled agent',
  description:
    'Each flag replaces the whole list. Within 2 s all nodes end the tunnels that --listen no ' +
    'longer permits.',
  examples: [
    'piko admin agent change pump-17 --labels fleet=pumps --labels site=basel',
    "piko admin agent change pump-17 --listen '{name}'",
  ],
  own: section({
    tenant: tenantFlag,
    listen: list({
      ifEmpty: 'refused',
      help: 'Its endpoints, with the shared ones: ids, or beginnings and *. {name} is its name.',
    }),
    labels: labelList({ ifEmpty: 'refused', help: 'Its labels in the list of agents.' }),
    dropLabels: flag({ help: 'Whether to leave it without labels.' }),
  }),
  call: ({ positionals: [name = ''], own: { tenant, listen, labels, dropLabels } }) => ({
    what: `change agent ${JSON.stringify(name)}`,
    method: 'PATCH',
    path: `agents/${encodeURIComponent(name)}`,
    query: { tenant },
    body: {
      ...(listen.length > 0 && { listen }),
      ...((labels.length > 0 || dropLabels) && { labels: Object.fromEntries(labels) }),
    },
  }),
})

function agentCommand(verb: 'remove' | 'clear', summary: string, description: string) {
  return adminCommand({
    word: `agent ${verb}`,
    arguments: '<name>',
    summary,
    description,
    examples: [`piko admin agent ${verb} pump-17`],
    own: section({ tenant: tenantFlag }),
    call: ({ positionals: [name = ''], own: { tenant } }) => ({
      what: `${verb} agent ${JSON.stringify(name)}`,
      method: verb === 'clear' ? 'DELETE' : 'POST',
      path: `agents/${encodeURIComponent(name)}${verb === 'clear' ? '' : `/${verb}`}`,
      query: { tenant },
    }),
  })
}

export const COMMANDS: readonly Command[] = [
  createJoinKey,
  listJoinKeys,
  deleteJoinKey,
  approveAgent,
  changeAgent,
  agentCommand(
    'remove',
    'Shut out an enrolled agent',
    'Within 2 s all nodes end its tunnels. They refuse its name and its key pair until ' +
      '"piko admin agent clear".',
  ),
  agentCommand(
    'clear',
    'Forget an enrolled agent, and free its name',
    'Its name and its key pair can enroll again, with a join key. A lost device may still have ' +
      'its join key: delete that first.',
  ),
]
