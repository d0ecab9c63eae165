import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import type { Server } from 'node:net'

/**
 * Below the range of ports for outgoing connections (from 32768 on Linux, 49152 elsewhere), so that
 * a restarted program finds its port free.
 */
const LOWEST = 10_000
const HIGHEST = 32_767

/**
 * Finds free ports on the loopback. They are held until all are found, so that they differ. Another
 * program could still take one before it is used; that shows in its log.
 */
export async function freePorts<Name extends string>(
  ...names: readonly Name[]
): Promise<Record<Name, number>> {
  const holders = await Promise.all(names.map(hold))
  await Promise.all(holders.map(async ({ server }) => once(server.close(), 'close')))
  const ports = holders.map(({ name, port }) => [name, port])
  return Object.fromEntries(ports) as Record<Name, number>
}

interface Holder {
  readonly name: string
  readonly port: number
  readonly server: Server
}

async function hold(name: string): Promise<Holder> {
  for (;;) {
    // Not Math.random: two test runs with one seed would choose the same ports.
    const port = randomInt(LOWEST, HIGHEST + 1)
    const server = createServer().listen(port, '127.0.0.1')
    try {
      await once(server, 'listening')
      return { name, port, server }
    } catch {
      // The port is in use: try another one.
    }
  }
}
