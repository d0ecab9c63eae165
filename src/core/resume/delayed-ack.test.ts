import { expect, test } from 'vitest'
import { ResumeWorld, TIMEOUT_MS } from '#test/support/fakes/resume-world.ts'
import { SEED } from '#test/support/runner/seed.ts'
import { YamuxError } from '../yamux/errors.ts'
import { HEADER_BYTES as YAMUX_HEADER_BYTES } from '../yamux/frame.ts'
import { DELAYED_ACK } from './path.ts'

/** A 40-byte WebSocket message, masked from the client and unmasked from the service. */
const MESSAGE_BYTES = [46, 42]
/** The headers of a yamux frame in its own WebSocket message, from the node and from the agent. */
const TUNNEL_HEADER_BYTES = [YAMUX_HEADER_BYTES + 2, YAMUX_HEADER_BYTES + 6]
const PLAIN_ECHO_BYTES = [...MESSAGE_BYTES, ...TUNNEL_HEADER_BYTES].reduce((a, b) => a + b)

/** Returns a world whose applications read, but leave the writing to the test. */
function createWorld() {
  const world = new ResumeWorld(SEED, [Buffer.alloc(8_192), Buffer.alloc(8_192)])
  world.client.hasEnded = world.agent.hasEnded = true
  world.run()
  return world
}

/** Delivers what each end has written in one piece. Returns the bytes that a tunnel would carry. */
function transmit(world) {
  let tunnelBytes = 0
  for (const [index, side] of world.paths[0].entries()) {
    if (side.queue.length > 0) tunnelBytes += TUNNEL_HEADER_BYTES[index] + side.queue.length
    side.deliver(Infinity)
    if (side.queue.length === 0) side.deliver(0)
  }
  for (const application of [world.client, world.agent]) application.read(Infinity)
  return tunnelBytes === 0 ? 0 : tunnelBytes + transmit(world)
}

test.each([100, 500, 10_000])(
  'resumption adds at most a quarter to the tunnel bytes of a small echo every %i ms',
  (intervalMs) => {
    const world = createWorld()
    const echoCount = 200
    let tunnelBytes = 0
    let bufferedBytesMax = 0
    for (let ms = 0; ms <= echoCount * intervalMs + DELAYED_ACK.delayMsMax; ms += 100) {
      const isDue = ms % intervalMs === 0 && ms < echoCount * intervalMs
      for (const [index, { stream }] of (isDue ? [world.client, world.agent] : []).entries())
        stream.write(new Uint8Array(MESSAGE_BYTES[index]))
      tunnelBytes += transmit(world)
      bufferedBytesMax = Math.max(bufferedBytesMax, world.client.stream.bufferedBytes)
      if (ms % 1_000 === 0) world.advance(1_000)
      tunnelBytes += transmit(world)
    }
    expect(world.client.received.length).toBe(echoCount * MESSAGE_BYTES[1])
    expect(tunnelBytes / echoCount / PLAIN_ECHO_BYTES).toBeLessThanOrEqual(1.25)
    expect(bufferedBytesMax).toBeLessThan(4_096)
    expect(world.bufferedBytes).toBe(0)
  },
)

test.each([
  [1, DELAYED_ACK.bytesMax - 1, false],
  [1, DELAYED_ACK.bytesMax, true],
  [DELAYED_ACK.readsMax - 1, 1, false],
  [DELAYED_ACK.readsMax, 1, true],
])('%i messages of %i bytes are acknowledged on the next tick: %s', (count, size, isAcked) => {
  const world = createWorld()
  for (let i = 0; i < count; i++) {
    world.client.stream.write(new Uint8Array(size))
    transmit(world)
  }
  world.advance(1_000)
  transmit(world)
  expect(world.bufferedBytes === 0).toBe(isAcked)
})

test('a delayed acknowledgement does not turn a complete exchange into a reset', () => {
  const world = createWorld()
  world.client.stream.write(new Uint8Array(40))
  world.run()
  world.agent.stream.end()
  world.run()
  world.paths[0][0].handler.reset(new YamuxError('session-lost'))
  world.client.stream.end()
  world.advance(TIMEOUT_MS)
  expect(world.client.events).toEqual(['end'])
})

/** Closes the client with 4,000 bytes in flight, and delivers them at the given rate. */
function finishOverSlowPath(bytesPerSecond, seconds) {
  const world = createWorld()
  const [clientSide, agentSide] = world.paths[0]
  world.client.stream.write(new Uint8Array(4_000))
  world.client.stream.finish()
  for (let second = 0; second < seconds; second++) {
    if (bytesPerSecond > 0) clientSide.deliver(bytesPerSecond)
    world.agent.read(Infinity)
    world.advance(1_000)
    agentSide.deliver(Infinity)
  }
  return world
}

test.each([20, 100])('a closing connection delivers its data at %i bytes per second', (rate) => {
  const { agent } = finishOverSlowPath(rate, 300)
  expect([agent.received.length, agent.events[0]]).toEqual([4_000, 'end'])
})

test('a closing connection gives up on a peer that never acknowledges', () => {
  const world = finishOverSlowPath(0, 72)
  expect([world.client.stream.isComplete, world.bufferedBytes]).toEqual([true, 0])
})
