import { missingNode, pageCursor, pageLimit } from '../../../admin/api/property-schemas.ts'
import { ApiError, operation } from '../../../admin/api/operation.ts'
import {
  flag,
  integer,
  list,
  mayBeEmpty,
  number,
  object,
  optional,
  dictionary,
  text,
  time,
  type InferValue,
  stringEnum,
} from '../../../admin/api/schema.ts'
import { WAITING_CAUSES } from '../agent-record.ts'
import { LISTED_STATES } from './agent-table.ts'
import { toListedId } from './last-seen.ts'

const enrollment = object(
  'Enrollment',
  "The agent's enrollment. Omitted for agents that use an ordinary token.",
  {
    enrolled_at: time('When the agent enrolled.'),
    join_key_id: text('The ID of the join key that the agent used.'),
    listen: list(
      'The endpoints that the agent may listen on. A trailing `*` matches any suffix.',
      text(''),
    ),
    shared: list(
      'The entries of `listen` that are shared with other agents enrolled with the same join key.',
      text(''),
    ),
    labels: dictionary('The labels assigned by the join key or by an operator.', text('')),
    key_fingerprint: text(
      "The fingerprint of the agent's public key. An agent also logs it while awaiting approval.",
    ),
    cause: optional(
      stringEnum(
        'Why the agent is awaiting approval. `reimaged`: it requests an already enrolled ' +
          'name with a new key pair. `forgotten`: it claims to have been enrolled before, but ' +
          'the cluster has no record of it (for example, after a restore).',
        WAITING_CAUSES,
      ),
    ),
    contested: optional(
      text(
        'For a pending agent: a requested endpoint pattern that another identity was already ' +
          'serving.',
      ),
    ),
  },
)

const agentProperties = {
  name: text(
    "The agent's name, from its enrollment or its handshake. An agent without a name is " +
      'listed by its IP address.',
  ),
  tenant_id: text("The agent's tenant; empty if it has none."),
  state: stringEnum(
    "The agent's state. `pending` means awaiting approval; `gone` means offline.",
    LISTED_STATES,
  ),
  enrollment: optional(enrollment),
  duplicated: flag("Whether the agent's key pair is connected from several machines at once."),
  last_seen: optional(time('When the agent last had a tunnel. Omitted if it has never connected.')),
  version: text("The agent's version. Empty if unknown, as are `platform` and `address`."),
  platform: text('The operating system and CPU architecture.'),
  address: text("The IP address of the agent's newest tunnel, as seen by the node."),
  labels: dictionary(
    'The labels set by the agent, merged with the labels from its join key, which take ' +
      'precedence.',
    text(''),
  ),
  rtt_ms: optional(number("The lowest round-trip time across the agent's tunnels.")),
  endpoints: list('The endpoints that the agent serves or last served (at most 100).', text('')),
  endpoint_tenant_id: text(
    "The tenant that the agent's endpoints belong to; empty if tenants share endpoints.",
  ),
  tunnels: integer('The number of tunnels that the agent has, across all nodes.'),
  nodes: list('The nodes that the agent is connected to.', text('')),
}

const missingNodes = list(
  'Nodes that did not respond. Their data is missing or stale.',
  missingNode,
)

const agent = object(
  'ListedAgent',
  'An agent or a program that uses the SDK, online or offline.',
  agentProperties,
)

const agents = object('Agents', "A page of the cluster's agents.", {
  agents: list('The agents.', agent),
  total: integer('The number of matching agents.'),
  counts: object(
    'AgentCounts',
    'The number of matching agents in each state, ignoring the `state` filter.',
    {
      online: integer(''),
      gone: integer(''),
      pending: integer(''),
      removed: integer(''),
    },
  ),
  next: optional(text('The `cursor` for the next page. Omitted on the last page.')),
  missing_nodes: missingNodes,
})

const agentDetail = object('AgentDetail', 'The details of one agent.', {
  ...agentProperties,
  missing_nodes: missingNodes,
})

export type ListedAgentDocument = InferValue<typeof agent>
export type AgentsDocument = InferValue<typeof agents>
export type AgentDetailDocument = InferValue<typeof agentDetail>

const STATES = [...LISTED_STATES, 'all'] as const
const SORT_ORDERS = ['name', 'recent', 'silent'] as const

/** The filters and paging options of an agent search. */
export interface AgentSearch {
  readonly q?: string | undefined
  readonly tenant?: string | undefined
  readonly state: (typeof STATES)[number]
  readonly sort: (typeof SORT_ORDERS)[number]
  readonly limit: number
  readonly cursor?: string | undefined
}

export interface AgentLookup {
  search(search: AgentSearch): Promise<AgentsDocument>
  /** Tries the given agent list IDs in order, and returns the first agent that exists. */
  get(ids: readonly string[]): Promise<AgentDetailDocument | undefined>
}

const listAgents = operation({
  id: 'listAgents',
  method: 'GET',
  path: '/agents',
  scope: 'read',
  summary:
    "Lists the cluster's agents, including those that are offline, awaiting approval or removed.",
  description:
    'An enrolled agent is listed until it is deleted. An agent that uses an ordinary token ' +
    'is listed under the name that it announces, and stays listed for `admin.remember_gone` ' +
    'after it disconnects.',
  query: {
    q: optional(
      mayBeEmpty(
        text(
          'Case-insensitive search terms. Each must occur in the name, tenant, state, ' +
            'version, platform, address, a label (`region=eu`) or an endpoint. `duplicated` ' +
            'finds cloned agents.',
          { maxLength: 256 },
        ),
      ),
    ),
    tenant: optional(mayBeEmpty(text('Only agents of this tenant.'))),
    state: stringEnum('Only agents in this state.', STATES, 'all'),
    sort: stringEnum(
      'The sort order. `recent`: most recently seen first; `silent`: least recently seen first.',
      SORT_ORDERS,
      'name',
    ),
    limit: pageLimit,
    cursor: pageCursor,
  },
  response: agents,
  respond: async (directory: AgentLookup, { query }) => directory.search(query),
})

const getAgent = operation({
  id: 'getAgent',
  method: 'GET',
  path: '/agents/{name}',
  scope: 'read',
  summary: 'Returns one agent.',
  params: { name: text('The name of the agent.', { maxLength: 255 }) },
  query: {
    tenant: mayBeEmpty(text("The agent's tenant.", { default: '' })),
    enrolled: optional(
      flag('If an enrolled and a non-enrolled agent share this name, selects which one to return.'),
    ),
  },
  response: agentDetail,
  respond: async (directory: AgentLookup, { params: { name }, query: { tenant, enrolled } }) => {
    const kinds = enrolled === undefined ? [true, false] : [enrolled]
    const ids = kinds.map((isEnrolled) => toListedId({ name, tenantId: tenant, isEnrolled }))
    const hint = 'GET /api/v1/agents lists all'
    const agentDocument = await directory.get(ids)
    return agentDocument ?? new ApiError(404, `no agent ${JSON.stringify(name)}; ${hint}`)
  },
})

export const AGENT_LIST_OPERATIONS = [listAgents, getAgent] as const
