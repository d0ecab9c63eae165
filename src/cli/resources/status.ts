import { readPikoToken } from '#io/jwt/piko-token.ts'
import type { LimitsDocument } from '#server/features/limits/limit-documents.ts'
import type { TrafficDocument } from '#server/features/traffic/traffic-operations.ts'
import type { ClusterDocument } from '#server/features/nodes/cluster-operations.ts'
import { DAY_MS } from '#std/duration.ts'
import { maskUrl } from '#std/mask-url.ts'
import { customCommand, type ApiInvocation } from '../api/api-command.ts'
import { type ApiSession, SCANNED_ITEMS_MAX } from '../api/api-session.ts'
import type { Command } from '#io/command/command.ts'
import { formatAge } from '../api/terminal-table.ts'
import { CERTIFICATES } from './certificate.ts'
import { DEVICES } from './device.ts'
import {
  fetchHealth,
  formatOutcomes,
  formatEndpointName,
  formatLastError,
} from './endpoint-health.ts'
import { formatNodeStatus, NODES } from './node.ts'
import { PROBLEMS } from './problem.ts'
import { TUNNELS } from './tunnel.ts'

const EXPIRY_WARNING_MS = 14 * DAY_MS
/** Keeps the summary on one screen. */
const ENTRIES_MAX = 3
const TITLE_WIDTH = 11

/** What expires, and when. */
type Expiry = readonly [name: string, expiresAt: string | undefined]

export const COMMANDS: readonly Command[] = [
  customCommand({
    name: 'status',
    summary: "Show the cluster's health",
    description:
      'Summarizes the nodes, the request outcomes of the last 15 minutes, ' +
      'failing endpoints, problems, and the certificates and tokens ' +
      'that expire within 14 days. To get a non-zero exit code on errors, use "piko server ' +
      'doctor".',
    examples: ['', '-o json'],
    routes: ['GET /cluster'],
    run: showStatus,
  }),
]

async function showStatus({ api, config, output }: ApiInvocation): Promise<void> {
  const { endpoints, tunnels, version } = await api.call<ClusterDocument>('GET /cluster')
  const [nodes, { outcomes }, health, problems, certificates, tokens] = await Promise.all([
    api.list(NODES),
    api.call<TrafficDocument>('GET /traffic'),
    fetchHealth(api),
    api.list(PROBLEMS),
    fetchCertificates(api),
    fetchTokens(api, config.token.reveal()),
  ])
  const failing = health.filter((endpoint) => endpoint.failing && endpoint.share_error !== true)
  const expiring = selectExpiring([...certificates, ...tokens])
  const url = maskUrl(config.server.url)
  if (!output.isTable)
    return output.details({
      url,
      version,
      nodes,
      endpoints,
      tunnels,
      outcomes,
      failing,
      problems,
      expiring,
    })

  const print = (title: string, entries: readonly string[], command = 'status -o wide'): void => {
    const lines = config.output === 'wide' ? [...entries] : entries.slice(0, ENTRIES_MAX)
    if (lines.length < entries.length)
      lines.push(`and ${entries.length - lines.length} more; see "piko ${command}"`)
    for (const [i, line] of (lines.length === 0 ? ['none'] : lines).entries())
      output.line((i === 0 ? title : '').padEnd(TITLE_WIDTH), line)
  }
  const states = nodes.map((node) => formatNodeStatus(node))
  const counts = [...new Set(states)].map(
    (state) => `${states.filter((other) => other === state).length} ${state}`,
  )
  const unreachable = nodes
    .filter(({ status }) => status === 'unreachable')
    .map(({ id }) => `node ${id} is unreachable`)
  print('Cluster', [`${url} (${version})`])
  print('Nodes', [counts.join(', ')])
  print('Endpoints', [`${endpoints} online`])
  // Two lines keep all outcomes within a narrow terminal.
  const entries = formatOutcomes(outcomes)
  const lines = [entries.slice(0, 3), entries.slice(3)].map((line) => line.join(', '))
  print(
    'Requests',
    lines.filter((line) => line !== ''),
  )
  print(
    'Failing',
    failing.map(
      (endpoint) => `${formatEndpointName(endpoint)}: ${formatLastError({ health: endpoint })}`,
    ),
  )
  print(
    'Problems',
    [...unreachable, ...new Set(problems.map((problem) => problem.text))],
    PROBLEMS.command,
  )
  print(
    'Expiring',
    expiring.map((entry) => `${entry.name}: ${formatAge(entry.expires_at)}`),
  )
  if (tunnels > SCANNED_ITEMS_MAX) print('', [`(of the first ${SCANNED_ITEMS_MAX} tunnels)`])
}

/** Returns what expires soon, each name once, the earliest first. */
function selectExpiring(expiries: readonly Expiry[]): { name: string; expires_at: string }[] {
  const latestFirst = expiries
    .map(([name, time = '']) => ({ name, expires_at: time }))
    .filter((entry) => Date.parse(entry.expires_at) < Date.now() + EXPIRY_WARNING_MS)
    .sort((a, b) => Date.parse(b.expires_at) - Date.parse(a.expires_at))
  return [...new Map(latestFirst.map((entry) => [entry.name, entry])).values()].reverse()
}

/** Omits automatic certificates whose renewal is on schedule, since those may be short-lived. */
async function fetchCertificates(api: ApiSession): Promise<Expiry[]> {
  const { nodes } = await api.call<LimitsDocument>('GET /limits')
  const automatic = await api.list(CERTIFICATES)
  const files = nodes.flatMap((node) => node.certificates)

  return [
    ...files.map((entry): Expiry => [`certificate of the ${entry.port} port`, entry.expires_at]),
    ...automatic
      .filter(({ state }) => state !== 'valid')
      .map(({ name, expires }): Expiry => [`certificate of ${name}`, expires]),
  ]
}

/** Omits the tokens of enrolled devices, which renew them automatically. */
async function fetchTokens(api: ApiSession, adminToken: string): Promise<Expiry[]> {
  const tunnels = await api.list(TUNNELS, {}, SCANNED_ITEMS_MAX)
  const devices = await api.list(DEVICES, { state: 'online' })
  const enrolledNames = new Set(
    devices.filter(({ enrollment }) => enrollment).map(({ name }) => name),
  )
  const expiry = new Date(readPikoToken(adminToken).identity.expiresAtMs)
  return [
    ['your admin token', expiry.toJSON()],
    ...tunnels
      .filter(({ agent }) => !enrolledNames.has(agent?.name ?? ''))
      .map((tunnel): Expiry => [
        `agent token of ${formatEndpointName(tunnel)}`,
        tunnel.token_expires_at,
      ]),
  ]
}
