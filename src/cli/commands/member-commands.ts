import type { MembersDocument } from '../../server/features/nodes/member-operations.ts'
import { type Command, defineCommand, NO_FLAGS } from '../command.ts'
import { ExitCode } from '../exit-code.ts'
import { callApi } from '../status/admin-client.ts'
import { apiConfig } from '../status/settings.ts'
import { renderStatus } from '../status/status-output.ts'
import { adminCommand } from './admin-commands.ts'

const list = defineCommand({
  words: ['status', 'members'],
  arguments: '',
  summary: 'Show the nodes that count for a majority',
  description:
    'Without state_url, only a majority of these nodes enrolls, approves and clears agents. ' +
    'Half of them are enough if the first one is among them.',
  examples: ['piko status members --output table'],
  root: apiConfig,
  own: NO_FLAGS,
  async run({ config, context }) {
    const call = { what: 'read the members', method: 'GET', path: 'members' } as const
    const value = (await callApi(config, call)) as MembersDocument
    const rows = value.members.map(({ id, present }) => [id, present ? 'yes' : 'no'])
    context.print(renderStatus({ value, headings: ['NODE', 'PRESENT'], rows }, config.output))
    if (!value.has_majority) context.warn('piko: warning: the node reaches no majority\n')
    return ExitCode.ok
  },
})

const forget = adminCommand({
  word: 'forget-members',
  arguments: '',
  summary: 'Stop counting the nodes that are gone for good',
  description:
    'The nodes that answer become the only members, and enroll agents again. Make sure that the ' +
    'absent nodes of "piko status members" do not run: if they are only cut off, both sides ' +
    'enroll agents, and may give a name away twice.',
  examples: ['piko admin forget-members'],
  own: NO_FLAGS,
  call: () => ({ what: 'forget the absent members', method: 'POST', path: 'members/forget' }),
})

export const COMMANDS: readonly Command[] = [list, forget]
