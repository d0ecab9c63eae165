import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { CodedError } from '#std/errors.ts'
import { PeerFeed } from './peer-feed.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Fake peers that receive messages, with a configurable outcome for each RPC. */
class World {
  readonly got: string[] = []
  readonly peers = ['n2', 'n3']
  readonly unreachable: string[] = []
  readonly gone = new Set<string>()
  failure: string | undefined
  readonly receive = (body: unknown) => this.feed.handler.run(body, { nodeId: 'n2' })
  readonly received: unknown[] = []
  readonly feed = new PeerFeed<number>({
    name: 'events',
    calls: {
      call: async (nodeId, { name }, body) => {
        if (this.failure !== undefined) throw new CodedError(this.failure, 'no')
        this.got.push(`${nodeId} ${name} ${JSON.stringify(body)}`)
        return Promise.resolve()
      },
    },
    nodeOrder: {
      peers: () => this.peers,
      unreachablePeers: () => this.unreachable,
      mayRejoin: (nodeId) => !this.gone.has(nodeId),
    },
    onMessage: (message) => this.received.push(message),
  })

  async pass(ms = 0): Promise<void> {
    await vi.advanceTimersByTimeAsync(ms)
  }
}

test('PeerFeed: messages queued while an RPC is in flight are batched into the next RPC, in order', async () => {
  const world = new World()
  for (const message of [1, 2, 3]) world.feed.send(message)
  expect(world.feed.isBusy).toBe(true)
  await world.pass()
  expect(world.got).toEqual([
    'n2 events [1]',
    'n3 events [1]',
    'n2 events [2,3]',
    'n3 events [2,3]',
  ])
  expect(world.feed.isBusy).toBe(false)
})

test('PeerFeed: delivers queued messages when an unreachable peer comes back', async () => {
  const world = new World()
  world.peers.pop()
  world.failure = 'lost'
  world.feed.send(1)
  await world.pass(5_000)
  expect(world.feed.isReplicated).toBe(false)
  // By now gossip has marked the peer as unreachable.
  world.peers.pop()
  expect(world.feed.isReplicated).toBe(true)
  world.feed.send(2)
  world.failure = undefined
  await world.pass(1_000)
  expect(world.got).toEqual(['n2 events [1,2]'])
})

test('PeerFeed: queues messages for a peer that is already unreachable', async () => {
  const world = new World()
  world.unreachable.push(...world.peers.splice(0))
  world.failure = 'unknown-node'
  world.feed.send(1)
  await world.pass(5_000)
  world.peers.push(...world.unreachable.splice(0))
  world.failure = undefined
  world.feed.send(2)
  await world.pass(1_000)
  expect(world.got).toEqual(['n2 events [1,2]', 'n3 events [1,2]'])
})

test('PeerFeed: does not retry for a peer that has left or that rejects the messages', async () => {
  const world = new World()
  for (const failure of ['unknown-node', 'failed']) {
    world.failure = failure
    world.gone.add('n2').add('n3')
    world.feed.send(1)
    await world.pass()
    expect([world.feed.isBusy, world.got]).toEqual([false, []])
  }
})

test('PeerFeed: stops waiting for a peer that leaves between retries', async () => {
  const world = new World()
  world.failure = 'lost'
  world.feed.send(1)
  await world.pass()
  expect(world.feed.isBusy).toBe(true)
  world.gone.add('n2').add('n3')
  expect(world.feed.isBusy).toBe(false)
})

test('PeerFeed: passes received messages to the handler one at a time', async () => {
  const world = new World()
  await world.receive([1, { event: 2 }])
  await expect(world.receive('nonsense')).rejects.toThrow('malformed')
  expect(world.received).toEqual([1, { event: 2 }])
})
