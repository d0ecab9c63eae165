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

interface ListCommandOptions<Item, Own extends Section> {
  /** The word after `piko status`. The path of the API and the name of the list are the same. */
  readonly word: string
  readonly path?: string | ((positionals: readonly string[]) => string)
  readonly list?: string
  readonly arguments?: string
  readonly summary: string
  readonly description: string
  readonly examples: readonly string[]
  readonly own: Own
  readonly query?: (
    own: Invocation<typeof apiConfig, Own>['own'],
  ) => Readonly<Record<string, string>>
  readonly headings: readonly string[]
  readonly row: (item: Item) => TableRow
}

/** Defines `piko status …` for a list that the API gives for the whole cluster. */
export function listCommand<Item, Own extends Section>(
  options: ListCommandOptions<Item, Own>,
): Command {
  const { word, path = word, list = word, query, headings, row, ...texts } = options
  return defineCommand({
    arguments: '',
    ...texts,
    words: ['status', word],
    root: apiConfig,
    async run({ config, own, positionals, context }) {
      const { items, missing } = await readList(config, {
        list,
        path: typeof path === 'string' ? path : path(positionals),
        query: query?.(own) ?? {},
      })
      for (const [id, error] of missing) context.warn(`node ${id} is missing: ${error}\n`)
      const document = { value: { [list]: items }, headings, rows: (items as Item[]).map(row) }
      context.print(renderStatus(document, config.output))
      return ExitCode.ok
    },
  })
}

interface ListQuestion {
  readonly list: string
  readonly path: string
  readonly query: Readonly<Record<string, string>>
}

/** All pages of a list, and the nodes whose part is missing. */
async function readList(config: ApiConfig, { list, path, query }: ListQuestion) {
  const items: unknown[] = []
  const missing = new Map<string, string>()
  let cursor: string | undefined
  do {
    const call = { what: `get ${list}`, method: 'GET', path, query: { ...query, cursor } } as const
    const page = (await callApi(config, call)) as Readonly<Record<string, unknown>>
    items.push(...(page[list] as unknown[]))
    const silent = (page['missing_nodes'] ?? []) as readonly MissingNode[]
    for (const { id, error } of silent) missing.set(id, error)
    cursor = page['next'] as string | undefined
  } while (cursor !== undefined)
  return { items, missing }
}

const PAGE = { limit: '1000' }

const search = {
  search: text({ ifEmpty: 'harmless', help: 'Show only those with this text, in any case.' }),
  tenant: text({ ifEmpty: 'harmless', help: 'Show only those of this tenant.' }),
  node: text({ ifEmpty: 'harmless', help: 'Show only those with a tunnel to this node.' }),
}

const problems = listCommand({
  word: 'problems',
  summary: 'Show what is wrong with the nodes now',
  description:
    'Shows the problems that the nodes report, such as a full disk, each with its remedy. ' +
    'Standard error names the nodes whose problems are not known. For an exit code that tells ' +
    'whether there is a problem, use "piko server doctor".',
  examples: ['piko status problems', 'piko status problems --output table'],
  own: section({}),
  headings: ['NODE', 'CODE', 'SINCE', 'PROBLEM', 'REMEDY'],
  row: (problem: ProblemDocument) => [
    problem.node_id,
    problem.code,
    problem.since,
    problem.text,
    problem.remedy,
  ],
})

const endpoints = listCommand({
  word: 'endpoints',
  summary: 'Show the endpoints of the cluster',
  description:
    'Shows the endpoints of all nodes, with the number of their tunnels and since when they are ' +
    'online. With --state gone it shows those that have no tunnel any more.',
  examples: [
    'piko status endpoints --output table',
    'piko status endpoints --state gone --search device-',
  ],
  own: section({
    ...search,
    state: choice(['online', 'gone', 'all'], { help: 'Show only endpoints in this state.' }),
  }),
  query: ({ search: q, tenant, node, state }) => ({
    ...PAGE,
    q,
    tenant,
    node,
    state,
  }),
  headings: ['ENDPOINT', 'TENANT', 'STATE', 'SINCE', 'TUNNELS', 'NODES'],
  row: (endpoint: EndpointDocument) => [
    endpoint.id,
    endpoint.tenant_id,
    endpoint.state,
    endpoint.gone_since ?? endpoint.online_since,
    endpoint.tunnels,
    endpoint.nodes.join(' '),
  ],
})

const tunnels = listCommand({
  word: 'tunnels',
  summary: 'Show the tunnels of the cluster, and their agents',
  description:
    'Shows the tunnels of all nodes, with the names, versions and addresses of their agents. ' +
    '--search finds names, addresses, endpoints and labels (region=eu).',
  examples: [
    'piko status tunnels --output table',
    'piko status tunnels --endpoint orders --search region=eu',
  ],
  own: section({
    endpoint: text({ ifEmpty: 'harmless', help: 'Show only tunnels of this endpoint.' }),
    ...search,
  }),
  query: ({ search: q, endpoint, tenant, node }) => ({
    ...PAGE,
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
  row: (tunnel: TunnelDocument) => [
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

const agents = listCommand({
  word: 'agents',
  summary: 'Show the agents of the cluster, also those that are gone',
  description:
    'Shows enrolled agents, and agents with ordinary tokens by the name that they announce. ' +
    '--search finds names, versions, platforms, addresses, labels (region=eu) and endpoints.',
  examples: [
    'piko status agents --output table',
    'piko status agents --state gone --search fleet=pumps',
  ],
  own: section({
    search: search.search,
    tenant: search.tenant,
    state: choice(['all', 'online', 'gone', 'pending', 'removed'], {
      help: 'Show only agents in this state.',
    }),
  }),
  query: ({ search: q, tenant, state }) => ({ ...PAGE, q, tenant, state }),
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
  row: (agent: ListedAgentDocument) => [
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

const blocks = listCommand({
  word: 'blocks',
  summary: 'Show the blocked endpoints',
  description: 'Shows the endpoints that "piko admin block" took out of service, and until when.',
  examples: ['piko status blocks --output table'],
  own: section({}),
  headings: ['ENDPOINT', 'TENANT', 'SINCE', 'UNTIL', 'REASON'],
  row: (block: BlockDocument) => [
    block.endpoint_id,
    block.tenant_id,
    block.since,
    block.until,
    block.reason ?? '',
  ],
})

const captures = listCommand({
  word: 'captures',
  summary: 'Show which endpoints are or were captured',
  description: 'Shows the captures that "piko admin capture" started within the last hour.',
  examples: ['piko status captures --output table'],
  own: section({}),
  headings: ['ENDPOINT', 'TENANT', 'RUNNING', 'SINCE', 'UNTIL'],
  row: (capture: CaptureDocument) => [
    capture.endpoint_id,
    capture.tenant_id,
    capture.running ? 'yes' : 'no',
    capture.since,
    capture.until,
  ],
})

const capture = listCommand({
  word: 'capture',
  arguments: '<endpoint>',
  path: ([id = '']) => `endpoints/${encodeURIComponent(id)}/capture`,
  list: 'requests',
  summary: 'Show the requests that a capture recorded',
  description:
    'Shows the requests of an endpoint that "piko admin capture" recorded. JSON and YAML also ' +
    'have the headers, and bodies where they were recorded.',
  examples: [
    'piko status capture orders --output table',
    'piko status capture orders --output json',
  ],
  own: section({ tenant: text({ ifEmpty: 'harmless', help: 'Tenant of the endpoint.' }) }),
  query: ({ tenant }) => ({ tenant }),
  headings: ['TIME', 'NODE', 'CLIENT', 'REQUEST', 'STATUS', 'MS', 'REASON'],
  row: (request: CapturedRequestDocument) => [
    request.time,
    request.node_id,
    request.client ?? '',
    `${request.method} ${request.path}`,
    request.status,
    request.duration_ms,
    request.reason ?? '',
  ],
})

const revocations = listCommand({
  word: 'revocations',
  path: 'tokens/revocations',
  summary: 'Show the revoked tokens',
  description: 'Shows the tokens that "piko admin revoke" revoked.',
  examples: ['piko status revocations --output table'],
  own: section({}),
  headings: ['ID', 'SINCE', 'EXPIRES'],
  row: ({ id, since, expires_at: expiresAt }: RevocationDocument) => [id, since, expiresAt ?? ''],
})

const certificates = listCommand({
  word: 'certificates',
  summary: 'Show the automatic certificates, and why an order fails',
  description: "Shows each name with its state, its next order, and the authority's last error.",
  examples: ['piko status certificates --output table'],
  own: section({}),
  headings: ['NAME', 'STATE', 'EXPIRES', 'NEXT ATTEMPT', 'LAST ERROR'],
  row: ({ name, state, expires, revoked, ...order }: CertificateDocument) => [
    name,
    state,
    revoked === undefined ? (expires ?? '') : 'revoked',
    order.next_attempt ?? '',
    order.last_error ?? '',
  ],
})

export const COMMANDS: readonly Command[] = [
  problems,
  endpoints,
  tunnels,
  agents,
  blocks,
  captures,
  capture,
  revocations,
  certificates,
]
