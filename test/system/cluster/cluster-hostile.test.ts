import { createSocket } from 'node:dgram'
import type { Socket } from 'node:dgram'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { KeyRing } from '#server/cluster/membership/key-ring.ts'
import { DatagramCipher } from '#server/cluster/membership/datagram-cipher.ts'
import { randomBelow } from '#std/prng.ts'
import { dialPort } from '../../support/piko/piko.ts'
import { adminPage, metricOf, startCluster, startMember } from '../../support/piko/cluster.ts'

/**
 * Data from unknown hosts at the gossip port has no effect, and no response is larger than it.
 */

const SECRET = 's3cret'.repeat(6)
const OTHER_SECRET = 'another'.repeat(5)

/** A datagram socket that remembers what came back. */
class UnknownPeer {
  readonly socket: Socket
  readonly received: Buffer[] = []
  sentBytes = 0

  private constructor(socket: Socket) {
    this.socket = socket
    socket.on('message', (bytes) => this.received.push(bytes))
  }

  static async start(): Promise<UnknownPeer> {
    const socket = createSocket('udp4')
    socket.bind(0, '127.0.0.1')
    await once(socket, 'listening')
    onTestFinished(() => void socket.close())
    return new UnknownPeer(socket)
  }

  get address(): string {
    return `127.0.0.1:${this.socket.address().port}`
  }

  get receivedBytes(): number {
    return this.received.reduce((sum, { length }) => sum + length, 0)
  }

  send(node: ClusterMember, bytes: Uint8Array): void {
    this.sentBytes += bytes.length
    this.socket.send(bytes, node.addresses.gossip.port, '127.0.0.1')
  }

  /** Sends a packet that is answered, and waits until it is: what was sent before has been read. */
  async sendAndReceive(node: ClusterMember, question: Uint8Array): Promise<Buffer> {
    const answered = once(this.socket, 'message')
    this.send(node, question)
    return ((await answered) as [Buffer])[0]
  }
}

/** The first request of a node without known peers to an address that it joins. */
async function captureJoinRequest(flags: readonly string[] = []): Promise<Buffer> {
  const receiver = await UnknownPeer.start()
  const heard = once(receiver.socket, 'message')
  const asking = startMember('asker', [
    '--cluster.join',
    receiver.address,
    '--cluster.join-timeout',
    '100ms',
    '--cluster.abort-if-join-fails=false',
    ...flags,
  ])
  const [question] = (await heard) as [Buffer]
  await (await asking).stop()
  return question
}

/** Everything that a node knows, but for what time alone changes. */
async function knowledgeOf(node: ClusterMember): Promise<unknown> {
  const pages = ['/status/cluster/nodes', '/status/gossip/nodes', '/status/gossip/nodes/n2']
  return Promise.all(pages.map(async (page) => JSON.parse((await adminPage(node, page)).text)))
}

/** Everything is looked at: what a flood is refused is tried elsewhere. */
const OPEN = ['--cluster.gossip.max-stranger-packets', '1000000']

const below = (limit: number) => randomBelow(Math.random, limit)

/** Random bytes, and true packets that were cut or damaged. */
function* hostile(packets: readonly Buffer[], count: number): Generator<Buffer> {
  for (let i = 0; i < count; i++) {
    const packet = Buffer.from(packets[i % packets.length] as Buffer)
    const kind = i % 3
    if (kind === 0) yield Buffer.from(Array.from({ length: 1 + below(1_399) }, () => below(256)))
    else if (kind === 1) yield packet.subarray(0, below(packet.length))
    else {
      for (let flips = 1 + below(7); flips > 0; flips--) {
        const at = below(packet.length)
        packet[at] = (packet[at] as number) ^ (1 + below(255))
      }
      yield packet
    }
  }
}

const ROUNDS = 125
/**
 * So few that a socket's buffer holds them all: a datagram too many would be lost, the last first.
 */
const PER_ROUND = 40

test('random, truncated, corrupted and replayed datagrams do not change cluster state', async () => {
  const question = await captureJoinRequest()
  const [n1] = (await startCluster(2, { flags: OPEN })) as [ClusterMember]
  const before = await knowledgeOf(n1)
  const unknownPeer = await UnknownPeer.start()
  const answer = await unknownPeer.sendAndReceive(n1, question)
  for (let round = 0; round < ROUNDS; round++) {
    for (const bytes of hostile([question, answer], PER_ROUND)) unknownPeer.send(n1, bytes)
    await unknownPeer.sendAndReceive(n1, question)
  }
  expect(await knowledgeOf(n1)).toEqual(before)
  expect(unknownPeer.receivedBytes).toBeLessThanOrEqual(unknownPeer.sentBytes)
  expect(await metricOf(n1, 'piko_gossip_packets_dropped_total')).toBeGreaterThan(ROUNDS)
})

test('a gossip reply is never larger than its request (no amplification)', async () => {
  const question = await captureJoinRequest()
  const [n1] = (await startCluster(3)) as [ClusterMember]
  const unknownPeer = await UnknownPeer.start()
  for (let length = question.length; length > question.length - 300; length -= 50) {
    const asked = question.subarray(0, length)
    unknownPeer.received.length = 0
    unknownPeer.send(n1, asked)
    await unknownPeer.sendAndReceive(n1, question)
    for (const answer of unknownPeer.received) expect(answer.length).toBeLessThanOrEqual(length)
    if (length < question.length) expect(unknownPeer.received).toHaveLength(1)
  }
})

test('with a cluster secret, an unencrypted or replayed datagram gets no reply', async () => {
  const open = await captureJoinRequest()
  const foreign = await captureJoinRequest(['--cluster.secret', OTHER_SECRET])
  const own = await captureJoinRequest(['--cluster.secret', SECRET])
  const [n1] = (await startCluster(2, {
    flags: [...OPEN, '--cluster.secret', SECRET],
  })) as [ClusterMember]
  const before = await knowledgeOf(n1)
  const unknownPeer = await UnknownPeer.start()
  const member = new DatagramCipher(new KeyRing([SECRET]))
  for (let round = 0; round < ROUNDS; round++) {
    for (const bytes of hostile([open, foreign, own], PER_ROUND)) unknownPeer.send(n1, bytes)
    unknownPeer.send(n1, open)
    unknownPeer.send(n1, foreign)
    unknownPeer.send(n1, own)
    // Only what is sealed anew is answered, unreadably and within its own length.
    const asked = member.encrypt(open)
    const answer = await unknownPeer.sendAndReceive(n1, asked)
    expect(answer.length).toBeLessThanOrEqual(asked.length)
  }
  // The overheard question was answered when it came for the first time.
  expect(unknownPeer.received.length).toBeLessThanOrEqual(ROUNDS + 1)
  expect(await metricOf(n1, 'piko_gossip_packets_replayed_total')).toBeGreaterThanOrEqual(
    ROUNDS - 1,
  )
  expect(await knowledgeOf(n1)).toEqual(before)
})

test('garbage on the gossip TCP port closes the connection without changing cluster state', async () => {
  const [n1] = (await startCluster(2, { flags: OPEN })) as [ClusterMember]
  const before = await knowledgeOf(n1)
  for (const first of [
    'GET / HTTP/1.1\r\n\r\n',
    'S\xff\xff\xff\xff',
    'Sgarbage and more',
    'R?????????????',
  ]) {
    const client = await dialPort(n1.addresses.gossip)
    client.send(Buffer.from(first, 'latin1'))
    await client.ending()
  }
  expect(await knowledgeOf(n1)).toEqual(before)
})
