import { missingNode, pageCursor, pageLimit } from '../../../admin/api/members.ts'
import { ApiError, operation } from '../../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  number,
  object,
  optional,
  table,
  text,
  time,
  type ValueOf,
  word,
} from '../../../admin/api/schema.ts'
import { WAITING_CAUSES } from '../agent-record.ts'
import { LISTED_STATES } from './agent-table.ts'
import { listedId } from './last-seen.ts'

const enrollment = object('Enrollment', 'How an agent enrolled; missing with an ordinary token.', {
  enrolled_at: time('When it enrolled.'),
  join_key_id: text('The join key that it used.'),
  listen: list('The endpoints that it may listen on; `*` ends a beginning.', text('')),
  shared: list('Those of `listen` that it shares with the agents of its join key.', text('')),
  labels: table('The labels that its join key or an operator gave it.', text('')),
  key_fingerprint: text('Names its key pair. An agent that waits shows it too.'),
  cause: optional(
    word(
      'Why it waits. `reimaged`: a new key pair asks for an enrolled name. `forgotten`: it says ' +
        'that it was enrolled, as after a restore, and nothing proves that.',
      WAITING_CAUSES,
    ),
  ),
  contested: optional(text('While it waits: a pattern under which another identity listened.')),
})

const summary = {
  name: text('The name that it enrolled with or announced; without one, its address.'),
  tenant_id: text('Its tenant; empty outside of tenants.'),
  state: word('`pending` waits for approval; `gone` has no tunnel.', LISTED_STATES),
  enrollment: optional(enrollment),
  duplicated: flag('Whether its key pair has tunnels from several machines at once.'),
  last_seen: optional(time('When it had a tunnel last; missing if it never had one.')),
  version: text('Its version; empty while unknown, as are `platform` and `address`.'),
  platform: text('Operating system and processor.'),
  address: text('The IP address of its newest tunnel, as the node sees it.'),
  labels: table('Its own labels, and those of its join key, which override them.', text('')),
  rtt_ms: optional(number('The shortest round trip time of its tunnels.')),
  endpoints: list('The endpoints that it serves, or served last; at most 100.', text('')),
  endpoint_tenant_id: text('The tenant of these endpoints; empty where tenants share them.'),
  tunnels: integer('Its tunnels on all nodes.'),
  nodes: list('The nodes that they lead to.', text('')),
}

const missingNodes = list('Nodes that did not respond: their part is missing or old.', missingNode)

const agent = object('ListedAgent', 'An agent or SDK program, online or not.', summary)

const agents = object('Agents', 'Some of the agents of the cluster.', {
  agents: list('The agents.', agent),
  total: integer('How many agents match.'),
  counts: object('AgentCounts', 'How many agents of each state match, apart from `state`.', {
    online: integer(''),
    gone: integer(''),
    pending: integer(''),
    removed: integer(''),
  }),
  next: optional(text('The `cursor` of the following agents; missing at the end.')),
  missing_nodes: missingNodes,
})

const agentDetail = object('AgentDetail', 'One agent.', { ...summary, missing_nodes: missingNodes })

export type ListedAgentDocument = ValueOf<typeof agent>
export type AgentsDocument = ValueOf<typeof agents>
export type AgentDetailDocument = ValueOf<typeof agentDetail>

const STATES = [...LISTED_STATES, 'all'] as const
const ORDERS = ['name', 'recent', 'silent'] as const

/** Which agents are asked for. */
export interface AgentSearch {
  readonly q?: string | undefined
  readonly tenant?: string | undefined
  readonly state: (typeof STATES)[number]
  readonly sort: (typeof ORDERS)[number]
  readonly limit: number
  readonly cursor?: string | undefined
}

export interface AgentSource {
  search(search: AgentSearch): Promise<AgentsDocument>
  /** The first of these agents (`listedId`) that there is. */
  get(ids: readonly string[]): Promise<AgentDetailDocument | undefined>
}

const listAgents = operation({
  id: 'listAgents',
  method: 'GET',
  path: '/agents',
  scope: 'read',
  summary: 'The agents of the cluster, also those that are gone, wait for approval or are removed.',
  description:
    'An enrolled agent stays until it is cleared. Agents with ordinary tokens are listed by the ' +
    'name that they announce, and stay for `admin.remember_gone` after they went.',
  query: {
    q: optional(
      mayBeEmpty(
        text(
          'Words, in any case. Each is part of the name, tenant, state, version, platform or ' +
            'address, of a label (`region=eu`) or of an endpoint. `duplicated` finds copies.',
          { maxLength: 256 },
        ),
      ),
    ),
    tenant: optional(mayBeEmpty(text('Only agents of this tenant.'))),
    state: word('Only agents in this state.', STATES, 'all'),
    sort: word('`recent`: last seen first; `silent`: longest unseen first.', ORDERS, 'name'),
    limit: pageLimit,
    cursor: pageCursor,
  },
  response: agents,
  respond: async (source: AgentSource, { query }) => source.search(query),
})

const getAgent = operation({
  id: 'getAgent',
  method: 'GET',
  path: '/agents/{name}',
  scope: 'read',
  summary: 'One agent.',
  params: { name: text('The name of the agent.', { maxLength: 255 }) },
  query: {
    tenant: mayBeEmpty(text('Its tenant.', { default: '' })),
    enrolled: optional(
      flag('Which one, if an agent with an ordinary token has the name of an enrolled one.'),
    ),
  },
  response: agentDetail,
  respond: async (source: AgentSource, { params: { name }, query: { tenant, enrolled } }) => {
    const kinds = enrolled === undefined ? [true, false] : [enrolled]
    const ids = kinds.map((isEnrolled) => listedId({ name, tenantId: tenant, isEnrolled }))
    const advice = 'GET /api/v1/agents lists all'
    const found = await source.get(ids)
    return found ?? new ApiError(404, `no agent ${JSON.stringify(name)}; ${advice}`)
  },
})

export const AGENT_LIST_OPERATIONS = [listAgents, getAgent] as const
