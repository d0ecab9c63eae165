import { section } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import type {
  RolloutDetailDocument,
  RolloutDocument,
  WrittenRolloutDocument,
} from '#server/features/releases/rollouts/rollout-documents.ts'
import {
  type ApiCommand,
  type ApiInvocation,
  customCommand,
  listCommand,
  writeCommand,
} from '../api/api-command.ts'
import { type Collection, omitEmpty, type Route } from '../api/api-session.ts'
import { formatCell } from '../api/text-table.ts'
import type { Command } from '#io/command/command.ts'

const ROLLOUTS: Collection<RolloutDocument> = {
  command: 'rollout list',
  route: 'GET /rollouts',
  key: 'rollouts',
  id: 'group',
  columns: {
    GROUP: 'group',
    VERSION: 'version',
    PERCENT: 'percent',
    STATE: 'health',
    DEVICES: ({ devices }) => devices.total,
    SELECTED: ({ devices }) => devices.selected,
    UPDATED: ({ devices }) => devices.updated,
    FAILED: ({ devices }) => devices.failed,
    SUMMARY: 'summary',
  },
  optional: ['SELECTED'],
}

const GROUP_ARGUMENT = { arguments: '<group>', examples: ['canary'], of: ROLLOUTS } as const

export const COMMANDS: readonly Command[] = [
  customCommand({
    ...GROUP_ARGUMENT,
    name: 'rollout set',
    summary: 'Update a percentage of the devices in a group',
    description:
      'Selected devices update at their next check. Raising the percentage keeps them selected, ' +
      'and lowering it downgrades none. Publish a signature first, with "piko release publish". ' +
      'Devices without --update-group are in the group "default".',
    examples: ['canary --percent 100', 'default --percent 10 --version 1.2.3'],
    flags: section({
      percent: text({
        required: true,
        check: (value) =>
          /^(?:100|\d{1,2})%?$/.test(value)
            ? undefined
            : 'percent must be a whole number from 0 to 100',
        help: 'Percentage of the group to update, from 0 to 100.',
      }),
      version: text({
        ifEmpty: 'refused',
        help: 'Version to install, which all nodes must run. By default, their version.',
      }),
    }),
    routes: ['PUT /rollouts/{group}'],
    async run(invocation) {
      const { percent, version } = invocation.flags
      const body = omitEmpty({ percent: Number.parseInt(percent, 10), version })
      await writeRollout(invocation, { route: 'PUT /rollouts/{group}', body, done: 'set' })
    },
  }),
  listCommand(ROLLOUTS, { summary: 'List rollouts and their progress' }),
  customCommand({
    ...GROUP_ARGUMENT,
    name: 'rollout get',
    summary: "Show a rollout's devices by version and key, and those that need attention",
    routes: ['GET /rollouts/{group}'],
    run: printRollout,
  }),
  actionCommand('pause', 'paused', {
    summary: 'Stop offering the update to a group',
    description:
      'A device that is already testing the new version continues. Setting a rollout to another ' +
      'version ends its pause.',
  }),
  actionCommand('resume', 'resumed', { summary: 'Resume a paused rollout' }),
  actionCommand('retry', 'will be retried on the devices where it failed', {
    summary: 'Let devices retry an update that failed',
    description: 'They try again at their next check, if the rollout still selects them.',
  }),
  writeCommand({
    ...GROUP_ARGUMENT,
    name: 'rollout delete',
    summary: 'Delete a rollout',
    description: 'Devices keep the version that they run.',
    route: 'DELETE /rollouts/{group}',
    done: 'rollout %s deleted',
  }),
]

function actionCommand(
  verb: string,
  done: string,
  help: { readonly summary: string; readonly description?: string },
): ApiCommand {
  const route: Route = `POST /rollouts/{group}/${verb}`
  return customCommand({
    ...GROUP_ARGUMENT,
    ...help,
    name: `rollout ${verb}`,
    routes: [route],
    run: async (invocation) => writeRollout(invocation, { route, done }),
  })
}

async function writeRollout(
  { api, output }: Pick<ApiInvocation, 'api' | 'output'>,
  { route, body, done }: { route: Route; body?: Record<string, unknown>; done: string },
): Promise<void> {
  const result = await api.call<WrittenRolloutDocument>(route, {
    body,
    headers: { prefer: 'changes' },
  })
  const outcome = result.changed ? done : 'already has these settings; nothing changed'
  const view = { ...result, ...toView(result) }
  output.written(`rollout "${result.group}" ${outcome}`, output.isTable ? view : result)
}

async function printRollout({ api, output, context }: ApiInvocation): Promise<void> {
  const rollout = await api.call<RolloutDetailDocument>('GET /rollouts/{group}')
  const { failures, attention, warnings, devices, ...view } = rollout
  for (const warning of warnings) context.warn(`piko: warning: ${formatCell(warning)}\n`)
  output.details(rollout, { ...view, ...toView(rollout) })
  if (!output.isTable) return
  // A table would truncate the messages.
  const printDevices = (title: string, listed: typeof failures, total: number, hint = ''): void => {
    if (total === 0) return
    context.print(`\n${title}:\n`)
    for (const { name, tenant_id: tenantId, reason, message } of listed)
      output.line('  ', `${name}${tenantId && ` (tenant ${tenantId})`}: ${reason}: ${message}`)
    if (total > listed.length) output.line('  ', `${total - listed.length} more${hint}`)
  }
  const hint = '; see "piko device list --search update-failed"'
  printDevices('failures', failures, devices.failed, hint)
  const total = devices.cannot_return + devices.silent + devices.other_build + devices.check_failing
  printDevices('need attention', attention, total)
}

/** Returns the properties that people see in another form. Empty ones are not printed. */
function toView(rollout: RolloutDocument): object {
  const state = rollout.summary ? `${rollout.health} (${rollout.summary})` : rollout.health
  return { state, health: '', summary: '', attempt: '', devices: formatDevices(rollout) }
}

function formatDevices({ devices }: RolloutDocument): string {
  const { total, selected, updated, pending, failed } = devices
  const outcomes = `${updated} updated, ${pending} pending, ${failed} failed`
  return `${selected} of ${total} selected; ${outcomes}`
}
