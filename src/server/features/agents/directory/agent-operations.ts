import {
  missingNodeSchema,
  pageCursorSchema,
  pageLimitSchema,
} from '../../../admin/api/property-schemas.ts'
import { ApiError } from '../../../admin/api/api-error.ts'
import { operation } from '../../../admin/api/operation.ts'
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
import { COHORTS_MAX } from '../../update-reports.ts'
import { PENDING_CAUSES } from '../agent-record.ts'
import { LISTED_AGENT_STATES } from './agent-table.ts'
import { toAgentDirectoryId } from './last-seen.ts'

const enrollmentSchema = object(
  'Enrollment',
  "The agent's enrollment details. Omitted if the agent authenticates with a token instead " +
    'of enrolling.',
  {
    enrolled_at: time('When the agent first enrolled. Re-imaging does not change it.'),
    join_key_id: text(
      'The ID of the join key that the agent first enrolled with. If `cause` is `reimaged`, the ' +
        'join key of the pending request.',
    ),
    listen: list(
      'The endpoints that the agent may listen on. A trailing `*` matches any suffix.',
      text(''),
    ),
    shared: list('The endpoints in `listen` that this agent shares with its replicas.', text('')),
    labels: dictionary('The labels assigned by the join key or by an operator.', text('')),
    key_fingerprint: text(
      "The fingerprint of the agent's public key. The agent logs the same fingerprint while " +
        'it is awaiting approval.',
    ),
    cause: optional(
      stringEnum(
        'Why the agent is awaiting approval. `reimaged`: the name is already enrolled, but ' +
          'with a different key pair. `forgotten`: the agent claims to be enrolled, but the ' +
          'cluster has no record of it (for example, after a restore from backup).',
        PENDING_CAUSES,
      ),
    ),
    replaces: optional(
      object('ReplacedKey', 'The enrolled key pair. Only set if `cause` is `reimaged`.', {
        key_fingerprint: text('The fingerprint of its public key.'),
        join_key_id: text('The ID of the join key that the agent first enrolled with.'),
      }),
    ),
    contested: optional(
      text(
        'An endpoint pattern that this agent requested, but that someone else was already ' +
          'serving. Only set while the agent is awaiting approval.',
      ),
    ),
  },
)

const buildSchema = object('AgentBuild', 'One build of Piko.', {
  version: text('The version.'),
  sha256: text('The hash of the bundle or the executable.'),
})

const updateSchema = object(
  'AgentUpdate',
  'What the agent last reported about its automatic updates. Omitted if they are off. ' +
    '`build` is the installed program, and `previous` is the one that the agent can return to.',
  {
    group: text('The update group.'),
    bucket: integer('A rollout includes the agent if its percentage is above this number.'),
    keys: list('The fingerprints of the pinned keys.', text('')),
    failure: optional(
      object('AgentUpdateFailure', 'The latest update, if it failed.', {
        version: text('The version that was not installed.'),
        attempt: integer('The attempt of the rollout that failed.'),
        reason: text('A short code, such as `signature` or `not-connected`.'),
        message: text("The updater's error message."),
      }),
    ),
    build: optional(buildSchema),
    previous: optional(buildSchema),
    on_probation: optional(flag('True during the first hour after an update.')),
    check_error: optional(text('Why the last update check failed.')),
    failed_checks: optional(integer('How many update checks in a row have failed.')),
    rollback_error: optional(text('Why the agent could not carry out a rollback statement.')),
  },
)

const agentProperties = {
  name: text(
    'The name that the agent enrolled with or sent when it connected. An agent without a ' +
      'name is listed by its IP address.',
  ),
  tenant_id: text("The agent's tenant; empty if it has none."),
  state: stringEnum(
    "The agent's state. `pending` means awaiting approval; `gone` means offline.",
    LISTED_AGENT_STATES,
  ),
  enrollment: optional(enrollmentSchema),
  duplicated: flag(
    "Whether several machines are connected with this agent's key pair at the same time.",
  ),
  last_seen: optional(time('When the agent last had a tunnel. Omitted if it has never connected.')),
  version: text("The agent's version. `version`, `platform` and `address` are empty if unknown."),
  update: optional(updateSchema),
  platform: text('The operating system and CPU architecture.'),
  address: text(
    'The IP address from which the agent opened its newest tunnel, as seen by the node.',
  ),
  labels: dictionary(
    "The agent's own labels, merged with the labels from its join key. The join key's labels " +
      'take precedence.',
    text(''),
  ),
  rtt_ms: optional(number("The lowest round-trip time across the agent's tunnels.")),
  endpoints: list('The endpoints that the agent serves or last served (at most 100).', text('')),
  unreachable_endpoints: optional(
    list(
      'The endpoints whose service the agent could not connect to for its latest request. ' +
        'Omitted if there are none. Each node process reports at most 20.',
      text(''),
    ),
  ),
  endpoint_tenant_id: text(
    "The tenant that the agent's endpoints belong to; empty if tenants share endpoints.",
  ),
  tunnels: integer('The number of tunnels that the agent has, across all nodes.'),
  nodes: list('The nodes that the agent is connected to.', text('')),
}

const missingNodesSchema = list(
  'Nodes that did not respond. Their data is missing or stale.',
  missingNodeSchema,
)

const agentSchema = object(
  'ListedAgent',
  'An agent or a program that uses the SDK, online or offline.',
  agentProperties,
)

const agentPageSchema = object('Agents', "A page of the cluster's agents.", {
  agents: list('The agents.', agentSchema),
  total: integer('The number of matching agents.'),
  counts: object(
    'AgentCounts',
    'The number of agents in each state. All filters except `state` apply to these counts.',
    {
      online: integer(''),
      gone: integer(''),
      pending: integer(''),
      removed: integer(''),
    },
  ),
  next: optional(text('The `cursor` for the next page. Omitted on the last page.')),
  missing_nodes: missingNodesSchema,
})

const agentDetailSchema = object('AgentDetail', 'The details of one agent.', {
  ...agentProperties,
  missing_nodes: missingNodesSchema,
})

const agentVersionsSchema = object('AgentVersions', 'The number of agents on each version.', {
  versions: list(
    `One entry per version and update group. Only the ${COHORTS_MAX} largest are listed.`,
    object('AgentVersionCount', 'The agents that share a version and an update group.', {
      version: text('The version; empty if unknown.'),
      group: text('The update group; empty for agents without automatic updates.'),
      online: integer('The number of connected agents.'),
      offline: integer('The number of disconnected agents that last ran this version.'),
      failed: integer('The number of agents, online or offline, whose latest update failed.'),
    }),
  ),
  total: integer('The number of agents on all versions.'),
  missing_nodes: missingNodesSchema,
})

export type AgentVersionsDocument = InferValue<typeof agentVersionsSchema>
export type ListedAgentDocument = InferValue<typeof agentSchema>
export type AgentsDocument = InferValue<typeof agentPageSchema>
export type AgentDetailDocument = InferValue<typeof agentDetailSchema>

const STATES = [...LISTED_AGENT_STATES, 'all'] as const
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
  countVersions(tenant: string | undefined): Promise<AgentVersionsDocument>
  /** Tries the given agent list IDs in order, and returns the first agent that exists. */
  get(ids: readonly string[]): Promise<AgentDetailDocument | undefined>
}

const listAgents = operation({
  id: 'listAgents',
  method: 'GET',
  path: '/agents',
  scope: 'read',
  resource: 'device',
  confinedBy: 'query',
  summary:
    "Lists the cluster's agents, including those that are offline, awaiting approval or removed.",
  description:
    'An enrolled agent is listed until it is deleted. An agent that is not enrolled is ' +
    'listed under the name that it reports. After it disconnects, it stays listed for the ' +
    'duration set in `admin.remember_gone`.',
  query: {
    q: optional(
      mayBeEmpty(
        text(
          "Case-insensitive search terms. Each term must appear in the agent's name, tenant, " +
            'state, version, platform, address, labels or endpoints. A term such as ' +
            '`region=eu` or `update-group=canary` matches only that whole label or update ' +
            'group. Its value includes the following words if an agent has that label. Quotes ' +
            'fix where it ends, as in `site="Building A"`; double a quote inside them. Search ' +
            'for `duplicated` to find cloned agents, and `update-failed` for failed updates. ' +
            'A whole join key ID or key fingerprint matches the agents that enrolled with it.',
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
    limit: pageLimitSchema,
    cursor: pageCursorSchema,
  },
  response: agentPageSchema,
  respond: async (directory: AgentLookup, { query }) => directory.search(query),
})

const getAgent = operation({
  id: 'getAgent',
  method: 'GET',
  path: '/agents/{name}',
  scope: 'read',
  resource: 'device',
  confinedBy: 'query',
  summary: 'Returns one agent.',
  params: { name: text('The name of the agent.', { maxLength: 255 }) },
  query: {
    tenant: mayBeEmpty(text("The agent's tenant.", { default: '' })),
    enrolled: optional(
      flag(
        'Which agent to return if two have this name: the enrolled one (`true`) or the one ' +
          'that is not enrolled (`false`).',
      ),
    ),
  },
  response: agentDetailSchema,
  respond: async (directory: AgentLookup, { params: { name }, query: { tenant, enrolled } }) => {
    const enrolledFlags = enrolled === undefined ? [true, false] : [enrolled]
    const ids = enrolledFlags.map((isEnrolled) =>
      toAgentDirectoryId({ name, tenantId: tenant, isEnrolled }),
    )
    const agentDocument = await directory.get(ids)
    return agentDocument ?? new ApiError('not-found', `no device ${JSON.stringify(name)} exists`)
  },
})

const listAgentVersions = operation({
  id: 'listAgentVersions',
  method: 'GET',
  path: '/agent-versions',
  scope: 'read',
  resource: 'device',
  confinedBy: 'query',
  summary: 'Counts agents by version and update group.',
  description:
    'An offline agent counts for as long as it is listed. Agents that were removed, are ' +
    'awaiting approval or have never connected do not count.',
  query: { tenant: optional(mayBeEmpty(text('Only agents of this tenant.'))) },
  response: agentVersionsSchema,
  respond: async (directory: AgentLookup, { query }) => directory.countVersions(query.tenant),
})

export const AGENT_LIST_OPERATIONS = [listAgents, getAgent, listAgentVersions] as const
