import { section } from '#io/config/schema/section.ts'
import type { UsageDocument, UsageCountsDocument } from '#server/features/usage/usage-operations.ts'
import { formatBytes } from '#std/format-bytes.ts'
import { customCommand } from '../api/api-command.ts'
import { omitEmpty } from '../api/api-session.ts'
import { endpointFilter, filter, tenantFilter } from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: 'usage get',
    summary: 'Show the requests and bytes of tenants and endpoints',
    description:
      'Usage is recorded per hour and kept for two weeks. JSON and YAML have exact counts.',
    examples: ['', '--tenant acme --from 2027-01-01T00:00:00Z'],
    flags: section({
      from: filter('Start of the period (RFC 3339). By default, two weeks ago.'),
      to: filter('End of the period. By default, now.'),
      tenant: tenantFilter,
      endpoint: endpointFilter,
      limit: filter('Maximum number of endpoints.'),
    }),
    routes: ['GET /usage'],
    async run({ api, output, flags }) {
      const usage = await api.call<UsageDocument>('GET /usage', { query: flags })
      output.details(usage, {
        ...usage,
        total: summarize(usage.total),
        tenants: usage.tenants.filter((row) => row.tenant_id !== '').map((row) => summarize(row)),
        endpoints: usage.endpoints.map((row) => summarize(row)),
      })
    },
  }),
]

function summarize(
  counts: UsageCountsDocument & { endpoint_id?: string; tenant_id?: string },
): object {
  return omitEmpty({
    endpoint: counts.endpoint_id,
    tenant: counts.tenant_id,
    requests: counts.requests,
    received: formatBytes(counts.received_bytes),
    sent: formatBytes(counts.sent_bytes),
  })
}
