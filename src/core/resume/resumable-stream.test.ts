import { expect, test } from 'vitest'
import { ResumeWorld, TIMEOUT_MS } from '#test/support/fakes/resume-world.ts'
import { SEED, testRandom } from '#test/support/runner/seed.ts'
import { YamuxError } from '../yamux/errors.ts'
import { decodeStatus, encodeFrame, encodeStatus, FrameType } from './frame.ts'

const LOST = new YamuxError('session-lost')
const randomBytes = (length) => Uint8Array.from({ length }, () => testRandom() * 256)
/** The pattern has a prime length, so that a shift by whole frames or windows shows. */
const createData = (length) => [0, 1].map(() => Buffer.alloc(length, randomBytes(4_099)))
const lose = (path) => path.forEach((side) => side.handler.reset(LOST))

function expectIntact({ client, agent }, label = '') {
  const isIntact = [client.received.equals(agent.data), agent.received.equals(client.data)]
  const events = [client.events, agent.events]
  expect({ label, isIntact, events, bufferedBytes: client.stream.bufferedBytes }).toEqual({
    label,
    isIntact: [true, true],
    events: [['end'], ['end']],
    bufferedBytes: 0,
  })
}

/** Yields a world for every offset in each direction, stopped with its path cut there. */
function* cutEverywhere() {
  const data = createData(60)
  for (const waiting of [undefined, 'client', 'agent']) {
    for (const direction of [0, 1]) {
      for (let offset = 0; ; offset++) {
        const world = new ResumeWorld(SEED, data)
        if (waiting !== undefined) world[waiting].waitsForEnd = true
        const side = world.paths[0][direction]
        side.cutAt = offset
        world.run()
        if (side.deliveredBytes < offset) break
        yield [world, `${waiting} waits, direction ${direction}, offset ${offset}`]
      }
    }
  }
}

test.each(['is lost', 'wakes up later'])(
  'no byte is lost, repeated or reordered if the path is cut at any offset and %s',
  { tags: 'slow' },
  (fate) => {
    let cutCount = 0
    for (const [world, label] of cutEverywhere()) {
      cutCount += 1
      if (fate === 'is lost') lose(world.paths[0])
      // The second path is cut too, during or soon after its handshake.
      for (const cutAt of [cutCount % 90, Infinity]) {
        if (!world.client.stream.isComplete) world.attach()[cutCount % 2].cutAt = cutAt
        for (const side of world.paths[0]) side.cutAt = Infinity
        world.run()
      }
      expect(world.client.stream.isComplete).toBe(true)
      expectIntact(world, label)
    }
    expect(cutCount).toBeGreaterThan(6 * 60)
  },
)

test('giving up at any offset is a reset, and an end comes only after all data', () => {
  for (const [world, label] of cutEverywhere()) {
    const { client, agent } = world
    lose(world.paths[0])
    world.advance(TIMEOUT_MS)
    for (const [end, peer] of [
      [client, agent],
      [agent, client],
    ]) {
      const hasAll = end.received.equals(peer.data)
      const isUnfinished = !hasAll || !peer.received.equals(end.data)
      expect({
        label,
        isPrefix: end.received.equals(peer.data.subarray(0, end.received.length)),
        hasEarlyEnd: end.events.includes('end') && !hasAll,
        lacksReset: isUnfinished && !end.events.includes('not-resumed'),
      }).toEqual({ label, isPrefix: true, hasEarlyEnd: false, lacksReset: false })
    }
    expect(world.bufferedBytes).toBe(0)
  }
})

test.each([false, true])(
  'many windows of data survive random cuts (throttled: %s)',
  (isThrottled) => {
    const world = new ResumeWorld(SEED, createData(1_500_000))
    world.isThrottled = isThrottled
    for (let cuts = 0; cuts < 12 && !world.client.stream.isComplete; cuts++) {
      const side = world.attach()[cuts % 2]
      if (cuts < 11) side.cutAt = Math.floor(testRandom() * 100_000)
      world.run()
    }
    expectIntact(world)
    expect(world.bufferedBytes).toBe(0)
  },
)

test('an end that does not read gets one window, and can still send', () => {
  const world = new ResumeWorld(SEED, createData(1_000_000))
  world.client.isReading = false
  world.run()
  expect(world.client.received.length).toBe(256 * 1024)
  expect(world.agent.events).toEqual(['end'])
  world.client.isReading = true
  world.run()
  expectIntact(world)
})

test('an unresponsive path that recovers cancels the timeout', () => {
  const world = new ResumeWorld(SEED, createData(60))
  world.client.waitsForEnd = world.agent.waitsForEnd = true
  for (const side of world.paths[0]) side.handler.onUnresponsive(LOST)
  world.run()
  world.advance(TIMEOUT_MS)
  expect(world.client.stream.isInterrupted).toBe(false)
  world.client.waitsForEnd = false
  world.run()
  expectIntact(world)
})

test('finish gives up on a peer that does not read', () => {
  const world = new ResumeWorld(SEED, createData(1_000_000))
  world.agent.isReading = false
  world.run()
  world.client.stream.finish()
  for (let second = 0; second < 15; second++) world.advance(1_000)
  world.run()
  expect([world.agent.events, world.bufferedBytes]).toEqual([['aborted'], 0])
})

test.each(['client', 'agent'])(
  'a half-closed connection outlasts a paused %s, but not an idle one',
  (role) => {
    const world = new ResumeWorld(SEED, createData(60))
    const reader = world[role]
    Object.assign(reader, { isReading: false, isWritable: false })
    const wait = (minutes) => {
      for (let second = 0; second < 60 * minutes; second += 10) {
        world.run()
        world.advance(10_000)
      }
    }
    wait(20)
    expect([reader.events, reader.stream.isComplete]).toEqual([['end'], false])
    reader.isReading = true
    wait(6)
    expect(reader.events).toEqual(['end', 'ended'])
  },
)

test('an eviction frees the memory at once, and notifies the handler later', async () => {
  const world = new ResumeWorld(SEED, createData(60))
  world.agent.write(10)
  world.agent.stream.evict()
  expect([world.agent.events, world.bufferedBytes]).toEqual([[], 0])
  await Promise.resolve()
  expect(world.agent.events).toEqual(['budget-spent'])
})

test('a reset reaches the other end without a timeout', () => {
  const world = new ResumeWorld(SEED, createData(60))
  world.client.stream.reset()
  world.run()
  expect(world.agent.events).toEqual(['aborted'])
})

/** Returns a world in which `role` has written `byteCount` bytes and called `resetAfterData`. */
function resettingWorld(role, byteCount) {
  const world = new ResumeWorld(SEED, createData(1_000_000))
  const [sender, receiver] = [world[role], world[role === 'agent' ? 'client' : 'agent']]
  sender.write(byteCount)
  sender.stream.resetAfterData()
  sender.stream.end()
  sender.hasEnded = receiver.hasEnded = true
  return { world, sender, receiver }
}

test.each(['client', 'agent'])('resetAfterData of the %s outlasts a lost path', (role) => {
  const { world, sender, receiver } = resettingWorld(role, 600_000)
  for (const side of world.paths[0]) side.cutAt = 100_000
  world.run()
  lose(world.paths[0])
  world.attach()
  world.run()
  expect(receiver.received.equals(sender.data.subarray(0, 600_000))).toBe(true)
  expect([receiver.events, world.bufferedBytes]).toEqual([['aborted'], 0])
})

test.each([
  ['its deadline', (world) => world.advance(10_000)],
  ['a reset', (world) => world.agent.stream.reset()],
  ['lost access', (world) => world.agent.stream.abort('target-denied')],
])('resetAfterData charges its bytes, and gives up on a paused reader at %s', (_, giveUp) => {
  const { world, sender, receiver } = resettingWorld('agent', 600_000)
  receiver.isReading = false
  world.run()
  expect(sender.stream.bufferedBytes).toBeGreaterThanOrEqual(600_000 - receiver.received.length)
  giveUp(world)
  world.run()
  expect([receiver.events, world.bufferedBytes]).toEqual([['aborted'], 0])
})

test.each([
  ['an acknowledgement of unsent bytes', encodeStatus({ received: 1, limit: 9, ping: 0, pong: 0 })],
  ['more than the window', encodeFrame(FrameType.data, new Uint8Array(256 * 1024 + 1))],
  ['data after the end', Uint8Array.of(FrameType.end, 0, 0, 0, FrameType.data, 0, 0, 1, 7)],
  ['a short status', encodeFrame(FrameType.status, new Uint8Array(3))],
  ['a long control frame', Uint8Array.of(FrameType.status, 255, 0, 0, 0)],
  ['an unknown frame', Uint8Array.of(99, 0, 0, 0)],
])('%s resets the connection', (_name, bytes) => {
  const world = new ResumeWorld(SEED, createData(60))
  world.paths[0][1].handler.data(bytes)
  expect([world.agent.events, world.bufferedBytes]).toEqual([['protocol'], 0])
})

test('offsets are not limited to 32 bits', () => {
  const status = { received: 2 ** 32 + 1, limit: Number.MAX_SAFE_INTEGER, ping: 256, pong: 0 }
  expect(decodeStatus([...encodeStatus(status).subarray(4)])).toEqual(status)
})
