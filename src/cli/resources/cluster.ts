import { section } from '#io/config/schema/section.ts'
import type { MembersDocument } from '#server/features/nodes/member-operations.ts'
import type {
  TrafficPointDocument,
  TrafficDocument,
} from '#server/features/traffic/traffic-operations.ts'
import { customCommand, getCommand, writeCommand } from '../api/api-command.ts'
import { endpointFilter, filter, nodeFilter } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'
import { escapeControls } from '#std/terminal-text.ts'

export const COMMANDS: readonly Command[] = [
  getCommand({ name: 'cluster get', summary: "Show the cluster's totals", route: 'GET /cluster' }),
  getCommand({
    name: 'cluster addresses',
    summary: 'Show the addresses for agents and clients',
    route: 'GET /addresses',
  }),
  customCommand({
    name: 'cluster traffic',
    summary: 'Show the requests and latency of the last 15 minutes',
    description: 'Each row covers 10 s. Tables omit intervals without requests.',
    examples: ['', '--endpoint orders'],
    flags: section({
      endpoint: endpointFilter,
      tenant: filter('Tenant of the endpoint.'),
      node: nodeFilter,
    }),
    routes: ['GET /traffic'],
    async run({ api, output, flags }) {
      const traffic = await api.call<TrafficDocument>('GET /traffic', { query: flags })
      const columns = {
        TIME: 'time',
        REQUESTS: 'requests',
        ERRORS: 'errors',
        'P50 MS': 'p50_ms',
        'P99 MS': 'p99_ms',
        STATUSES: 'statuses',
      } as const
      output.list<TrafficPointDocument>(
        { key: 'requests', columns },
        traffic.points.filter(({ requests }) => requests > 0),
        traffic,
      )
    },
  }),
  customCommand({
    name: 'cluster members',
    summary: 'List the nodes that count toward quorum',
    description:
      'If state_url is not set, the cluster needs a quorum to enroll, approve or clear agents, ' +
      'and to create TCP ports and network services. ' +
      'A quorum is a majority of the listed nodes. Exactly half is also enough if it includes ' +
      'the first node in the list.',
    routes: ['GET /members'],
    async run({ api, output, context }) {
      const result = await api.call<MembersDocument>('GET /members')
      output.list<MembersDocument['members'][number]>(
        {
          key: 'members',
          columns: { NODE: 'id', PRESENT: ({ present }) => (present ? 'yes' : 'no') },
        },
        result.members,
        result,
      )
      for (const { id, disk_error: reason } of result.members) {
        if (reason === undefined) continue
        context.warn(`piko: warning: ${escapeControls(`${id} cannot vote: ${reason}`)}\n`)
      }
      if (!result.has_majority) context.warn('piko: warning: the node cannot reach a quorum\n')
    },
  }),
  writeCommand({
    name: 'cluster forget-members',
    summary: 'Forget permanently lost nodes, and remove them from the quorum',
    description:
      'Makes the reachable nodes the only voting members, so they can enroll agents again, ' +
      'and ends the warnings about lost nodes. ' +
      'First make sure that the nodes shown as absent by "piko cluster members" are not ' +
      'running. If they are only cut off by a network partition, both sides will enroll agents ' +
      'and may assign the same name twice.',
    route: 'POST /members/forget',
    done: ({ forgotten }) =>
      Array.isArray(forgotten) && forgotten.length === 0
        ? 'nothing was forgotten: all voters respond'
        : 'absent nodes forgotten',
  }),
]
