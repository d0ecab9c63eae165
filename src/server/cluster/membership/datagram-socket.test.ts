import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { afterEach, expect, test } from 'vitest'
import { freePorts } from '#benchmarks/free-ports.ts'
import { DatagramRateLimiter, DatagramSocket } from './datagram-socket.ts'

const sockets: Socket[] = []
const ports: DatagramSocket[] = []

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.close()
  await Promise.all(ports.splice(0).map(async (port) => port.close()))
})

async function openSocket(host: string): Promise<Socket> {
  const socket = createSocket('udp4')
  sockets.push(socket)
  socket.bind(0, host)
  await once(socket, 'listening')
  return socket
}

function addressOf(node: Socket): string {
  return `127.0.0.1:${node.address().port}`
}

interface OpenPort {
  readonly datagrams: DatagramSocket
  readonly number: number
  readonly heard: readonly string[]
}

/** A socket with a rate limit of ten datagrams per second from unknown senders. */
async function openPort(nodeAddresses: readonly string[]): Promise<OpenPort> {
  const heard: string[] = []
  const handler = {
    onPacket: (_from: string, bytes: Buffer) => heard.push(bytes.toString()),
    onRejected: () => {},
    getNodeAddresses: () => nodeAddresses,
  }
  const datagrams = new DatagramSocket(handler, 10)
  ports.push(datagrams)
  const { number } = await freePorts('number')
  await datagrams.bind({ host: '127.0.0.1', port: number })
  return { datagrams, number, heard }
}

/** Resends until a datagram arrives, since UDP may drop them. */
async function tell(socket: Socket, { number, heard }: OpenPort, text: string): Promise<void> {
  while (!heard.includes(text)) {
    await new Promise((sent) => socket.send(text, number, '127.0.0.1', sent))
    await new Promise(setImmediate)
  }
}

/** Floods the port until its shared socket closes, which the sender sees as an error. */
async function flood(number: number): Promise<void> {
  const socket = await openSocket('127.0.0.1')
  const errors: Error[] = []
  socket.on('error', (error) => errors.push(error))
  socket.connect(number, '127.0.0.1')
  await once(socket, 'connect')
  while (errors.length === 0) {
    socket.send('flood')
    await new Promise(setImmediate)
  }
}

test('DatagramSocket: during a flood, reads datagrams from known nodes only', async () => {
  const nodes = [await openSocket('127.0.0.1'), await openSocket('127.0.0.1')]
  const port = await openPort(nodes.map(addressOf))
  await flood(port.number)
  for (const [i, node] of nodes.entries()) {
    await tell(node, port, `from node ${i}`)
    port.datagrams.send(addressOf(node), Buffer.from('answer'))
    const [answer] = (await once(node, 'message')) as [Buffer]
    expect(answer.toString()).toBe('answer')
  }
})

test(
  'DatagramSocket: during a flood, accepts replies from an address that the node has sent to',
  { tags: 'slow' },
  async () => {
    const node = await openSocket('127.0.0.1')
    const port = await openPort([])
    await flood(port.number)
    for (const text of ['one', 'two']) port.datagrams.send(addressOf(node), Buffer.from(text))
    const [question] = (await once(node, 'message')) as [Buffer]
    expect(['one', 'two']).toContain(question.toString())
    await tell(node, port, 'answer')
  },
)

test(
  'DatagramSocket: accepts datagrams from unknown senders again after a flood',
  { tags: 'slow' },
  async () => {
    const node = await openSocket('127.0.0.1')
    const port = await openPort([addressOf(node)])
    await flood(port.number)
    await tell(await openSocket('127.0.0.1'), port, 'new here')
    await flood(port.number)
    await tell(node, port, 'still here')
    expect(port.heard).toContain('still here')
  },
)

test('DatagramSocket: a known node in another address family does not affect the other nodes', async () => {
  const node = await openSocket('127.0.0.1')
  const port = await openPort(['[::1]:8003', addressOf(node)])
  await flood(port.number)
  await tell(node, port, 'here')
  expect(port.heard).toContain('here')
})

test('DatagramSocket: closing the socket during a flood releases the port', async () => {
  const { datagrams, number } = await openPort([addressOf(await openSocket('127.0.0.1'))])
  await flood(number)
  await datagrams.close()
  const next = createSocket('udp4')
  sockets.push(next)
  next.bind(number, '127.0.0.1')
  await once(next, 'listening')
  expect(next.address().port).toBe(number)
})

test('DatagramSocket: the bind error names the port that is in use', async () => {
  const taken = (await openSocket('127.0.0.1')).address().port
  const handler = { onPacket: () => {}, onRejected: () => {}, getNodeAddresses: () => [] }
  const bound = new DatagramSocket(handler, 10).bind({ host: '127.0.0.1', port: taken })
  await expect(bound).rejects.toThrow(`listen on 127.0.0.1:${taken} (UDP)`)
})

test('DatagramRateLimiter: above the limit, allows only known addresses until the next second', () => {
  const gate = new DatagramRateLimiter(3, () => ['10.0.0.1:8003'])
  const allowed = (from: string, nowMs: number) => gate.allow(from, nowMs)
  expect([1, 2, 3, 4].map(() => allowed('attacker', 0))).toEqual([true, true, true, false])
  expect(allowed('10.0.0.1:8003', 500)).toBe(true)
  expect(allowed('attacker', 999)).toBe(false)
  expect(allowed('attacker', 1_000)).toBe(true)
})

test('DatagramRateLimiter: fetches known addresses at most once per second, and only during a flood', () => {
  let asked = 0
  const gate = new DatagramRateLimiter(1, () => {
    asked += 1
    return []
  })
  gate.allow('a', 0)
  expect(asked).toBe(0)
  for (let i = 0; i < 100; i++) gate.allow('a', 1)
  expect(asked).toBe(1)
})
