import type { MembersDocument } from '../../server/features/nodes/member-operations.ts'
import { type Command, defineCommand, NO_FLAGS } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { callApi } from '../status/admin-client.ts'
import { apiConfig } from '../status/settings.ts'
import { renderStatus } from '../status/status-output.ts'
import { defineAdminCommand } from './admin-commands.ts'

const listCommand = defineCommand({
  words: ['status', 'members'],
  arguments: '',
  summary: 'List the nodes that count toward quorum',
  description:
    'If state_url is not set, the cluster needs a quorum to enroll, approve or clear agents. ' +
    'A quorum is a majority of the listed nodes. Exactly half is also enough if it includes ' +
    'the first node in the list.',
  examples: ['piko status members --output table'],
  root: apiConfig,
  flags: NO_FLAGS,
  async run({ config, context }) {
    const apiCall = { operation: 'read the members', method: 'GET', path: 'members' } as const
    const value = (await callApi(config, apiCall)) as MembersDocument
    const rows = value.members.map(({ id, present }) => [id, present ? 'yes' : 'no'])
    context.print(renderStatus({ value, headings: ['NODE', 'PRESENT'], rows }, config.output))
    if (!value.has_majority) context.warn('piko: warning: the node cannot reach a quorum\n')
    return ExitCode.ok
  },
})

const forgetCommand = defineAdminCommand({
  word: 'forget-members',
  arguments: '',
  summary: 'Remove permanently lost nodes from the quorum',
  description:
    'Makes the reachable nodes the only voting members, so they can enroll agents again. ' +
    'First make sure that the nodes shown as absent by "piko status members" are not ' +
    'running. If they are only cut off by a network partition, both sides will enroll agents ' +
    'and may assign the same name twice.',
  examples: ['piko admin forget-members'],
  flags: NO_FLAGS,
  buildCall: () => ({
    operation: 'forget the absent members',
    method: 'POST',
    path: 'members/forget',
  }),
})

export const COMMANDS: readonly Command[] = [listCommand, forgetCommand]
