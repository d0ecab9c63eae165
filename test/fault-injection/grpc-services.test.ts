import { ChannelCredentials, ServerCredentials } from '@grpc/grpc-js'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { TestCa } from '../support/tls/certificates.ts'
import {
  waitForEndpoint,
  startCluster,
  startMember,
  startNodeProcess,
  type ClusterMember,
} from '../support/piko/cluster.ts'
import { GrpcClient } from '../support/http2/grpc-client.ts'
import { GrpcService } from '../support/http2/grpc-service.ts'
import { ENDPOINT, startAgent, startServer } from '../support/piko/piko.ts'
import { BUNDLE, RunningProgram } from '../support/piko/running-program.ts'

/** gRPC clients of services behind agents. */

const authority = new TestCa()
const { cert, key } = authority.issue()
const h2c = ServerCredentials.createInsecure()
const tls = ServerCredentials.createSsl(null, [
  { cert_chain: readFileSync(cert), private_key: readFileSync(key) },
])

/** Calls at once: more than the 256 new streams that a tunnel lets wait for their answer. */
const MANY = 300
/** A busy machine may take long to begin all of them. */
const nodeFlags = [`--proxy.http2.max-concurrent-streams=${MANY}`, '--proxy.timeout=2m']
const agentFlags = ['--tls.root-cas', authority.cert, '--timeout=2m']
const LONG = { timeout: 300_000 }

/** Each side sends a ping as soon as the last one was acknowledged. */
const PINGS = { 'grpc.keepalive_time_ms': 1, 'grpc.keepalive_timeout_ms': 60_000 }

/** A node with TLS on its proxy port, in front of a service without. */
async function startOwnNode(options = {}) {
  const service = await GrpcService.start(h2c, options)
  const node = await startServer([
    `--proxy.tls.cert=${cert}`,
    `--proxy.tls.key=${key}`,
    ...nodeFlags,
  ])
  await startAgent(node.addresses.upstream, service, { scheme: 'h2c://', flags: agentFlags })
  await node.log.logged('upstream connected')
  const trusted = ChannelCredentials.createSsl(readFileSync(authority.cert))
  return { service, client: new GrpcClient(node.addresses.proxy, trusted, options) }
}

/** A node without TLS that relays to the node of an agent, whose service has TLS. */
async function startRelayed(options = {}) {
  const service = await GrpcService.start(tls, options)
  const nodes = await startCluster(2, { flags: nodeFlags })
  const [owner, other] = nodes as [ClusterMember, ClusterMember]
  await startAgent(owner.addresses.upstream, service, { scheme: 'https://', flags: agentFlags })
  await waitForEndpoint(other, 'n1')
  const plain = ChannelCredentials.createInsecure()
  const client = new GrpcClient(other.addresses.proxy, plain, options)
  return { service, client }
}

describe.each([
  ['local node with TLS, h2c service', startOwnNode],
  ['relayed without TLS, TLS service', startRelayed],
])('gRPC, %s', (_, start) => {
  test('a unary call returns its response and trailing metadata', async () => {
    const { client } = await start()
    const unary = client.call('Unary').send('hello').end()
    expect(await unary.text()).toBe('hello')
    expect(await unary.ending()).toEqual({ code: 0, details: 'OK', trailing: 'last words' })
  })

  test('a failed call returns its status, message and metadata', async () => {
    const { client } = await start()
    expect(await client.call('Unary').send('fail').end().ending()).toEqual({
      code: 5,
      details: 'no such thing: 100 % gone',
      trailing: 'last words',
    })
  })

  test('each message of a server stream arrives before the next one is sent', async () => {
    const { client, service } = await start()
    const listen = client.call('Listen').send('').end()
    await expect.poll(() => service.listeners.length).toBe(1)
    for (const message of ['one', 'two', 'three']) {
      service.listeners[0]?.write(Buffer.from(message))
      expect(await listen.text()).toBe(message)
    }
    service.listeners[0]?.end()
    expect(await listen.ending()).toMatchObject({ code: 0 })
  })

  test('the messages of a client stream arrive in order', async () => {
    const { client } = await start()
    const join = client.call('Join').send('one, ').send('two, ').send('three').end()
    expect(await join.text()).toBe('one, two, three')
  })

  test('a bidirectional stream carries alternating requests and responses', async () => {
    const { client } = await start()
    const chat = client.call('Chat')
    for (const message of ['ping', 'pong', 'ping again']) {
      expect(await chat.send(message).text()).toBe(message)
    }
    expect(await chat.end().ending()).toMatchObject({ code: 0 })
  })

  test('a bidirectional stream that the service closes first returns its status', async () => {
    const { client } = await start()
    for (let i = 0; i < 20; i++) {
      const chat = client.call('Chat')
      expect(await chat.send('hello').text()).toBe('hello')
      expect(await chat.send('bye').ending()).toMatchObject({ code: 0 })
    }
  })

  test('an 8 MiB message is delivered in both directions', LONG, async () => {
    const { client } = await start()
    const message = randomBytes(8 * 1024 * 1024)
    const unary = client.call('Unary').send(message).end()
    expect(message.equals(await unary.message())).toBe(true)
    expect(await unary.ending()).toMatchObject({ code: 0 })
  })

  test('hundreds of concurrent calls share one connection', LONG, async () => {
    const { client, service } = await start()
    const chats = Array.from({ length: MANY }, () => client.call('Chat'))
    for (const round of ['first', 'second']) {
      const answers = chats.map(async (chat, i) => chat.send(`${round} ${i}`).text())
      expect(await Promise.all(answers)).toEqual(chats.map((_chat, i) => `${round} ${i}`))
    }
    expect(service.callCount).toBe(MANY)
    expect(service.peers.size).toBe(1)
    const endings = await Promise.all(chats.map(async (chat) => chat.end().ending()))
    expect(new Set(endings.map(({ code }) => code))).toEqual(new Set([0]))
  })

  test('an idle call stays open while both sides send keep-alive pings', LONG, async () => {
    const { client, service } = await start(PINGS)
    const chat = client.call('Chat')
    await chat.send('before').text()
    const pings = () => Math.min(client.pingCount, service.pingCount)
    await expect.poll(pings).toBeGreaterThan(20)
    expect(await chat.send('after').text()).toBe('after')
    expect(await chat.end().ending()).toMatchObject({ code: 0 })
  })

  test('cancelling a call propagates to the service', async () => {
    const { client, service } = await start()
    const chat = client.call('Chat')
    await chat.send('ping').text()
    chat.cancel()
    await expect.poll(() => service.cancelCount).toBe(1)
  })

  test('a call that exceeds its deadline fails on the client and is cancelled on the service', async () => {
    const { client, service } = await start()
    await client.call('Unary').send('first').end().ending()
    const late = client
      .call('Unary', { deadline: Date.now() + 500 })
      .send('wait')
      .end()
    expect(await late.ending()).toMatchObject({ code: 4 })
    await expect.poll(() => service.cancelCount).toBe(1)
  })

  test('no call fails while the service rotates its connections', LONG, async () => {
    const { client, service } = await start({ 'grpc.max_connection_age_ms': 50 })
    const callOn = async (): Promise<void> => {
      while (service.peers.size < 10) {
        expect(await client.call('Unary').send('hi').end().ending()).toMatchObject({ code: 0 })
      }
    }
    await Promise.all(Array.from({ length: 16 }, callOn))
  })

  test('a stream fails with UNAVAILABLE when its service dies', async () => {
    const { client, service } = await start()
    const chat = client.call('Chat')
    await chat.send('ping').text()
    await service.restart()
    expect(await chat.ending()).toMatchObject({ code: 14 })
  })

  test('calls share one connection, and use a new one when the service restarts', async () => {
    const { client, service } = await start()
    const messages = Array.from({ length: 100 }, (_value, i) => `message ${i}`)
    const responses = messages.map(async (message) =>
      client.call('Unary').send(message).end().text(),
    )
    expect(await Promise.all(responses)).toEqual(messages)
    expect(service.peers.size).toBe(1)
    const lost = client.call('Unary').send('wait').end().ending()
    await expect.poll(() => service.callCount).toBe(101)
    await service.restart()
    expect(await lost).toMatchObject({ code: 14 })
    expect(await client.call('Unary').send('again').end().text()).toBe('again')
  })
})

test(
  "a gRPC stream fails with UNAVAILABLE when its agent or the agent's node is killed",
  LONG,
  async () => {
    const service = await GrpcService.start(h2c)
    const owner = await startNodeProcess('n1')
    const other = await startMember('n2', [`--cluster.join=127.0.0.1:${owner.gossip.port}`])
    const plain = ChannelCredentials.createInsecure()
    const atOwner = new GrpcClient(owner.proxy, plain)
    const atOther = new GrpcClient(other.addresses.proxy, plain)
    const endingsAfter = async (killed: RunningProgram, clients: readonly GrpcClient[]) => {
      const chats = clients.map((client) => client.call('Chat'))
      for (const chat of chats) await chat.send('ping').text()
      await killed.stop('SIGKILL')
      return Promise.all(chats.map(async (chat) => (await chat.ending()).code))
    }
    const agent = new RunningProgram([
      BUNDLE,
      'agent',
      'http',
      ENDPOINT,
      `h2c://127.0.0.1:${service.port}`,
      `--connect.url=http://127.0.0.1:${owner.upstream.port}`,
    ])
    await waitForEndpoint(other, 'n1')
    expect(await endingsAfter(agent, [atOwner, atOther])).toEqual([14, 14])
    await startAgent(owner.upstream, service, { scheme: 'h2c://' })
    const status = async () => (await atOther.call('Unary').send('hi').end().ending()).code
    await expect.poll(status).toBe(0)
    expect(await endingsAfter(owner.program, [atOther])).toEqual([14])
  },
)
