import { flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { AdminClient } from '#sdk/admin/admin-port.ts'
import { EventParser } from '#sdk/admin/event-parser.ts'
import type {
  RequestDocument,
  RequestsDocument,
} from '#server/features/inspector/request-operations.ts'
import { formatOutcome, REQUEST_OUTCOMES, formatStatus } from '#server/proxy/request-outcome.ts'
import { customCommand, type ApiInvocation } from '../api/api-command.ts'
import { formatClock } from '../api/api-output.ts'
import { ignoreUnavailable, omitEmpty } from '../api/api-session.ts'
import { endpointFilter, filter, tenantFilter } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'
import { AdminError, toAdminTarget } from '../api/admin-client.ts'

const requestFlags = section({
  endpoint: endpointFilter,
  tenant: tenantFilter,
  method: filter('Filter by HTTP method.'),
  status: filter('Filter by status or status class, such as 404 or 5xx.'),
  outcome: filter(`Filter by outcomes, separated by commas: ${REQUEST_OUTCOMES.join(', ')}.`),
  recent: flag({ help: 'First show a sample of the requests of the last 15 minutes.' }),
})

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: 'request watch',
    arguments: '[<endpoint>]',
    summary: 'Show requests as they complete',
    description: 'Shows up to 50 requests per second, one per line in JSON.',
    examples: ['', 'orders --status 5xx', 'orders --recent --outcome denied'],
    flags: requestFlags,
    routes: ['GET /requests'],
    async run(invocation) {
      const { api, output } = invocation
      // An ordinary call first, whose errors explain a wrong URL or token.
      await api.call('GET /cluster').catch(ignoreUnavailable)
      await output.stream(readRequests(invocation), (request) => {
        const { time, method, path, outcome, reason } = request
        const fields = [
          formatStatus(request),
          request.endpoint_id,
          request.tenant_id && `(tenant ${request.tenant_id})`,
          `${method} ${path}`,
          `${Math.round(request.duration_ms)}ms`,
          outcome && formatOutcome(outcome),
          reason,
        ]
        output.line(formatClock(time), fields.filter(Boolean).join('  '))
      })
    },
  }),
]

async function* readRequests({
  config,
  context,
  flags,
  id,
}: ApiInvocation<typeof requestFlags>): AsyncGenerator<RequestDocument> {
  const query = omitEmpty({ ...flags, endpoint: id || flags.endpoint }) as Record<string, string>
  const response = await new AdminClient(toAdminTarget(config)).open({
    path: 'api/v1/requests',
    query,
  })
  void context.outputClosed?.then(() => response.destroy())
  context.warn('Watching requests. Press Ctrl-C to stop.\n')
  const parser = new EventParser()
  let missingIds = ''
  for await (const chunk of response.setEncoding('utf8')) {
    for (const { type, data } of parser.read(chunk as string)) {
      if (type === 'slow' || !data) continue
      const {
        requests,
        skipped,
        missing_nodes: missingNodes,
      } = JSON.parse(data) as RequestsDocument
      yield* requests
      if (skipped > 0) context.warn(`piko: ${skipped} requests not shown\n`)
      const ids = missingNodes.map((node) => node.id).join(', ')
      if (ids !== '' && ids !== missingIds) context.warn(`piko: no requests from ${ids}\n`)
      missingIds = ids
    }
  }
  throw new AdminError('the node closed the stream of requests')
}
