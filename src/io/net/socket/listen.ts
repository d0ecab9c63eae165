import type { AddressInfo, Server, Socket } from 'node:net'
import { CodedError, errorCode } from '#std/errors.ts'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { isHeldBySystemd, takeInheritedSocket } from './inherited-sockets.ts'

/** The error for a failure to listen on a port. The message suggests a fix. */
export class ListenError extends CodedError<'listen'> {
  override readonly name = 'ListenError'
}

/**
 * The listen backlog, subject to the kernel's limit. All clients and agents reconnect at once after
 * a node restarts, and with Node's default of 511 the excess would be dropped or reset.
 */
export const BACKLOG = 4_096

const STALE_SOCKET_HINT = 'systemd holds it for another address: run "piko install server" again'

/**
 * Starts listening and returns the bound address, with the actual port if 0 was requested.
 * Uses the socket that systemd passed for this address, if there is one.
 * `portName` (such as `proxy`) appears in errors. Rejects with a ListenError.
 */
export async function listen(
  server: Server,
  address: HostPort,
  portName: string,
): Promise<HostPort> {
  await new Promise<void>((resolve, reject) => {
    const fail = (cause: Error): void => {
      const hint = isHeldBySystemd(address.port) ? STALE_SOCKET_HINT : undefined
      reject(listenError(address, portName, cause, hint))
    }
    const succeed = (): void => {
      server.off('error', fail)
      resolve()
    }
    server.once('error', fail)
    const { host, port } = address
    const inheritedSocket = takeInheritedSocket(address)
    if (inheritedSocket === undefined)
      server.listen({ port, backlog: BACKLOG, ...(host !== '' && { host }) }, succeed)
    else server.listen(inheritedSocket, BACKLOG, succeed)
  })
  const boundAddress = server.address()
  if (boundAddress === null || typeof boundAddress === 'string')
    throw new TypeError('the server is not a TCP server')
  return { host: address.host, port: boundAddress.port }
}

const EPHEMERAL_PORT_ATTEMPTS_MAX = 10

/**
 * Listens on TCP, then calls `bindUdp` with the IP address and port that TCP got. With port 0, the
 * kernel may pick a port that is in use for UDP, in which case another port is tried. `bindUdp`
 * must leave no socket open when it rejects with a ListenError.
 */
export async function listenTcpAndUdp(
  server: Server,
  address: HostPort,
  portName: string,
  bindUdp: (address: HostPort) => Promise<void>,
): Promise<HostPort> {
  for (let attempt = 1; ; attempt += 1) {
    await listen(server, address, portName)
    const { address: host, port } = server.address() as AddressInfo
    try {
      await bindUdp({ host, port })
      return { host: address.host === '' ? '' : host, port }
    } catch (error) {
      server.close()
      const canRetry = address.port === 0 && attempt < EPHEMERAL_PORT_ATTEMPTS_MAX
      if (!canRetry || !isAddressInUse(error)) throw error
    }
  }
}

function isAddressInUse(error: unknown): boolean {
  return error instanceof ListenError && errorCode(error.cause) === 'EADDRINUSE'
}

/** Returns the port that a server is bound to, or 0 if it is not listening. */
export function boundPort(server: Server): number {
  const boundAddress = server.address()
  return boundAddress === null || typeof boundAddress === 'string' ? 0 : boundAddress.port
}

/** Hands a server a connection that another process accepted. */
export function adoptConnection(server: Server, socket: Socket): void {
  const { allowHalfOpen } = server as Server & { readonly allowHalfOpen?: boolean }
  socket.allowHalfOpen = allowHalfOpen === true
  server.emit('connection', socket)
}

const PRIVILEGED_PORT_HINT =
  'ports below 1024 require privileges: on Linux, set ' +
  'AmbientCapabilities=CAP_NET_BIND_SERVICE in the systemd unit, or lower the ' +
  'net.ipv4.ip_unprivileged_port_start sysctl'

const IN_USE_HINT = 'stop the process that is using it, or choose another port'
const RESOLVER_HINT =
  'a local resolver, such as systemd-resolved or dnsmasq, may be using the port on loopback; ' +
  'set acme.dns.bind_addr to the address on which this machine receives queries, such as ' +
  '10.0.0.5:53'

/** Builds the error for a failed bind. `inUseHint` is the suggested fix if the port is in use. */
export function listenError(
  address: HostPort,
  portName: string,
  cause: Error,
  inUseHint = portName === 'acme.dns' && address.port === 53 ? RESOLVER_HINT : IN_USE_HINT,
): ListenError {
  return new ListenError('listen', formatListenError(address, portName, cause, inUseHint), {
    cause,
  })
}

function formatListenError(
  address: HostPort,
  portName: string,
  cause: Error,
  inUseHint: string,
): string {
  const prefix = `${portName} port: listen on ${formatHostPort(address)}`
  switch (errorCode(cause)) {
    case 'EADDRINUSE':
      return `${prefix}: port ${address.port} is already in use; ${inUseHint}`
    case 'EACCES':
      return `${prefix}: permission denied; ${PRIVILEGED_PORT_HINT}`
    case 'EADDRNOTAVAIL':
      return `${prefix}: the address is not assigned to this machine`
    default:
      return `${prefix}: failed`
  }
}
