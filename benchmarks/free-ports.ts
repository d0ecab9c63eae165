import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import type { Server } from 'node:net'

/**
 * Ports are picked below the ephemeral port range (from 32768 on Linux, 49152 elsewhere), so an
 * outgoing connection cannot take a program's port while the program restarts.
 */
const PORT_MIN = 10_000
const PORT_MAX = 32_767

/**
 * Finds a free loopback port for each name. The ports are distinct, because each stays bound until
 * all are found. Another process can still take a port before it is used. The resulting bind error
 * appears in the log of the program that was given the port.
 */
export async function freePorts<Name extends string>(
  ...names: readonly Name[]
): Promise<Record<Name, number>> {
  const reservations = await Promise.all(names.map(reservePort))
  await Promise.all(reservations.map(async ({ server }) => once(server.close(), 'close')))
  const ports = reservations.map(({ name, port }) => [name, port])
  return Object.fromEntries(ports) as Record<Name, number>
}

interface PortReservation {
  readonly name: string
  readonly port: number
  readonly server: Server
}

async function reservePort(name: string): Promise<PortReservation> {
  for (;;) {
    // Avoid Math.random, which tests seed: two runs with the same seed would pick the same ports.
    const port = randomInt(PORT_MIN, PORT_MAX + 1)
    const server = createServer().listen(port, '127.0.0.1')
    try {
      await once(server, 'listening')
      return { name, port, server }
    } catch {
      // The port is in use: try another one.
    }
  }
}
