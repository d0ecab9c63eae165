import { isIPv6 } from 'node:net'
import { CidrSet } from '#io/net/limits/cidr-set.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { ListenError } from '#io/net/socket/listen.ts'
import { describeError } from '#std/errors.ts'
import {
  isIpAddress,
  isLoopback,
  parseHostPort,
  type HostPort,
  isWildcardAddress,
} from '#std/host-port.ts'
import type { HostNetwork } from './host-network.ts'
import { supportsIpFamily } from './node-address.ts'

interface AdvertisingOptions {
  readonly config: {
    readonly join: readonly string[]
    readonly joinTimeoutMs: number
    readonly gossip: { readonly bindAddr: HostPort; readonly advertiseAddr: HostPort | undefined }
  }
  readonly network: HostNetwork
  readonly timers: Pick<Timers, 'nowMs' | 'wait'>
  /** Called once if the advertised hostname does not resolve on the first attempt. */
  readonly onResolveRetry: (name: string, reason: string) => void
}

const ADVERTISE_ADDR_SETTING = 'cluster.gossip.advertise_addr'
const LOOPBACK = '127.0.0.1'

/**
 * The DNS timeout for the join hostnames. On timeout, the advertised address is chosen from the
 * local network interfaces instead.
 */
const LOOKUP_TIMEOUT_MS = 2_000
const RETRY_MS = 1_000

/** Limits the number of route lookups, since a join hostname can resolve to many addresses. */
const ROUTES_MAX = 16

/** Loopback and link-local addresses, which routers do not forward (RFC 6890 §2.2). */
const NON_ROUTABLE_CIDRS = ['127.0.0.0/8', '169.254.0.0/16', '::1', 'fe80::/10']

/**
 * CIDR ranges for ranking interface addresses, best first: private IPv4 (RFC 1918), shared IPv4
 * (RFC 6598), any IPv4, unique local IPv6, any IPv6.
 */
const PREFERRED_CIDRS = [
  ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16'],
  ['100.64.0.0/10'],
  ['0.0.0.0/0'],
  ['fc00::/7'],
  ['::/0'],
]

/**
 * Chooses the addresses that this node advertises for its ports. Each port uses the first of these
 * that is available:
 *
 *     1. its `advertise_addr` (for gossip, which carries only IPs, a hostname is resolved once)
 *     2. its bind address, unless that is a wildcard
 *     3. the advertised gossip address, if it belongs to this machine
 *     4. the source address of this machine's route to the join addresses
 *     5. the best-ranked interface address
 *     6. loopback (`find` rejects this for gossip if a join address is on another machine)
 */
export class AdvertisedAddresses {
  private readonly gossipHost: string
  /** This machine's addresses, best first. */
  private readonly hosts: readonly string[]

  private constructor(gossipHost: string, hosts: readonly string[]) {
    this.gossipHost = gossipHost
    this.hosts = hosts.includes(gossipHost) ? [gossipHost, ...hosts] : hosts
  }

  /**
   * Determines the addresses. Rejects with a ListenError if the gossip hostname does not resolve,
   * or if a loopback address would be advertised to nodes on other machines.
   */
  static async find(options: AdvertisingOptions): Promise<AdvertisedAddresses> {
    const { config, network } = options
    const { bindAddr, advertiseAddr } = config.gossip
    const localIps = network.interfaces()
    // Skip the route lookup if the gossip port is bound to loopback, since it cannot reach other
    // machines anyway.
    const targets = isLoopback(bindAddr.host) ? [] : await resolveJoinTargets(options)
    const hosts = rankHosts(await findSourceAddresses(targets, network), localIps)
    const configuredHost = [advertiseAddr?.host ?? '', bindAddr.host].find(
      (host) => !isWildcardAddress(host),
    )
    const candidates =
      configuredHost === undefined ? hosts : await resolveWithRetry(configuredHost, options)
    const host = chooseHost(bindAddr.host, candidates, hosts)
    const remoteTarget = targets.find((target) => !isLoopback(target) && !localIps.includes(target))
    if (remoteTarget !== undefined && isLoopback(host))
      throw createUnreachableError(remoteTarget, configuredHost)
    return new AdvertisedAddresses(host, hosts)
  }

  forGossip(boundAddress: HostPort, configuredAddress: HostPort | undefined): HostPort {
    return { host: this.gossipHost, port: choosePort(boundAddress, configuredAddress) }
  }

  /** Returns the address to advertise for the proxy port or the admin port. */
  forPort(boundAddress: HostPort, configuredAddress: HostPort | undefined): HostPort {
    const configuredHost = [configuredAddress?.host ?? '', boundAddress.host].find(
      (host) => !isWildcardAddress(host),
    )
    const host =
      configuredHost ??
      this.hosts.find((localIp) => supportsIpFamily(boundAddress.host, localIp)) ??
      LOOPBACK
    return { host, port: choosePort(boundAddress, configuredAddress) }
  }
}

function choosePort(boundAddress: HostPort, configuredAddress: HostPort | undefined): number {
  return configuredAddress === undefined || configuredAddress.port === 0
    ? boundAddress.port
    : configuredAddress.port
}

/**
 * Resolves the join addresses to IPs. Hostnames that do not resolve in time are returned unchanged.
 */
async function resolveJoinTargets({
  config,
  network,
  timers,
}: AdvertisingOptions): Promise<string[]> {
  if (config.join.length === 0) return []
  const timeout = timers.wait(LOOKUP_TIMEOUT_MS)
  const lookups = config.join.map(async (joinAddress) => {
    const host = parseHostPort(joinAddress)?.host ?? joinAddress
    return Promise.race([network.resolve(host).catch(() => [host]), timeout.then(() => [host])])
  })
  return (await Promise.all(lookups)).flat().filter((target) => !isWildcardAddress(target))
}

/** Returns the source addresses that this machine would use to reach the targets. */
async function findSourceAddresses(
  targets: readonly string[],
  network: HostNetwork,
): Promise<string[]> {
  // Prefer IPv4, which a peer is more likely to listen on.
  const addresses = targets.filter(isIpAddress).toSorted(ipv4First).slice(0, ROUTES_MAX)
  const sources = await Promise.all(
    addresses.map(async (target) => network.findSourceAddress(target)),
  )
  return sources.filter((source) => source !== undefined)
}

function ipv4First(a: string, b: string): number {
  return Number(isIPv6(a)) - Number(isIPv6(b))
}

function rankHosts(sources: readonly string[], localIps: readonly string[]): string[] {
  const nonRoutableCidrs = new CidrSet(NON_ROUTABLE_CIDRS)
  const rankedIps = PREFERRED_CIDRS.flatMap((cidrs) => {
    const set = new CidrSet(cidrs)
    return localIps.filter(
      (address) => set.includes(address) && !nonRoutableCidrs.includes(address),
    )
  })
  // Keep link-local IPv4 source addresses, which peers on the same network segment can reach. Skip
  // link-local IPv6 addresses, because their zone ID (`%eth0`) is valid only on this machine.
  const routeSourceIps = sources.filter((source) => !isLoopback(source) && !source.includes('%'))
  return [...routeSourceIps, ...rankedIps]
}

/**
 * Chooses the address to advertise from `candidates`. Prefers an IP family that the port listens
 * on. Within that family it prefers an address of this machine, then any non-loopback address.
 */
function chooseHost(
  boundHost: string,
  candidates: readonly string[],
  hosts: readonly string[],
): string {
  const usableHosts = candidates
    .filter((host) => supportsIpFamily(boundHost, host))
    .toSorted(ipv4First)
  const localIp = hosts.find((host) => usableHosts.includes(host))
  // Accept a configured address of the other IP family, because NAT may translate it.
  const natHost = candidates === hosts ? undefined : candidates[0]
  return (
    localIp ??
    usableHosts.find((host) => !isLoopback(host)) ??
    usableHosts[0] ??
    natHost ??
    LOOPBACK
  )
}

/**
 * Resolves the gossip hostname. An advertised hostname is retried until the join timeout, because
 * the DNS record of a pod or machine may appear some time after it starts.
 */
async function resolveWithRetry(
  name: string,
  options: AdvertisingOptions,
): Promise<readonly string[]> {
  const { config, network, timers, onResolveRetry } = options
  const deadlineMs = timers.nowMs() + config.joinTimeoutMs
  for (let isFirst = true; ; isFirst = false) {
    try {
      // oxlint-disable-next-line no-await-in-loop -- one attempt after the other
      return await network.resolve(name)
    } catch (cause) {
      const reason = describeError(cause)
      if (name === config.gossip.bindAddr.host || timers.nowMs() >= deadlineMs) {
        const text = `gossip port: cannot resolve ${name} (${reason}); use an IP address`
        throw new ListenError('listen', text)
      }
      if (isFirst) onResolveRetry(name, reason)
    }
    // oxlint-disable-next-line no-await-in-loop -- one attempt after the other
    await timers.wait(RETRY_MS)
  }
}

function createUnreachableError(
  remoteTarget: string,
  configuredHost: string | undefined,
): ListenError {
  const cause =
    configuredHost === undefined
      ? 'this machine has no non-loopback address that the port listens on'
      : `${configuredHost} is a loopback address`
  const remedy = `set ${ADVERTISE_ADDR_SETTING} to an address that the other nodes can reach`
  return new ListenError(
    'listen',
    `gossip port: not reachable from ${remoteTarget}: ${cause}; ${remedy}`,
  )
}
