import { choice, text } from '../../config/schema/text-fields.ts'
import { section, type Section } from '../../config/schema/section.ts'
import type { CertificateDocument } from '../../server/features/acme/certificate-documents.ts'
import type { ListedAgentDocument } from '../../server/features/agents/directory/agent-operations.ts'
import type { BlockDocument } from '../../server/features/blocks/blocks.ts'
import type {
  CaptureDocument,
  CapturedRequestDocument,
} from '../../server/features/inspector/capture-operations.ts'
import type { EndpointDocument } from '../../server/features/presence/endpoint-operations.ts'
import type { ProblemDocument } from '../../server/features/problems/problems.ts'
import type { RevocationDocument } from '../../server/features/revocations/revocations.ts'
import type { TunnelDocument } from '../../server/features/presence/tunnel-operations.ts'
import { type Command, defineCommand, type Invocation } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { callApi } from '../status/admin-client.ts'
import { type ApiConfig, apiConfig } from '../status/settings.ts'
import { renderStatus } from '../status/status-output.ts'
import type { TableRow } from '../status/text-table.ts'
import type { MissingNode } from '../../server/rpc/gather.ts'

interface ListCommandOptions<Item, Flags extends Section> {
  /**
   * The subcommand after `piko status`. It is also the default API path and the default name of the
   * response property that holds the list.
   */
  readonly word: string
  readonly path?: string | ((positionals: readonly string[]) => string)
  readonly list?: string
  readonly arguments?: string
  readonly summary: string
  readonly description: string
  readonly examples: readonly string[]
  readonly flags: Flags
  readonly query?: (
    flags: Invocation<typeof apiConfig, Flags>['flags'],
  ) => Readonly<Record<string, string>>
  readonly headings: readonly string[]
  readonly toRow: (item: Item) => TableRow
}

/** Defines a `piko status …` command that prints a cluster-wide list from the API. */
export function defineListCommand<Item, Flags extends Section>(
  options: ListCommandOptions<Item, Flags>,
): Command {
  const { word, path = word, list: listKey = word, query, headings, toRow, ...helpInfo } = options
  return defineCommand({
    arguments: '',
    ...helpInfo,
    words: ['status', word],
    root: apiConfig,
    async run({ config, flags, positionals, context }) {
      const { items, missing: missingNodes } = await fetchList(config, {
        listKey,
        path: typeof path === 'string' ? path : path(positionals),
        query: query?.(flags) ?? {},
      })
      for (const [id, error] of missingNodes)
        context.warn(`results from node ${id} are missing: ${error}\n`)
      const document = { value: { [listKey]: items }, headings, rows: (items as Item[]).map(toRow) }
      context.print(renderStatus(document, config.output))
      return ExitCode.ok
    },
  })
}

interface ListRequest {
  readonly listKey: string
  readonly path: string
  readonly query: Readonly<Record<string, string>>
}

/**
 * Fetches all pages of a list. Also returns the nodes whose results are missing, with their errors.
 */
async function fetchList(config: ApiConfig, { listKey, path, query }: ListRequest) {
  const items: unknown[] = []
  const missing = new Map<string, string>()
  let cursor: string | undefined
  do {
    const apiCall = {
      operation: `get ${listKey}`,
      method: 'GET',
      path,
      query: { ...query, cursor },
    } as const
    const page = (await callApi(config, apiCall)) as Readonly<Record<string, unknown>>
    items.push(...(page[listKey] as unknown[]))
    const missingNodes = (page['missing_nodes'] ?? []) as readonly MissingNode[]
    for (const { id, error } of missingNodes) missing.set(id, error)
    cursor = page['next'] as string | undefined
  } while (cursor !== undefined)
  return { items, missing }
}

const PAGE_QUERY = { limit: '1000' }

const searchFlags = {
  search: text({
    ifEmpty: 'harmless',
    help: 'Show only entries containing this text (case-insensitive).',
  }),
  tenant: text({ ifEmpty: 'harmless', help: 'Filter by tenant.' }),
  node: text({ ifEmpty: 'harmless', help: 'Show only entries with a tunnel to this node.' }),
}

const problemsCommand = defineListCommand({
  word: 'problems',
  summary: "Show the nodes' current problems",
  description:
    'Lists the problems that nodes report, such as a full disk, each with a suggested fix. ' +
    'Nodes that could not be queried are listed on standard error. To get a non-zero exit ' +
    'code on errors, use "piko server doctor" instead.',
  examples: ['piko status problems', 'piko status problems --output table'],
  flags: section({}),
  headings: ['NODE', 'CODE', 'SINCE', 'PROBLEM', 'REMEDY'],
  toRow: (problem: ProblemDocument) => [
    problem.node_id,
    problem.code,
    problem.since,
    problem.text,
    problem.remedy,
  ],
})

const endpointsCommand = defineListCommand({
  word: 'endpoints',
  summary: "List the cluster's endpoints",
  description:
    'Lists the endpoints of all nodes, with their tunnel count and when they came online. ' +
    'With --state gone, lists endpoints that no longer have a tunnel.',
  examples: [
    'piko status endpoints --output table',
    'piko status endpoints --state gone --search device-',
  ],
  flags: section({
    ...searchFlags,
    state: choice(['online', 'gone', 'all'], { help: 'Show only endpoints in this state.' }),
  }),
  query: ({ search: q, tenant, node, state }) => ({
    ...PAGE_QUERY,
    q,
    tenant,
    node,
    state,
  }),
  headings: ['ENDPOINT', 'TENANT', 'STATE', 'SINCE', 'TUNNELS', 'NODES'],
  toRow: (endpoint: EndpointDocument) => [
    endpoint.id,
    endpoint.tenant_id,
    endpoint.state,
    endpoint.gone_since ?? endpoint.online_since,
    endpoint.tunnels,
    endpoint.nodes.join(' '),
  ],
})

const tunnelsCommand = defineListCommand({
  word: 'tunnels',
  summary: "List the cluster's tunnels and their agents",
  description:
    "Lists the tunnels of all nodes, with each agent's name, version and address. --search " +
    'matches names, addresses, endpoints and labels (region=eu).',
  examples: [
    'piko status tunnels --output table',
    'piko status tunnels --endpoint orders --search region=eu',
  ],
  flags: section({
    endpoint: text({ ifEmpty: 'harmless', help: "Show only this endpoint's tunnels." }),
    ...searchFlags,
  }),
  query: ({ search: q, endpoint, tenant, node }) => ({
    ...PAGE_QUERY,
    q,
    endpoint,
    tenant,
    node,
  }),
  headings: [
    'ID',
    'ENDPOINT',
    'NODE',
    'AGENT',
    'VERSION',
    'ADDRESS',
    'SINCE',
    'IN FLIGHT',
    'STATE',
  ],
  toRow: (tunnel: TunnelDocument) => [
    tunnel.id,
    tunnel.endpoint_id,
    tunnel.node_id,
    tunnel.agent?.name ?? '',
    tunnel.agent?.version ?? '',
    tunnel.remote_addr,
    tunnel.connected_at,
    tunnel.in_flight,
    tunnel.silent === true ? 'silent' : tunnel.moving ? 'moving' : 'serving',
  ],
})

const agentsCommand = defineListCommand({
  word: 'agents',
  summary: "List the cluster's agents, including offline ones",
  description:
    'Lists all agents. An agent that uses a token instead of enrolling is listed under its ' +
    'self-reported name. --search matches names, versions, platforms, addresses, labels ' +
    '(region=eu) and endpoints.',
  examples: [
    'piko status agents --output table',
    'piko status agents --state gone --search fleet=pumps',
  ],
  flags: section({
    search: searchFlags.search,
    tenant: searchFlags.tenant,
    state: choice(['all', 'online', 'gone', 'pending', 'removed'], {
      help: 'Show only agents in this state.',
    }),
  }),
  query: ({ search: q, tenant, state }) => ({ ...PAGE_QUERY, q, tenant, state }),
  headings: [
    'NAME',
    'TENANT',
    'STATE',
    'ENROLLED',
    'LAST SEEN',
    'VERSION',
    'ADDRESS',
    'LABELS',
    'ENDPOINTS',
  ],
  toRow: (agent: ListedAgentDocument) => [
    agent.name,
    agent.tenant_id,
    agent.state,
    agent.enrollment === undefined ? 'no' : 'yes',
    agent.last_seen ?? '',
    agent.version,
    agent.address,
    Object.entries(agent.labels)
      .map((label) => label.join('='))
      .join(' '),
    agent.endpoints.join(' '),
  ],
})

const blocksCommand = defineListCommand({
  word: 'blocks',
  summary: 'List blocked endpoints',
  description: 'Lists the endpoints blocked by "piko admin block", and when each block expires.',
  examples: ['piko status blocks --output table'],
  flags: section({}),
  headings: ['ENDPOINT', 'TENANT', 'SINCE', 'UNTIL', 'REASON'],
  toRow: (block: BlockDocument) => [
    block.endpoint_id,
    block.tenant_id,
    block.since,
    block.until,
    block.reason ?? '',
  ],
})

const capturesCommand = defineListCommand({
  word: 'captures',
  summary: 'List running and recent captures',
  description: 'Lists the captures started by "piko admin capture" in the last hour.',
  examples: ['piko status captures --output table'],
  flags: section({}),
  headings: ['ENDPOINT', 'TENANT', 'RUNNING', 'SINCE', 'UNTIL'],
  toRow: (capture: CaptureDocument) => [
    capture.endpoint_id,
    capture.tenant_id,
    capture.running ? 'yes' : 'no',
    capture.since,
    capture.until,
  ],
})

const capture = defineListCommand({
  word: 'capture',
  arguments: '<endpoint>',
  path: ([id = '']) => `endpoints/${encodeURIComponent(id)}/capture`,
  list: 'requests',
  summary: 'Show the requests recorded by a capture',
  description:
    'Shows the requests that "piko admin capture" recorded for an endpoint. JSON and YAML ' +
    'output also include the headers, and any recorded bodies.',
  examples: [
    'piko status capture orders --output table',
    'piko status capture orders --output json',
  ],
  flags: section({ tenant: text({ ifEmpty: 'harmless', help: 'Tenant of the endpoint.' }) }),
  query: ({ tenant }) => ({ tenant }),
  headings: ['TIME', 'NODE', 'CLIENT', 'REQUEST', 'STATUS', 'MS', 'REASON'],
  toRow: (request: CapturedRequestDocument) => [
    request.time,
    request.node_id,
    request.client ?? '',
    `${request.method} ${request.path}`,
    request.status,
    request.duration_ms,
    request.reason ?? '',
  ],
})

const revocationsCommand = defineListCommand({
  word: 'revocations',
  path: 'tokens/revocations',
  summary: 'List token revocations',
  description: 'Lists the revocations created by "piko admin revoke".',
  examples: ['piko status revocations --output table'],
  flags: section({}),
  headings: ['ID', 'SINCE', 'EXPIRES'],
  toRow: ({ id, since, expires_at: expiresAt }: RevocationDocument) => [id, since, expiresAt ?? ''],
})

const certificatesCommand = defineListCommand({
  word: 'certificates',
  summary: 'List automatic certificates and their order status',
  description:
    'Lists each host name with its certificate state, the time of the next order attempt and ' +
    "the CA's last error.",
  examples: ['piko status certificates --output table'],
  flags: section({}),
  headings: ['NAME', 'STATE', 'EXPIRES', 'NEXT ATTEMPT', 'LAST ERROR'],
  toRow: ({ name, state, expires, revoked, ...order }: CertificateDocument) => [
    name,
    state,
    revoked === undefined ? (expires ?? '') : 'revoked',
    order.next_attempt ?? '',
    order.last_error ?? '',
  ],
})

export const COMMANDS: readonly Command[] = [
  problemsCommand,
  endpointsCommand,
  tunnelsCommand,
  agentsCommand,
  blocksCommand,
  capturesCommand,
  capture,
  revocationsCommand,
  certificatesCommand,
]
