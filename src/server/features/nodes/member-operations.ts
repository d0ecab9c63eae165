import { join } from 'node:path'
import { toNodeId } from '#core/consensus/messages.ts'
import { findMemberId } from '#core/consensus/quorum.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { ApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import {
  flag,
  list,
  object,
  optional,
  text,
  type InferValue,
  stringEnum,
} from '../../admin/api/schema.ts'
import { createCallHandler, defineCall, parseNoBody } from '../../cluster/rpc/call.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import type { Consensus } from '../../state/records/consensus/consensus.ts'
import { hasWritableQuorum, listVoters } from '../../state/records/consensus/quorum-health.ts'
import { StateFile } from '../../state/records/disk/state-file.ts'
import { definePrimaryFeature, type NodeServices, type PrimaryServices } from '../feature.ts'
import { MemberWatch } from './member-watch.ts'

const CORRUPT_FILE_REMEDY =
  'first make sure that another node of the cluster is running, or this node would start a ' +
  'separate cluster; then move it aside to rejoin as a new voter'

const FORGET_CALL = defineCall<null, readonly string[]>({
  name: 'nodes.forget',
  parse: parseNoBody,
  needsSecret: true,
  merge: 'primary',
})

const memberSchema = object('Member', 'A voting member: a node that counts towards the quorum.', {
  id: text('The node ID.'),
  present: flag('Whether the member is currently reachable from the responding node.'),
  disk_error: optional(text('Why the member cannot write to its `state_dir`, and so cannot vote.')),
})

const membersSchema = object(
  'Members',
  "The cluster's voting members. They use consensus to ensure that operations such as agent " +
    'enrollment take effect only once.',
  {
    decided_by: stringEnum(
      'What ensures that operations such as agent enrollment take effect only once: ' +
        'consensus among the nodes, or the database. If `state_url` is set, the database is ' +
        'used and there are no voting members.',
      ['nodes', 'database'],
    ),
    has_majority: flag(
      'Whether the responding node can reach a quorum. A quorum is required to enroll, ' +
        'approve and delete agents, and to create TCP ports and network services.',
    ),
    members: list('The voting members. The first one breaks tied votes.', memberSchema),
  },
)

export type MembersDocument = InferValue<typeof membersSchema>

interface MemberServices {
  /** Undefined if the cluster uses a database. */
  readonly consensus: Consensus | undefined
  readonly hasJoined: () => boolean
  /** Makes all reachable nodes forget the lost ones, and returns the IDs of those. */
  readonly forgetLostNodes: () => Promise<readonly string[]>
}

const listMembers = operation({
  id: 'listMembers',
  method: 'GET',
  path: '/members',
  scope: 'read',
  resource: 'cluster',
  summary: 'Lists the voting members and reports whether the responding node has a quorum.',
  response: membersSchema,
  respond: async ({ consensus }: MemberServices): Promise<MembersDocument> => {
    if (consensus === undefined) return { decided_by: 'database', has_majority: true, members: [] }
    const poll = await consensus.poll()
    const members = listVoters(poll)
    return {
      decided_by: 'nodes',
      has_majority: hasWritableQuorum(poll),
      members: members.map((id) => {
        const vote = poll.votes.find((candidate) => findMemberId(candidate, members) === id)
        return { id: toNodeId(id), present: vote !== undefined, disk_error: vote?.diskError }
      }),
    }
  },
})

const forgetMembers = operation({
  id: 'forgetMembers',
  method: 'POST',
  path: '/members/forget',
  scope: 'write',
  resource: 'cluster',
  summary:
    'Removes unresponsive members from the voter set, and stops reporting them as lost. Use ' +
    'this only for nodes that are permanently gone.',
  description:
    'This works even without a quorum. If the removed nodes are still running behind a ' +
    'network partition, the result is a split brain: both sides can enroll agents and may ' +
    'assign the same name twice. A removed node becomes a member again when it reconnects.',
  response: object('ForgottenMembers', 'The new voter set, made up of the nodes that responded.', {
    forgotten: list('The nodes that were removed or forgotten.', text('A node ID.')),
    members: list('The current members.', text('A node ID.')),
  }),
  respond: async ({ consensus, hasJoined, forgetLostNodes }: MemberServices) => {
    if (!hasJoined())
      return new ApiError(
        'unavailable',
        'the node is starting or stopping; send the request to another node',
      )
    const voterIds = (await consensus?.removeAbsentMembers()) ?? []
    const forgotten = [...new Set([...voterIds, ...(await forgetLostNodes())])]
    if (consensus === undefined && forgotten.length === 0)
      return new ApiError(
        'conflict',
        'this cluster stores its state in PostgreSQL, so it has no quorum members to remove',
      )
    return { forgotten, members: consensus?.members ?? [] }
  },
})

function build(node: NodeServices, primary: PrimaryServices) {
  const { nodeId, calls, config, records, table } = node
  const { consensus } = records
  const forgetHandler = createCallHandler(FORGET_CALL, () => primary.forgetLostNodes())
  const forgetLostNodes = async (): Promise<readonly string[]> => {
    const nodeIds = reachableIds(table).filter((id) =>
      table.node(id)?.features.has('forgets-nodes'),
    )
    return (await gather(calls, nodeIds, FORGET_CALL, null)).results.flat()
  }
  if (consensus === undefined)
    return { consensus, hasJoined: () => true, forgetLostNodes, handlers: [forgetHandler] }
  const path = join(config.stateDir, 'members.json')
  const memberWatch = new MemberWatch({
    nodeId,
    consensus,
    calls,
    nodeOrder: primary.nodeOrder,
    file:
      config.stateDir === ''
        ? undefined
        : new StateFile(path, { hasChecksum: true, remedy: CORRUPT_FILE_REMEDY }),
    mayHaveUnknownNodes: primary.mayHaveUnknownNodes,
    timers: SYSTEM_TIMERS,
    logger: node.logger.child('records'),
  })
  primary.problems.watch(() => memberWatch.getProblems())
  return {
    consensus,
    hasJoined: () => memberWatch.isRunning,
    forgetLostNodes,
    handlers: [...memberWatch.handlers, forgetHandler],
    load: async () => memberWatch.load(),
    restore: async () => memberWatch.restore(),
    beginShutdown: async () => memberWatch.leave(),
    close: () => memberWatch.close(),
  }
}

export const members = definePrimaryFeature<MemberServices>({
  operations: [listMembers, forgetMembers],
  build,
})
