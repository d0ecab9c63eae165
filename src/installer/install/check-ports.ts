import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, isIPv6 } from 'node:net'
import { listenError } from '#io/net/socket/listen.ts'
import { errorCode, toError } from '#std/errors.ts'
import { lookUpId } from './file-access.ts'
import { readInstallation } from './installation.ts'
import { LOCAL_MACHINE as machine } from './machine.ts'
import type { RequiredPort, Service } from './service.ts'

/** The `st` column of a bound socket in /proc/net: LISTEN for TCP, and unconnected for UDP. */
const BOUND_STATES = { tcp: '0A', udp: '07' } as const

/**
 * Rejects an upgrade to an address that the node could not bind. A rollback could not undo that,
 * because the previous program reads the same configuration file.
 */
export async function checkPorts({ names, requiredPorts = [] }: Service): Promise<void> {
  const installed = readInstallation(names, machine)
  // A hand-written unit may run as another user, so its ports cannot be recognized.
  if (installed?.isHandWritten !== false) return
  const uid = lookUpId(names.user, '/etc/passwd', machine)
  const isOwn = (port: RequiredPort): boolean => {
    const { host, port: number } = port.address
    if (installed.socketUnits.some((unit) => /(\d+)\.socket$/.exec(unit)?.[1] === String(number)))
      return true
    const owners = listOwners(port)
    // A wildcard address also conflicts with another program's socket on a single address.
    return owners.includes(uid) && (host !== '' || owners.every((owner) => owner === uid))
  }
  for (const port of requiredPorts) {
    await tryBind(port).catch((error: unknown) => {
      const code = errorCode(error)
      if (code === 'EADDRNOTAVAIL' || (code === 'EADDRINUSE' && !isOwn(port)))
        throw listenError(port.address, port.name, toError(error))
    })
  }
}

async function tryBind({ protocol, address: { host, port } }: RequiredPort): Promise<void> {
  const socket =
    protocol === 'tcp'
      ? createServer().listen(port, host || undefined)
      : createSocket(isIPv6(host) ? 'udp6' : 'udp4').bind(port, host)
  await once(socket, 'listening').finally(() => socket.close())
}

/** Returns the user IDs of the sockets that are bound to a port, at any address. */
function listOwners({ protocol, address }: RequiredPort): number[] {
  return [`/proc/net/${protocol}`, `/proc/net/${protocol}6`]
    .flatMap((path) => String(machine.read(path) ?? '').split('\n'))
    .map((line) => line.trim().split(/\s+/))
    .filter((columns) => columns[3] === BOUND_STATES[protocol])
    .filter(([, localAddress = '']) => Number.parseInt(localAddress.slice(-4), 16) === address.port)
    .map((columns) => Number(columns[7]))
}
