import { type AddressInfo, createServer, isIPv6, Socket, SocketAddress } from 'node:net'
import type { HostPort } from '#std/host-port.ts'

/** SD_LISTEN_FDS_START in sd_listen_fds(3). */
const FIRST_DESCRIPTOR = 3

/** The listening sockets that systemd passed to this process, until a server takes them. */
const sockets = new Map<Socket, HostPort>()
/** The ports of the inherited sockets that match no configured address. */
const unusedPorts = new Set<number>()

/** Returns the file descriptors of socket activation, unless they were meant for a parent. */
export function getInheritedDescriptors(): number[] {
  const { LISTEN_PID, LISTEN_FDS } = process.env
  const length = LISTEN_PID === String(process.pid) ? Number(LISTEN_FDS) : 0
  return Array.from({ length }, (_, index) => FIRST_DESCRIPTOR + index)
}

/**
 * Makes the inherited sockets available to `listen`. Connections stay in the kernel's queue until
 * then. Returns the addresses of the sockets that match no configured address. Connections to those
 * are reset, because systemd keeps the port open and their clients would otherwise hang.
 */
export function inheritSockets(configuredAddresses: readonly HostPort[]): HostPort[] {
  const unusedAddresses: HostPort[] = []
  for (const fd of getInheritedDescriptors()) {
    // Unlike a Server, a Socket reports its address without accepting connections.
    const socket = new Socket({ fd, readable: false, writable: false })
    const { address: host, port } = socket.address() as Partial<AddressInfo>
    if (host === undefined || port === undefined)
      throw new Error(`file descriptor ${fd} from systemd is not a TCP socket`)
    const boundAddress = { host, port }
    if (configuredAddresses.some((address) => matches(address, boundAddress))) {
      sockets.set(socket, boundAddress)
      continue
    }
    unusedAddresses.push(boundAddress)
    createServer((connection) => connection.on('error', () => {}).resetAndDestroy())
      .on('error', () => {})
      .listen(socket)
    unusedPorts.add(port)
  }
  for (const name of ['LISTEN_PID', 'LISTEN_FDS', 'LISTEN_FDNAMES']) delete process.env[name]
  return unusedAddresses
}

/**
 * Returns the inherited socket for an address, at most once. A server that listens on the socket
 * closes only this process's descriptor, so systemd's copy keeps queueing connections.
 */
export function takeInheritedSocket(address: HostPort): Socket | undefined {
  const [socket] = [...sockets].find(([, boundAddress]) => matches(address, boundAddress)) ?? []
  if (socket !== undefined) sockets.delete(socket)
  return socket
}

/** Whether systemd holds this port at an address that is not configured. */
export function isHeldBySystemd(port: number): boolean {
  return unusedPorts.has(port)
}

function matches({ host, port }: HostPort, boundAddress: HostPort): boolean {
  if (port !== boundAddress.port) return false
  // Both Node and systemd fall back to 0.0.0.0 on a machine without IPv6.
  if (host === '') return ['::', '0.0.0.0'].includes(boundAddress.host)
  const canonicalHost = isIPv6(host)
    ? new SocketAddress({ address: host, family: 'ipv6' }).address
    : host
  return canonicalHost === boundAddress.host
}
