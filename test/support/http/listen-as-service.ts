import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import type { Server } from 'node:net'

/**
 * Linux assigns port 0 from only 7,000 ports, so concurrent tests often get a port that was just
 * released. A service would then receive connections meant for a stopped node, and a stopped
 * service would seem to answer. Services therefore use ports below the ephemeral range, and above
 * the ranges that tests give to `proxy.tcp_port_range`.
 */
const PORTS = [24_000, 32_768] as const

/** Listens on 127.0.0.1. Port 0 selects a free port that the kernel gives to no other listener. */
export async function listenAsService(server: Server, port = 0): Promise<void> {
  try {
    await once(server.listen(port || randomInt(...PORTS), '127.0.0.1'), 'listening')
  } catch (error) {
    if (port !== 0 || error.code !== 'EADDRINUSE') throw error
    await listenAsService(server)
  }
}
