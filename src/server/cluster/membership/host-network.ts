import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { parseHostPort, type HostPort } from '#std/host-port.ts'
import { parseIp, formatIp } from '#std/ip-address.ts'

/** Queries the operating system about the machine's network configuration. */
export interface HostNetwork {
  /** Returns the addresses of all interfaces. */
  interfaces(): readonly string[]
  /** Resolves a hostname to its IP addresses. Rejects if it cannot be resolved. */
  resolve(host: string): Promise<readonly string[]>
  /** Returns the source address used to reach `target`, or undefined if there is no route. */
  findSourceAddress(target: string): Promise<string | undefined>
}

/**
 * The destination port for route lookups. Its value is arbitrary, because routing does not depend
 * on the port.
 */
const DISCARD_PORT = 9

export const SYSTEM_NETWORK: HostNetwork = {
  interfaces: () =>
    Object.values(networkInterfaces()).flatMap((entries = []) =>
      entries.map(({ address }) => address),
    ),
  resolve: resolveHost,
  // Connecting a UDP socket makes the OS choose a route without sending anything.
  async findSourceAddress(target) {
    const socket = createSocket(isIPv6(target) ? 'udp6' : 'udp4')
    try {
      socket.connect(DISCARD_PORT, target)
      await once(socket, 'connect')
      return socket.address().address
    } catch {
      return undefined
    } finally {
      socket.close()
    }
  },
}

/**
 * Resolves an entry of `cluster.join`, such as `10.0.0.1`, `[fd00::1]:8003` or a domain, to all its
 * IP addresses. Rejects if a domain cannot be resolved.
 */
export async function resolveJoinAddress(
  joinAddress: string,
  defaultPort: number,
): Promise<HostPort[]> {
  const { host, port } = parseHostPort(joinAddress) ?? { host: joinAddress, port: defaultPort }
  return (await resolveHost(host)).map((address) => ({ host: address, port }))
}

/**
 * Resolves a hostname or IP literal to IP addresses. They are normalized to the format that the OS
 * uses for datagram senders, so that the two can be compared as strings.
 */
export async function resolveHost(host: string): Promise<string[]> {
  const bytes = parseIp(host.replace(/^\[(.*)\]$/, '$1'))
  if (bytes !== undefined) return [formatIp(bytes)]
  const results = await lookup(host, { all: true })
  // Skip addresses with an IPv6 zone ID (`%eth0`), which are valid only on this machine.
  return results.map(({ address }) => address).filter((address) => parseIp(address) !== undefined)
}
