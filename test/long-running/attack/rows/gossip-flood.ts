import { randomBytes, randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import type { Socket } from 'node:dgram'
import { once } from 'node:events'
import type { Attacker } from '../attacker.ts'
import type { Row } from '../rows.ts'
import { startRawClients } from '../raw-clients.ts'

const SOCKETS = 4
/** The number of datagrams in flight for each socket. */
const AT_ONCE = 64
const PACKETS = 256

/** Random datagrams, and streams that announce a message without sending it. */
export const GOSSIP_FLOOD: Row = {
  name: 'hostile-gossip',
  minMs: 1_200,
  minCounts: { connections: 200, datagrams: 1_000 },
  begin: async (attacker) => {
    const { ports, address } = attacker.config
    const streams = { port: ports.gossip, count: 200, addresses: 16, pauseMs: 1_000 }
    await startRawClients(attacker, {
      ...streams,
      opening: Buffer.of(1, 0, 255, 255, 255),
      chunk: 'x',
    })
    const packets = Array.from({ length: PACKETS }, () => randomBytes(randomInt(1, 1_400)))
    for (let i = 0; i < SOCKETS; i++) {
      const socket = createSocket('udp4')
      socket.bind(0, address.replace(/\d+$/, `${1 + i}`))
      await once(socket, 'listening')
      for (let begun = 0; begun < AT_ONCE; begun++) sendDatagrams(attacker, socket, packets)
    }
  },
}

function sendDatagrams(attacker: Attacker, socket: Socket, packets: readonly Uint8Array[]): void {
  const packet = packets[randomInt(packets.length)] as Uint8Array
  socket.send(packet, attacker.config.ports.gossip, '127.0.0.1', (error) => {
    if (error === null) attacker.count('datagrams')
    setImmediate(sendDatagrams, attacker, socket, packets)
  })
}
