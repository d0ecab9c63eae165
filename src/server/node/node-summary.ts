import { formatHostPort, type HostPort, isLoopback, isWildcardAddress } from '#std/host-port.ts'
import type { PortAccess } from '../features/feature.ts'
import {
  gossipBypassesAuth,
  allowsUnauthenticated,
  listPortAuthSettings,
  type PortSettings,
  getAccessRules,
} from './port-exposure.ts'

/** The ports of a node and who connects to each. */
const PORTS = [
  ['proxy', 'clients'],
  ['upstream', 'agents'],
  ['admin', 'operators'],
  ['gossip', 'nodes'],
] as const

const EVERY_HOST = 'every host'

type PortName = (typeof PORTS)[number][0]

export type SummarySettings = PortSettings & {
  readonly admin: { readonly ui: boolean }
}

export interface NodeIdentity {
  readonly nodeId: string
  readonly version: string
  readonly addresses: Readonly<Record<PortName, HostPort>>
  /** The URLs at which this machine reaches the ports. */
  readonly urls: Readonly<Record<'admin' | 'upstream', string>>
}

/**
 * Formats the terminal summary of a running node, listing its ports and who can access them.
 *
 *     Piko 2.0.0, node n1
 *
 *       proxy     :8000            clients     every host
 *       upstream  :8001            agents      every host with a token
 *       admin     127.0.0.1:8002   operators   this machine
 */
export function formatNodeSummary(
  { nodeId, version, addresses, urls }: NodeIdentity,
  settings: SummarySettings,
): string {
  const rows = PORTS.map(([port, audience]) => {
    // Show a wildcard address as an empty host, which means all interfaces.
    const { host, port: portNumber } = addresses[port]
    const address = formatHostPort({
      host: isWildcardAddress(host) ? '' : host,
      port: portNumber,
    })
    return {
      port,
      address,
      users: audience,
      access: describeAccess(port, addresses[port].host, settings),
    }
  })
  const width = Math.max(...rows.map(({ address }) => address.length))
  const lines = rows.map(({ port, address, users: audience, access }) =>
    ['', port.padEnd(8), address.padEnd(width), audience.padEnd(9), access].join('  '),
  )
  const paragraphs = [
    `Piko ${version}, node ${nodeId}`,
    lines.join('\n'),
    ...(settings.admin.ui ? [`Dashboard: ${urls.admin}/ui/`] : []),
    ...(rows.some(({ access }) => access === EVERY_HOST) ? [formatWarning(settings)] : []),
  ]
  return `\n${paragraphs.join('\n\n')}\n\n`
}

function formatWarning(settings: PortSettings): string {
  const ports = describePortAccess(settings).flatMap(({ port, open }) => (open ? port : []))
  const names = ports.join(', ').replace(/, (?=\w+$)/, ' and ')
  return (
    `Warning: the ${names} ${ports.length === 1 ? 'port is' : 'ports are'} open to every host.\n` +
    'Run "piko server --dev" for local use, or "piko server doctor" for the fixes.'
  )
}

/**
 * Describes who can access each port. `open` is true if the port accepts remote hosts without
 * authentication.
 */
export function describePortAccess(settings: PortSettings): PortAccess[] {
  return PORTS.map(([port]) => {
    const { bindAddr } = port === 'gossip' ? settings.cluster.gossip : settings[port]
    const access = describeAccess(port, bindAddr.host, settings)
    return { port, access, open: access === EVERY_HOST }
  })
}

/** Describes which hosts can access a port and which credentials they need. */
function describeAccess(port: PortName, host: string, settings: PortSettings): string {
  const sharesProxyPort = port === 'upstream' && settings.upstream.shareProxyPort === true
  const isLocal = isLoopback(host) && (!sharesProxyPort || isLoopback(settings.proxy.bindAddr.host))
  const hosts = isLocal ? 'this machine' : EVERY_HOST
  if (port === 'gossip') {
    if (settings.cluster.secret.isSet) return `${hosts} with cluster.secret`
    return gossipBypassesAuth(settings) ? 'closed: cluster.secret is not set' : hosts
  }
  if (allowsUnauthenticated(settings, port)) return hosts
  if (port === 'proxy' && (getAccessRules(settings).length > 0 || settings.sharing?.enabled))
    return `${hosts} allowed by the access rules`
  const authSettings = listPortAuthSettings(settings, port)
  const credentials = [
    ...(authSettings.some((setting) => !/(?:client_cas|login)$/.test(setting)) ? ['a token'] : []),
    ...(authSettings.includes('admin.login') ? ['a login'] : []),
  ]
  const requirements = [
    ...(credentials.length > 0 ? [credentials.join(' or ')] : []),
    ...(authSettings.some((setting) => setting.endsWith('client_cas'))
      ? ['a client certificate']
      : []),
  ]
  return (
    `${hosts} with ${requirements.join(' and ')}` +
    (sharesProxyPort ? ', through the proxy port' : '')
  )
}
