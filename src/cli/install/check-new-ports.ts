import { createServer } from 'node:net'
import { listen } from '../../net/socket/listen.ts'
import { errorCode } from '../../std/errors.ts'
import { lookUpId } from './file-access.ts'
import { readInstallation } from './installation.ts'
import type { Machine } from './machine.ts'
import type { Service } from './service-plan.ts'

const TCP_LISTEN_STATE = '0A'

/**
 * Rejects an upgrade to a port that another program uses. A rollback could not undo that, because
 * the previous program reads the same configuration file.
 */
export async function checkNewPorts(
  { names, socketAddresses }: Service,
  machine: Machine,
): Promise<void> {
  const installed = readInstallation(names, machine)
  // A hand-written unit may run as another user, so its ports cannot be recognized.
  if (installed?.isHandWritten !== false) return
  const ownPorts = new Set([
    ...installed.socketUnits.map((unit) => Number(/(\d+)\.socket$/.exec(unit)?.[1])),
    ...listListeningPorts(lookUpId(names.user, '/etc/passwd', machine), machine),
  ])
  for (const address of socketAddresses.filter(({ port }) => !ownPorts.has(port))) {
    const server = createServer()
    await listen(server, address, 'new').catch((error: unknown) => {
      if (error instanceof Error && errorCode(error.cause) === 'EADDRINUSE') throw error
    })
    server.close()
  }
}

/** Returns the TCP ports on which a user's processes listen. */
function listListeningPorts(uid: number, machine: Machine): number[] {
  return ['/proc/net/tcp', '/proc/net/tcp6']
    .flatMap((path) => String(machine.read(path) ?? '').split('\n'))
    .map((line) => line.trim().split(/\s+/))
    .filter((columns) => columns[3] === TCP_LISTEN_STATE && Number(columns[7]) === uid)
    .map(([, localAddress = '']) => Number.parseInt(localAddress.slice(-4), 16))
}
