import { duration } from '../../config/schema/number-fields.ts'
import { section, type Section } from '../../config/schema/section.ts'
import { text } from '../../config/schema/text-fields.ts'
import { formatDuration } from '../../std/duration.ts'
import { type Command, defineCommand, type Invocation, NO_FLAGS } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { type ApiCall, callApi } from '../status/admin-client.ts'
import { apiConfig } from '../status/settings.ts'
import { renderResult, getWriteWarnings } from '../status/status-output.ts'
import { UsageError } from '../usage.ts'

interface AdminCommandOptions<Flags extends Section> {
  /** The subcommand after `piko admin`: one word, or two separated by a space. */
  readonly word: string
  readonly arguments: string
  readonly summary: string
  readonly description: string
  readonly examples: readonly string[]
  readonly flags: Flags
  readonly buildCall: (invocation: Invocation<typeof apiConfig, Flags>) => ApiCall
}

/** Defines a command that makes one mutating admin API call and prints the response. */
export function defineAdminCommand<Flags extends Section>(
  options: AdminCommandOptions<Flags>,
): Command {
  const { word, buildCall, ...helpInfo } = options
  return defineCommand({
    ...helpInfo,
    words: ['admin', ...word.split(' ')],
    root: apiConfig,
    async run(invocation) {
      const { config, context } = invocation
      const result = (await callApi(config, buildCall(invocation))) as Readonly<
        Record<string, unknown>
      >
      context.print(renderResult(result, config.output))
      for (const warning of getWriteWarnings(result)) context.warn(warning)
      return ExitCode.ok
    },
  })
}

const tenantFlag = text({ ifEmpty: 'refused', help: 'Tenant of the endpoint.' })

const drainCommand = defineAdminCommand({
  word: 'drain',
  arguments: '<node|local>',
  summary: 'Drain a node before maintenance',
  description:
    'The node reports itself as not ready, so load balancers route around it, and its ' +
    'tunnels move to other nodes. It keeps serving clients, so no requests fail. "local" ' +
    'means the node that receives this command.',
  examples: ['piko admin drain n2'],
  flags: NO_FLAGS,
  buildCall: ({ positionals: [id] }) => buildNodeCall('POST', 'drain', id),
})

const undrainCommand = defineAdminCommand({
  word: 'undrain',
  arguments: '<node|local>',
  summary: 'Return a drained node to service',
  description: 'The node becomes ready again and accepts tunnels. A restart has the same effect.',
  examples: ['piko admin undrain n2'],
  flags: NO_FLAGS,
  buildCall: ({ positionals: [id] }) => buildNodeCall('DELETE', 'drain', id),
})

const rebalanceCommand = defineAdminCommand({
  word: 'rebalance',
  arguments: '<node|local>',
  summary: "Move a node's excess tunnels to other nodes",
  description:
    'If the node has more tunnels than the cluster average, asks agents to move the excess ' +
    'to nodes that have fewer. No requests fail. If upstream.rebalance is set, nodes do this ' +
    'automatically and gradually.',
  examples: ['piko admin rebalance n1'],
  flags: NO_FLAGS,
  buildCall: ({ positionals: [id] }) => buildNodeCall('POST', 'rebalance', id),
})

const disconnectCommand = defineAdminCommand({
  word: 'disconnect',
  arguments: '<tunnel>',
  summary: 'Ask an agent to close a tunnel',
  description:
    'The agent opens a replacement tunnel first, to another node if possible, so no requests ' +
    'fail. "piko status tunnels" lists the ids. To stop an agent from reconnecting, revoke ' +
    'its token or block its endpoint.',
  examples: ['piko admin disconnect n1.4fe2a0c1'],
  flags: NO_FLAGS,
  buildCall: ({ positionals: [id = ''] }) => ({
    operation: `disconnect tunnel ${JSON.stringify(id)}`,
    method: 'POST',
    path: `tunnels/${encodeURIComponent(id)}/disconnect`,
  }),
})

const blockCommand = defineAdminCommand({
  word: 'block',
  arguments: '<endpoint>',
  summary: 'Temporarily block an endpoint',
  description:
    "Within 2 s, all nodes close the endpoint's tunnels, reject its agents (which keep " +
    'retrying), and respond to its clients with 403.',
  examples: [
    'piko admin block orders --for 2h --reason abuse',
    'piko admin block orders --tenant acme',
  ],
  flags: section({
    forMs: duration({ default: '1h', max: '8784h', help: 'How long the block lasts.' }),
    reason: text({ ifEmpty: 'harmless', help: 'Reason for the block, shown to other operators.' }),
    tenant: tenantFlag,
  }),
  buildCall: ({ positionals: [id = ''], flags }) => ({
    ...buildEndpointCall(id, flags.tenant, 'block'),
    method: 'POST',
    operation: `block endpoint ${JSON.stringify(id)}`,
    body: {
      for: formatDuration(flags.forMs),
      ...(flags.reason !== '' && { reason: flags.reason }),
    },
  }),
})

const unblockCommand = defineAdminCommand({
  word: 'unblock',
  arguments: '<endpoint>',
  summary: 'Unblock an endpoint',
  description: "The endpoint's agents reconnect within 10 s.",
  examples: ['piko admin unblock orders'],
  flags: section({ tenant: tenantFlag }),
  buildCall: ({ positionals: [id = ''], flags }) => ({
    ...buildEndpointCall(id, flags.tenant, 'block'),
    method: 'DELETE',
    operation: `unblock endpoint ${JSON.stringify(id)}`,
  }),
})

const capture = defineAdminCommand({
  word: 'capture',
  arguments: '<endpoint>',
  summary: 'Temporarily record all requests to an endpoint',
  description:
    'All nodes record the requests and their headers, excluding credentials. If ' +
    'admin.inspector.bodies is set, they also record the start of each body. View the ' +
    'requests with "piko status capture". They are kept for an hour after the capture ends.',
  examples: ['piko admin capture orders --for 5m'],
  flags: section({
    forMs: duration({ default: '1m', max: '5m', help: 'How long to record.' }),
    tenant: tenantFlag,
  }),
  buildCall: ({ positionals: [id = ''], flags }) => ({
    ...buildEndpointCall(id, flags.tenant, 'capture'),
    method: 'POST',
    operation: `capture endpoint ${JSON.stringify(id)}`,
    body: { for: formatDuration(flags.forMs) },
  }),
})

const stopCaptureCommand = defineAdminCommand({
  word: 'stop-capture',
  arguments: '<endpoint>',
  summary: 'Stop a capture early',
  description: 'The recorded requests are kept for an hour.',
  examples: ['piko admin stop-capture orders'],
  flags: section({ tenant: tenantFlag }),
  buildCall: ({ positionals: [id = ''], flags }) => ({
    ...buildEndpointCall(id, flags.tenant, 'capture/stop'),
    method: 'POST',
    operation: `stop the capture of endpoint ${JSON.stringify(id)}`,
  }),
})

const deleteCaptureCommand = defineAdminCommand({
  word: 'delete-capture',
  arguments: '<endpoint>',
  summary: 'Delete a capture and its recorded requests',
  description: 'A running capture is stopped first.',
  examples: ['piko admin delete-capture orders'],
  flags: section({ tenant: tenantFlag }),
  buildCall: ({ positionals: [id = ''], flags }) => ({
    ...buildEndpointCall(id, flags.tenant, 'capture'),
    method: 'DELETE',
    operation: `delete the capture of endpoint ${JSON.stringify(id)}`,
  }),
})

const revokeCommand = defineAdminCommand({
  word: 'revoke',
  arguments: '',
  summary: 'Revoke a token, or all tokens of a subject',
  description:
    'Within 2 s, all nodes reject the tokens on every port. They also close the tunnels, ' +
    'connections and streaming responses that use the tokens, and the command prints how ' +
    "many were closed. --sub also accepts a user's email address or name, and ends that " +
    "user's login sessions. Tokens issued to the subject later remain valid.",
  examples: [
    'piko admin revoke --sub device-17',
    'piko admin revoke --jti 5f3a --expires-at 2027-01-31T00:00:00Z',
  ],
  flags: section({
    jti: text({ ifEmpty: 'harmless', help: 'Token id (the jti claim).' }),
    sub: text({ ifEmpty: 'harmless', help: 'Token subject (the sub claim).' }),
    tenant: text({ ifEmpty: 'refused', help: "Only revoke this tenant's tokens." }),
    expiresAt: text({
      ifEmpty: 'refused',
      help:
        'When the last affected token expires (RFC 3339). The ' +
        'revocation is deleted at that time.',
    }),
  }),
  buildCall({ flags: { jti, sub, tenant: tenantId, expiresAt } }) {
    if ((jti === '') === (sub === ''))
      throw new UsageError('specify exactly one of --jti and --sub')
    const body = { jti, sub, tenant: tenantId, expires_at: expiresAt }
    const nonEmptyEntries = Object.entries(body).filter(([, value]) => value !== '')
    return {
      operation: 'revoke tokens',
      method: 'POST',
      path: 'tokens/revoke',
      body: Object.fromEntries(nonEmptyEntries),
    }
  },
})

const unrevokeCommand = defineAdminCommand({
  word: 'unrevoke',
  arguments: '<revocation>',
  summary: 'Undo a revocation',
  description:
    'The tokens become valid again until they expire. "piko admin revoke" prints the ' +
    'revocation id.',
  examples: ['piko admin unrevoke sub:device-17'],
  flags: NO_FLAGS,
  buildCall: ({ positionals: [id = ''] }) => ({
    operation: `undo revocation ${JSON.stringify(id)}`,
    method: 'DELETE',
    path: `tokens/revocations/${encodeURIComponent(id)}`,
  }),
})

function buildNodeCall(method: 'POST' | 'DELETE', action: 'drain' | 'rebalance', id = ''): ApiCall {
  const verb = method === 'DELETE' ? 'undrain' : action
  const path = `nodes/${encodeURIComponent(id)}/${action}`
  return { operation: `${verb} node ${JSON.stringify(id)}`, method, path }
}

function buildEndpointCall(id: string, tenantId: string, action: string) {
  const path = `endpoints/${encodeURIComponent(id)}/${action}`
  return { path, query: { tenant: tenantId } }
}

export const COMMANDS: readonly Command[] = [
  drainCommand,
  undrainCommand,
  rebalanceCommand,
  disconnectCommand,
  blockCommand,
  unblockCommand,
  capture,
  stopCaptureCommand,
  deleteCaptureCommand,
  revokeCommand,
  unrevokeCommand,
]
