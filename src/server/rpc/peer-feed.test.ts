import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { CodedError } from '../../std/errors.ts'
import { PeerFeed } from './peer-feed.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Nodes that take messages, and how each call of this one ends. */
class World {
  readonly got: string[] = []
  readonly peers = ['n2', 'n3']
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
    order: { peers: () => this.peers, mayReturn: (nodeId) => !this.gone.has(nodeId) },
    received: (message) => this.received.push(message),
  })

  async pass(ms = 0): Promise<void> {
    await vi.advanceTimersByTimeAsync(ms)
  }
}

test('PeerFeed: what comes up during a call goes with the next one, in order', async () => {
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

test('PeerFeed: a node that is out of reach gets its messages when it is back', async () => {
  const world = new World()
  world.peers.pop()
  world.failure = 'lost'
  world.feed.send(1)
  await world.pass(5_000)
  // Gossip holds it for unreachable by now.
  world.peers.pop()
  world.feed.send(2)
  world.failure = undefined
  await world.pass(1_000)
  expect(world.got).toEqual(['n2 events [1,2]'])
})

test('PeerFeed: a node that left gets nothing more, nor does one that refuses', async () => {
  const world = new World()
  for (const failure of ['unknown-node', 'failed']) {
    world.failure = failure
    world.gone.add('n2').add('n3')
    world.feed.send(1)
    await world.pass()
    expect([world.feed.isBusy, world.got]).toEqual([false, []])
  }
})

test('PeerFeed: a node that leaves between two tries is not waited for', async () => {
  const world = new World()
  world.failure = 'lost'
  world.feed.send(1)
  await world.pass()
  expect(world.feed.isBusy).toBe(true)
  world.gone.add('n2').add('n3')
  expect(world.feed.isBusy).toBe(false)
})

test('PeerFeed: messages of other nodes are handed on one by one', async () => {
  const world = new World()
  await world.receive([1, { event: 2 }])
  await expect(world.receive('nonsense')).rejects.toThrow('malformed')
  expect(world.received).toEqual([1, { event: 2 }])
})
