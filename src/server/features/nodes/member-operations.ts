import { join } from 'node:path'
import { SYSTEM_TIMERS } from '../../../net/loop/timers.ts'
import { ApiError, operation } from '../../admin/api/operation.ts'
import { flag, list, object, text, type ValueOf, word } from '../../admin/api/schema.ts'
import type { Majority } from '../../records/majority.ts'
import { absentOf } from '../../records/members.ts'
import { StateFile } from '../../records/state-file.ts'
import { definePrimaryFeature, type NodeServices, type PrimaryServices } from '../feature.ts'
import { MemberWatch } from './member-watch.ts'

const member = object('Member', 'A node that counts for a majority.', {
  id: text('The id of the node.'),
  present: flag('Whether it has answered the responding node just now.'),
})

const membersDocument = object('Members', 'Who decides what must happen once.', {
  decided_by: word('With `state_url` the database decides, and there are no members.', [
    'nodes',
    'database',
  ]),
  has_majority: flag('Whether the responding node may enroll, approve and clear agents.'),
  members: list('The one that has counted the longest first. It breaks a tie.', member),
})

export type MembersDocument = ValueOf<typeof membersDocument>

interface Source {
  /** Undefined with a database. */
  readonly majority: Majority | undefined
  readonly hasJoined: () => boolean
}

const listMembers = operation({
  id: 'listMembers',
  method: 'GET',
  path: '/members',
  scope: 'read',
  summary: 'The nodes that count for a majority, and whether the responding node reaches one.',
  response: membersDocument,
  respond: async ({ majority }: Source): Promise<MembersDocument> => {
    if (majority === undefined) return { decided_by: 'database', has_majority: true, members: [] }
    const { members, votes, hasMajority } = await majority.poll()
    const absent = absentOf(members, votes)
    return {
      decided_by: 'nodes',
      has_majority: hasMajority,
      members: members.map((id) => ({ id, present: !absent.includes(id) })),
    }
  },
})

const forgetMembers = operation({
  id: 'forgetMembers',
  method: 'POST',
  path: '/members/forget',
  scope: 'write',
  summary: 'Stops counting the members that do not answer, because they are gone for good.',
  description:
    'It works in a minority too. If the others still run somewhere, both sides then enroll ' +
    'agents, and may give a name away twice. A forgotten node counts again when it returns.',
  response: object('ForgottenMembers', 'The nodes that answer decide from now on.', {
    forgotten: list('The nodes that no longer count.', text('The id of a node.')),
    members: list('The nodes that count now.', text('The id of a node.')),
  }),
  respond: async ({ majority, hasJoined }: Source) => {
    if (majority === undefined) return new ApiError(409, 'the database decides; no node counts')
    if (!hasJoined()) return new ApiError(503, 'the node is starting or stopping; ask another one')
    return { forgotten: await majority.forgetAbsent(), members: majority.members }
  },
})

function build(node: NodeServices, primary: PrimaryServices) {
  const { nodeId, calls, config, records } = node
  const { majority } = records
  if (majority === undefined) return { majority, hasJoined: () => true }
  const path = join(config.stateDir, 'members.json')
  const watch = new MemberWatch({
    nodeId,
    majority,
    calls,
    order: primary.order,
    file: config.stateDir === '' ? undefined : new StateFile(path, { hasChecksum: true }),
    isInDoubt: primary.mayMissNodes,
    timers: SYSTEM_TIMERS,
    logger: node.logger.child('records'),
  })
  primary.problems.watch(() => watch.faults())
  return {
    majority,
    hasJoined: () => watch.isRunning,
    handlers: watch.handlers,
    load: async () => watch.load(),
    restore: async () => watch.restore(),
    leave: async () => watch.leave(),
    close: () => watch.close(),
  }
}

export const members = definePrimaryFeature<Source>({
  operations: [listMembers, forgetMembers],
  build,
})
