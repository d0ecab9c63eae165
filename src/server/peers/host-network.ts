import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import { networkInterfaces } from 'node:os'
import { addressesOf } from './join-address.ts'

/** What the system knows of the machine's network. */
export interface HostNetwork {
  /** The addresses of all interfaces. */
  interfaces(): readonly string[]
  /** The addresses of a name; rejects when it cannot be resolved. */
  resolve(host: string): Promise<readonly string[]>
  /** The address that datagrams to `target` come from; undefined without a route. */
  sourceFor(target: string): Promise<string | undefined>
}

/** Routes do not depend on the port. */
const DISCARD_PORT = 9

export const SYSTEM_NETWORK: HostNetwork = {
  interfaces: () =>
    Object.values(networkInterfaces()).flatMap((found = []) => found.map(({ address }) => address)),
  resolve: addressesOf,
  // To connect a UDP socket chooses the route, and sends nothing.
  async sourceFor(target) {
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
