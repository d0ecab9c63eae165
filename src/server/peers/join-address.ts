import { lookup } from 'node:dns/promises'
import { parseHostPort, type HostPort } from '../../std/host-port.ts'
import { ipBytes, ipText } from '../../std/ip-address.ts'

/**
 * The addresses behind a join address: `10.0.0.1`, `[fd00::1]:8003`, or a domain, which gives all
 * addresses that it resolves to. Rejects when a domain cannot be resolved.
 */
export async function resolveJoinAddress(
  written: string,
  defaultPort: number,
): Promise<HostPort[]> {
  const { host, port } = parseHostPort(written) ?? { host: written, port: defaultPort }
  return (await addressesOf(host)).map((address) => ({ host: address, port }))
}

/** The IP addresses of a name or an address, written as the system writes those of senders. */
export async function addressesOf(host: string): Promise<string[]> {
  const bytes = ipBytes(host.replace(/^\[(.*)\]$/, '$1'))
  if (bytes !== undefined) return [ipText(bytes)]
  const found = await lookup(host, { all: true })
  // An address with a zone (`%eth0`) means nothing to another machine.
  return found.map(({ address }) => address).filter((address) => ipBytes(address) !== undefined)
}
