import { randomBytes, randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import type { Socket } from 'node:dgram'
import { once } from 'node:events'
import type { Party } from '../party.ts'
import type { Row } from '../rows.ts'
import { sendStrangers } from '../strangers.ts'

const SOCKETS = 4
/** The number of datagrams in flight for each socket. */
const AT_ONCE = 64
const PACKETS = 256

/** Random datagrams, and streams that announce a message without sending it. */
export const GOSSIP_FLOOD: Row = {
  name: 'hostile-gossip',
  minMs: 1_200,
  proof: { connections: 200, datagrams: 1_000 },
  begin: async (party) => {
    const { ports, address } = party.orders
    const streams = { port: ports.gossip, count: 200, addresses: 16, pauseMs: 1_000 }
    await sendStrangers(party, { ...streams, opening: Buffer.of(1, 0, 255, 255, 255), chunk: 'x' })
    const packets = Array.from({ length: PACKETS }, () => randomBytes(randomInt(1, 1_400)))
    for (let i = 0; i < SOCKETS; i++) {
      const socket = createSocket('udp4')
      socket.bind(0, address.replace(/\d+$/, `${1 + i}`))
      await once(socket, 'listening')
      for (let begun = 0; begun < AT_ONCE; begun++) shoot(party, socket, packets)
    }
  },
}

function shoot(party: Party, socket: Socket, packets: readonly Uint8Array[]): void {
  const packet = packets[randomInt(packets.length)] as Uint8Array
  socket.send(packet, party.orders.ports.gossip, '127.0.0.1', (error) => {
    if (error === null) party.count('datagrams')
    setImmediate(shoot, party, socket, packets)
  })
}
