import { parseAccountName } from '#io/auth/tokens/account.ts'
import { flag, duration } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { text, choice } from '#io/config/schema/text-fields.ts'
import type {
  EndpointAccessDocument,
  PublicEntryDocument,
} from '#server/features/access/overview-documents.ts'
import type { ExplanationDocument } from '#server/features/access/rule-operations.ts'
import type { TrafficDocument } from '#server/features/traffic/traffic-operations.ts'
import type { BlockDocument } from '#server/features/blocks/blocks.ts'
import type { LimitsDocument } from '#server/features/limits/limit-documents.ts'
import type {
  EndpointDocument,
  EndpointDetailDocument,
} from '#server/features/presence/endpoint-operations.ts'
import type { EndpointTrafficDocument } from '#server/features/traffic/traffic-operations.ts'
import { formatOutcome } from '#server/proxy/request-outcome.ts'
import { formatDuration } from '#std/duration.ts'
import { customCommand, listCommand, writeCommand, type ApiInvocation } from '../api/api-command.ts'
import {
  type ApiSession,
  type Collection,
  FULL_PAGE,
  ignoreUnavailable,
  isNotFound,
  omitEmpty,
} from '../api/api-session.ts'
import {
  IN_TENANT,
  nodeFilter,
  searchFilter,
  tenantFilter,
  tenantFlag,
  tenantQuery,
} from '../api/scope-flags.ts'
import type { Command } from '#io/command/command.ts'
import { formatAge } from '../api/terminal-table.ts'
import { formatCell } from '../api/text-table.ts'
import { CERTIFICATES } from './certificate.ts'
import {
  formatOutcomes,
  formatHealth,
  formatLastError,
  type Health,
  withHealth,
} from './endpoint-health.ts'
import { describeRoute } from './endpoint-route.ts'

const ENDPOINTS: Collection<EndpointDocument & Health> = {
  command: 'endpoint list',
  route: 'GET /endpoints',
  key: 'endpoints',
  query: { ...FULL_PAGE, state: 'all' },
  id: 'id',
  columns: {
    ENDPOINT: 'id',
    TENANT: 'tenant_id',
    STATE: 'state',
    SINCE: (endpoint) => endpoint.gone_since ?? endpoint.online_since,
    TUNNELS: 'tunnels',
    NODES: 'nodes',
    HEALTH: formatHealth,
    REQUESTS: ({ health }) => health?.requests,
    FAILED: ({ health }) => health?.errors,
    DENIED: ({ health }) => health && (health.outcomes['denied'] ?? 0),
    'RATE LIMITED': ({ health }) => health && (health.outcomes['rate_limited'] ?? 0),
    'LAST ERROR': formatLastError,
  },
  optional: ['FAILED', 'DENIED', 'REQUESTS', 'RATE LIMITED', 'SINCE', 'TUNNELS', 'NODES'],
}

const BLOCKS: Collection<BlockDocument> = {
  command: 'endpoint list --blocked',
  route: 'GET /blocks',
  key: 'blocks',
  id: 'endpoint_id',
  columns: {
    ENDPOINT: 'endpoint_id',
    TENANT: 'tenant_id',
    SINCE: 'since',
    UNTIL: 'until',
    REASON: 'reason',
  },
}

const BUSIEST: Collection<EndpointTrafficDocument['endpoints'][number]> = {
  command: 'endpoint top',
  route: 'GET /traffic/endpoints',
  label: 'recent requests',
  key: 'endpoints',
  id: 'endpoint_id',
  columns: {
    ENDPOINT: 'endpoint_id',
    TENANT: 'tenant_id',
    REQUESTS: 'requests',
    STATUSES: 'statuses',
    ERRORS: 'errors',
  },
}

const PUBLIC_ENDPOINTS: Collection<PublicEntryDocument> = {
  command: 'endpoint public',
  route: 'GET /access/overview',
  label: 'public endpoints',
  key: 'public',
  query: FULL_PAGE,
  id: 'endpoint_id',
  columns: { ENDPOINT: 'endpoint_id', TENANT: 'tenant_id', 'OPEN TO': formatOpenings },
}

type EndpointInvocation = ApiInvocation<typeof IN_TENANT.flags>

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: ENDPOINTS.command,
    summary: 'List endpoints and their recent errors',
    description:
      'The counts cover the last 15 minutes. FAILED is the sum of the outcomes service error, ' +
      'service unreachable, no agent and overloaded.',
    examples: ['', '-o json', '--state gone --search device-'],
    flags: section({
      search: searchFilter,
      tenant: tenantFilter,
      node: nodeFilter,
      state: choice(['online', 'gone', 'all'], { help: 'Show only endpoints in this state.' }),
      blocked: flag({ help: 'List the blocked endpoints instead.' }),
    }),
    routes: [ENDPOINTS.route, BLOCKS.route],
    async run({ api, output, flags: { blocked, search: q, ...query } }) {
      if (!blocked)
        return output.list(
          ENDPOINTS,
          await withHealth(api, await api.list(ENDPOINTS, { q, ...query })),
        )
      const isMatch = (block: BlockDocument): boolean =>
        ['', block.tenant_id].includes(query.tenant) &&
        block.endpoint_id.toLowerCase().includes(q.toLowerCase())
      output.list(BLOCKS, (await api.list(BLOCKS)).filter(isMatch))
    },
  }),
  customCommand({
    name: 'endpoint get',
    arguments: '<endpoint>',
    summary: "Show an endpoint's URL, health, access rules and agents",
    examples: ['orders'],
    flags: IN_TENANT.flags,
    of: ENDPOINTS,
    routes: ['GET /endpoints/{id}', 'GET /endpoints/{id}/access'],
    run: showEndpoint,
  }),
  listCommand(PUBLIC_ENDPOINTS, { summary: 'List what is reachable without credentials' }),
  listCommand(BUSIEST, {
    summary: 'List the busiest endpoints of the last minute',
    description: 'The counts are up to 10 s old.',
  }),
  writeCommand({
    name: 'endpoint block',
    arguments: '<endpoint>',
    summary: 'Temporarily block an endpoint',
    description:
      "Within 2 s, all nodes close the endpoint's tunnels, reject its agents (which keep " +
      'retrying), and respond to its clients with 403.',
    examples: ['orders --for 2h --reason abuse'],
    flags: section({
      forMs: duration({ default: '1h', max: '8784h', help: 'How long the block lasts.' }),
      reason: text({
        ifEmpty: 'harmless',
        help: 'Reason for the block, shown to other operators.',
      }),
      tenant: tenantFlag,
    }),
    route: 'POST /endpoints/{id}/block',
    query: tenantQuery,
    body: ({ forMs, reason }) => omitEmpty({ for: formatDuration(forMs), reason }),
    done: 'endpoint %s blocked',
    unmatched: { check: findBlockWarning, done: 'block stored for %s' },
  }),
  writeCommand({
    name: 'endpoint unblock',
    arguments: '<endpoint>',
    summary: 'Unblock an endpoint',
    description: "The endpoint's agents reconnect within 10 s.",
    examples: ['orders'],
    ...IN_TENANT,
    of: BLOCKS,
    route: 'DELETE /endpoints/{id}/block',
    done: 'endpoint %s unblocked',
  }),
]

/** Warns of a likely typo. A write is still valid for an endpoint that has yet to connect. */
export async function warnIfUnknownEndpoint(invocation: EndpointInvocation): Promise<void> {
  const warning = await findUnknownEndpointWarning(invocation)
  if (warning !== undefined) invocation.context.warn(`piko: warning: ${warning}\n`)
}

async function findBlockWarning(invocation: EndpointInvocation): Promise<string | undefined> {
  const { id, flags } = invocation
  const hint = id.includes('*') ? 'a block takes one endpoint ID, not a pattern' : undefined
  const warning = await findUnknownEndpointWarning(invocation, hint)
  const account = flags.tenant ? undefined : parseAccountName(id)
  if (warning === undefined || (hint === undefined && account === undefined)) return warning
  const command = `piko token revoke --sub ${account ?? '<account>'}`
  return `${warning} (to stop all of an account's shares, run "${command}")`
}

async function findUnknownEndpointWarning(
  { api, flags, id }: EndpointInvocation,
  hint?: string,
): Promise<string | undefined> {
  const isUnknown = await api
    .call('GET /endpoints/{id}', { query: tenantQuery(flags) })
    .then(() => false, isNotFound)
  if (!isUnknown) return undefined
  const advice = hint ?? (await api.suggest(ENDPOINTS))
  return `endpoint ${JSON.stringify(id)} has never been seen; ${advice}`
}

async function showEndpoint(invocation: EndpointInvocation): Promise<void> {
  const { api, output, config, context, flags, id } = invocation
  const detail = await api.call<EndpointDetailDocument>('GET /endpoints/{id}', {
    query: { tenant: flags.tenant },
  })
  // A token that is bound to a tenant needs no --tenant.
  const tenant = detail.tenant_id
  const [{ health, outcomes, reasons }, access, blocks, certificates, exposure] = await Promise.all(
    [
      api.call<TrafficDocument>('GET /traffic', { query: { endpoint: id, tenant } }),
      api
        .call<ExplanationDocument>('GET /access/explain', {
          query: { url: '/', endpoint: id, tenant },
        })
        .catch(ignoreUnavailable),
      api.list(BLOCKS),
      findCertificates(api, detail.urls).catch(ignoreUnavailable),
      api
        .call<EndpointAccessDocument>('GET /endpoints/{id}/access', { query: { tenant } })
        .catch(ignoreUnavailable),
    ],
  )
  const block = blocks.find((entry) => entry.endpoint_id === id && entry.tenant_id === tenant)
  const { url, call, target } = await describeRoute(api, config.server.url, detail)
  output.details(
    {
      ...detail,
      health,
      outcomes,
      reasons,
      access,
      openings: exposure?.openings,
      block,
      certificates,
    },
    {
      endpoint: id,
      tenant,
      state: detail.state,
      since: detail.gone_since ?? detail.online_since,
      blocked: block && `expires ${formatAge(block.until)} ${block.reason ?? ''}`.trimEnd(),
      url,
      access:
        access &&
        access.admits +
          (access.rules.some((rule) => rule.path) ? ' (see the rules for paths)' : ''),
      open_to: exposure?.openings[0] && formatOpenings(exposure),
      health: formatHealth({ health }),
      requests: `${formatOutcomes(outcomes).join(', ') || 'none'} (last 15 minutes)`,
      last_error: formatLastError({ health }),
      via: detail.via,
      target,
      reasons:
        reasons.length > 0
          ? reasons.map(({ outcome, count, reason }) => ({
              outcome: formatOutcome(outcome),
              count,
              reason,
            }))
          : undefined,
      rules: access?.rules.map((rule) => ({
        rule: rule.name ?? `${rule.number} (file)`,
        path: rule.path,
        admits: rule.admits,
      })),
      agents: listAgents(detail),
      certificates: certificates?.length === 0 ? 'none' : certificates,
    },
  )
  // A table row would wrap the command, which could then not be pasted.
  if (call !== undefined && output.isTable) context.print(`\nCall it with\n  ${formatCell(call)}\n`)
}

function listAgents({ connected }: EndpointDetailDocument): object[] {
  return connected.map(({ agent, ...tunnel }) => ({
    agent: agent?.name,
    version: agent?.version,
    address: tunnel.remote_addr,
    since: tunnel.connected_at,
  }))
}

function formatOpenings(entry: EndpointAccessDocument | PublicEntryDocument): string {
  const omitted = entry.openings_total - entry.openings.length
  const shown = entry.openings.map((opening) => opening.text).join('; ')
  return omitted > 0 ? `${shown}; and ${omitted} more` : shown
}

/** Returns the automatic certificates for these URLs, or else the proxy port's certificate files.
 */
async function findCertificates(api: ApiSession, urls: readonly string[]): Promise<object[]> {
  const names = new Set(
    urls
      .map((url) => URL.parse(url)?.hostname ?? '')
      .flatMap((host) => [host, host.replace(/^[^.]*/, '*')]),
  )
  const automatic = (await api.list(CERTIFICATES).catch(ignoreUnavailable)) ?? []
  const matches = automatic.filter(({ name }) => names.has(name))
  if (matches.length > 0)
    return matches.map(({ name, state, expires, last_error }) => ({
      name,
      state,
      expires,
      last_error,
    }))
  const { nodes } = await api.call<LimitsDocument>('GET /limits')
  return (nodes[0]?.certificates ?? [])
    .filter(({ port }) => port === 'proxy')
    .map(({ expires_at: expires }) => ({ name: 'proxy.tls', expires }))
}
