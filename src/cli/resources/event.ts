import { flag, integer } from '#io/config/schema/number-fields.ts'
import { section, list } from '#io/config/schema/section.ts'
import { text } from '#io/config/schema/text-fields.ts'
import { AdminClient } from '#sdk/admin/admin-port.ts'
import type { PikoEvent } from '#sdk/admin/documents.ts'
import { followEvents } from '#sdk/admin/events.ts'
import { formatAuditChanges } from '#server/base/events/admin-action.ts'
import { describeError } from '#std/errors.ts'
import { customCommand, type ApiInvocation } from '../api/api-command.ts'
import { formatClock } from '../api/api-output.ts'
import type { Collection, Query } from '../api/api-session.ts'
import type { Command } from '#io/command/command.ts'
import { toAdminTarget } from '../api/admin-client.ts'
import { formatCell } from '../api/text-table.ts'

export const EVENTS: Collection<PikoEvent> = {
  command: 'event list',
  route: 'GET /events/recent',
  key: 'events',
  id: 'id',
  columns: {
    TIME: 'timestamp',
    TYPE: 'type',
    SUBJECT: 'subject',
    TENANT: 'tenant_id',
    NODE: 'node_id',
    DATA: formatData,
  },
  optional: ['NODE'],
}

/** The column widths of a streamed table, which fit most values. */
const STREAM_WIDTHS = [24, 19, 20, 8, 8]

const eventFlags = section({
  watch: flag({ help: 'Keep streaming new events as they happen.' }),
  last: integer({
    default: 20,
    min: 0,
    max: 5_000,
    help: 'Number of past events to show. A node keeps the last 5,000.',
  }),
  types: list({
    ifEmpty: 'harmless',
    help: 'Show only events of these types, or of groups such as endpoint.*',
  }),
  tenant: text({ ifEmpty: 'harmless', help: 'Show only events of this tenant.' }),
  subject: text({
    ifEmpty: 'harmless',
    help: 'Show only events about this endpoint, node, port, limit, token or access rule.',
  }),
})

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: EVENTS.command,
    summary: 'List recent events, including who changed what',
    description:
      'With --watch, new events follow, one per line in JSON. If the node stops, the command ' +
      'reconnects without missing events.',
    examples: ['', '--types admin.action', "--watch --types 'endpoint.*,node.*'"],
    flags: eventFlags,
    routes: [EVENTS.route, 'GET /events'],
    async run(invocation) {
      const { types, tenant, subject, last, watch } = invocation.flags
      // Also with --watch, so that an unreachable node fails with a clear error.
      const events = await fetchEvents(invocation, {
        types: types.join(','),
        tenant,
        subject,
        limit: String(last || 1),
      })
      if (!watch && last > 0 && events.length === last)
        invocation.context.warn(`piko: showing the last ${last} events; raise --last for more\n`)
      if (watch) await watchEvents(invocation)
      else invocation.output.list(EVENTS, last === 0 ? [] : events)
    },
  }),
]

/** Fetches recent events, and prints where they start, since older ones may have been lost. */
export async function fetchEvents(
  { api, context }: Pick<ApiInvocation, 'api' | 'context'>,
  query: Query,
): Promise<readonly PikoEvent[]> {
  const { events, since } = await api.call<{ events: PikoEvent[]; since?: string }>(EVENTS.route, {
    query,
  })
  const start = since === undefined ? 'only recent events' : `the events since ${since}`
  context.warn(
    `piko: the node remembers ${start}\n` +
      `piko: earlier changes are in the nodes' logs, as "admin action"\n`,
  )
  return events
}

async function watchEvents({
  config,
  context,
  output,
  flags,
}: ApiInvocation<typeof eventFlags>): Promise<void> {
  const events = followEvents(new AdminClient(toAdminTarget(config)), {
    types: flags.types,
    tenantId: flags.tenant || undefined,
    subject: flags.subject || undefined,
    last: flags.last || undefined,
    onReconnecting: (reason) => context.warn(`piko: ${describeError(reason)}; reconnecting\n`),
  })
  const printCells = (values: readonly string[]): void => {
    const cells = values.map((value, i) => formatCell(value).padEnd(STREAM_WIDTHS[i] ?? 0))
    context.print(`${cells.join('   ').trimEnd()}\n`)
  }
  if (output.isTable && output.width === undefined) printCells(Object.keys(EVENTS.columns))
  await output.stream(events, (event) => {
    const cells = [event.type, event.subject, event.tenant_id, event.node_id, formatData(event)]
    if (output.width === undefined) printCells([event.timestamp, ...cells])
    else output.line(formatClock(event.timestamp), cells.filter(Boolean).join('  '))
  })
}

/** Formats data as key=value pairs, e.g. `reason=closed agent=vm1`. */
function formatPairs(data: PikoEvent['data']): string {
  return Object.entries(data)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`)
    .join(' ')
}

function formatData({ type, data }: PikoEvent): string {
  if (type !== 'admin.action') return formatPairs(data)
  const { caller, client_ip, operation, status } = data
  return [formatPairs({ caller, client_ip, operation, status }), ...formatAuditChanges(data)].join(
    '; ',
  )
}
