import { describe, expect, test } from 'vitest'
import { SimulatedLink } from '../../test/support/simulated-link.ts'
import { TcpFlow } from '../../test/support/simulated-tcp.ts'
import { Recorder } from '../../test/support/yamux-world.ts'

/** Sessions on links with a rate and a delay, in virtual time. */

const GRID = [32, 2_000, 20_000, 200_000]
  .flatMap((kbits) => [2, 40, 200, 600].map((rttMs) => ({ kbits, rttMs })))
  .filter(({ kbits, rttMs }) => kbits * rttMs < 100_000_000)

/** Long enough for many round trips and frames. */
const durationOf = ({ kbits, rttMs }) => Math.max(50 * rttMs, kbits < 100 ? 120_000 : 4_000)

/** The time of the smallest limit on the link, the round trip and its queue. */
const fairRequestMs = ({ kbits, rttMs }) => (4_096 * 8) / kbits + 2 * rttMs + 70

function mostPerSecond(timesMs: readonly number[]): number {
  return Math.max(
    ...timesMs.map((atMs, i) => timesMs.findLastIndex((t) => t < atMs + 1_000) - i + 1),
  )
}

describe.each(GRID)('FlightLimit: at $kbits kbit/s and $rttMs ms', (shape) => {
  test.each([
    ['one transfer', 1, false],
    ['eight transfers', 8, false],
    ['eighty transfers to a Go-like peer', 80, true],
  ])('%s fill the link, and a small request passes', (_, count, goLike) => {
    const link = new SimulatedLink({ ...shape, goLike })
    for (let i = 0; i < count; i++) link.node.pour()
    // Each new stream may send its first bytes at once.
    link.run(durationOf(shape) / 2 + (count * 2_048 * 8) / shape.kbits)
    const { toAgent, requestMs } = link.measure(durationOf(shape))
    expect(link.errors).toEqual([])
    expect(toAgent).toBeGreaterThan(0.9)
    expect(requestMs).toBeLessThan(fairRequestMs(shape))
    expect(mostPerSecond(link.node.pingsMs)).toBeLessThanOrEqual(100)
  })

  test('both directions carry a transfer at once, and a small request passes', () => {
    const link = new SimulatedLink(shape)
    link.agent.pour()
    link.run(durationOf(shape) / 4)
    link.node.pour()
    link.run(durationOf(shape) / 2)
    const { toAgent, toNode, requestMs } = link.measure(durationOf(shape))
    expect(link.errors).toEqual([])
    // On a far link the share is anywhere from 0.6 to 0.75, by the phase of the two transfers.
    expect(Math.min(toAgent, toNode)).toBeGreaterThan(0.55)
    expect(requestMs).toBeLessThan(2 * fairRequestMs(shape))
  })
})

test.each([false, true])('FlightLimit: follows a link that changes (Go-like: %s)', (goLike) => {
  const link = new SimulatedLink({ kbits: 20_000, rttMs: 40, goLike })
  for (let i = 0; i < 8; i++) link.node.pour()
  link.run(5_000)
  const changes = [
    { kbits: 500, rttMs: 40 },
    { kbits: 20_000, rttMs: 40 },
    { kbits: 20_000, rttMs: 240 },
    { kbits: 5_000, rttMs: 40 },
  ]
  for (const shape of changes) {
    link.node.bytesPerSecond = shape.kbits * 125
    link.node.delayMs = shape.rttMs - link.agent.delayMs
    link.run(15_000)
    const { toAgent, requestMs } = link.measure(15_000)
    expect({ shape, isUsed: toAgent > 0.85 }).toEqual({ shape, isUsed: true })
    expect(requestMs).toBeLessThan(fairRequestMs(shape))
  }
  expect(link.errors).toEqual([])
})

const LOSSY = { kbits: 10_000, rttMs: 100, queueMs: 100 }
const LINKS = {
  '0.1 % loss, BBR': { ...LOSSY, loss: 0.001, tcp: 'bbr' },
  '1 % loss, BBR': { ...LOSSY, loss: 0.01, tcp: 'bbr' },
  '0.1 % loss, CUBIC': { ...LOSSY, loss: 0.001 },
  '1 % loss, CUBIC': { ...LOSSY, loss: 0.01 },
  'jitter of 40 ms': { kbits: 10_000, rttMs: 40, queueMs: 400, jitterMs: 40 },
  'jitter of 150 ms': { kbits: 10_000, rttMs: 50, queueMs: 800, jitterMs: 150 },
  'a round trip that rises': { kbits: 10_000, rttMs: 10, queueMs: 200, laterRttMs: 200 },
}

/** A transfer over TCP: its share of the link, and the time of small requests beside it. */
function transfer({ laterRttMs, ...shape }, seed, isDirect = false) {
  const link = new SimulatedLink({ tcp: 'cubic', ...shape, seed })
  const { node, agent } = link
  link.run(3_000)
  const direct = new TcpFlow(node, agent, shape.tcp ?? 'cubic')
  if (isDirect) direct.write(Infinity)
  else node.pour()
  link.run(4_000)
  if (laterRttMs !== undefined) node.delayMs = agent.delayMs = laterRttMs / 2
  link.run(8_000)
  const before = direct.deliveredBytes
  const { toAgent, requestMs } = link.measure(30_000)
  if (!isDirect) expect(link.errors).toEqual([])
  return { share: toAgent + (direct.deliveredBytes - before) / 30 / node.bytesPerSecond, requestMs }
}

const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1]

test.each(Object.entries(LINKS))('FlightLimit: keeps up with a direct flow: %s', (_, shape) => {
  const seeds = [1, 2, 3]
  const own = seeds.map((seed) => transfer(shape, seed))
  const direct = median(seeds.map((seed) => transfer(shape, seed, true).share))
  expect(median(own.map(({ share }) => share)) / direct).toBeGreaterThan(0.8)
  // The longest round trip that the link itself makes.
  const { rttMs, laterRttMs = rttMs, jitterMs = 0 } = shape
  const linkMs = laterRttMs + 2 * jitterMs
  expect(median(own.map(({ requestMs }) => requestMs))).toBeLessThan(5 * linkMs)
})

// The share of a flow that joins another depends much on the luck of its first losses, also for a
// direct one. What the limit can do is never to leave TCP short of bytes.
describe.each([
  { kbits: 10_000, queueMs: 100 },
  { kbits: 10_000, queueMs: 500 },
  { kbits: 4_000, queueMs: 1_000 },
])('FlightLimit: beside a foreign flow in a queue of $queueMs ms', (shape) => {
  test.each([false, true])('TCP sends all that it may (Go-like: %s)', (goLike) => {
    const link = new SimulatedLink({ ...shape, rttMs: 30, tcp: 'cubic', goLike })
    new TcpFlow(link.node, link.agent, 'cubic').write(Infinity)
    link.run(4_000)
    link.node.pour()
    link.run(10_000)
    let fullCount = 0
    for (let i = 0; i < 400; i++) {
      link.run(100)
      if (link.node.tcp.isWindowFull) fullCount += 1
    }
    expect(fullCount / 400).toBeGreaterThan(0.85)
    expect(link.measure(20_000).requestMs).toBeLessThan(5 * (30 + shape.queueMs))
    expect(link.errors).toEqual([])
  })
})

test.each([
  { kbits: 20_000, rttMs: 100, queueMs: 100 },
  { kbits: 2_000, rttMs: 40, queueMs: 100 },
  { kbits: 2_000, rttMs: 40, queueMs: 1_000 },
])('FlightLimit: a clean link keeps its short queue under TCP: %o', (shape) => {
  const { share, requestMs } = transfer(shape, 1)
  expect(share).toBeGreaterThan(0.95)
  expect(requestMs).toBeLessThan(shape.rttMs + 60)
})

test('FlightLimit: the queue is short again after a foreign flow has ended', () => {
  const link = new SimulatedLink({ kbits: 4_000, rttMs: 30, queueMs: 1_000, tcp: 'cubic' })
  new TcpFlow(link.node, link.agent, 'cubic').write(10_000_000)
  link.run(3_000)
  link.node.pour()
  link.run(15_000)
  expect(link.measure(5_000).requestMs).toBeGreaterThan(200)
  link.run(60_000)
  const { toAgent, requestMs } = link.measure(10_000)
  expect(toAgent).toBeGreaterThan(0.95)
  expect(requestMs).toBeLessThan(100)
})

test('FlightLimit: windows follow a route that gets longer while the receiver talks too', () => {
  const link = new SimulatedLink({ kbits: 30_000, rttMs: 10 })
  link.node.pour()
  link.measure(2_000)
  link.node.delayMs = link.agent.delayMs = 100
  link.measure(4_000)
  expect(link.measure(4_000).toAgent).toBeGreaterThan(0.9)
})

test('FlightLimit: windows for a Go-like peer follow a route that got longer while idle', () => {
  const link = new SimulatedLink({ kbits: 30_000, rttMs: 10, goLike: true })
  link.run(1_000)
  link.node.delayMs = link.agent.delayMs = 100
  link.run(31_000)
  link.agent.pour()
  link.run(5_000)
  expect(link.measure(5_000).toNode).toBeGreaterThan(0.9)
})

test('FlightLimit: the queue of a Go-like peer on the way back does not starve a transfer', () => {
  const link = new SimulatedLink({ kbits: 2_000, rttMs: 40, goLike: true })
  link.agent.pour()
  link.run(3_000)
  link.node.pour()
  link.run(15_000)
  const { toAgent, toNode } = link.measure(60_000)
  expect(Math.min(toAgent, toNode)).toBeGreaterThan(0.4)
})

test('FlightLimit: small exchanges cause no pings', () => {
  const link = new SimulatedLink({ kbits: 2_000, rttMs: 40 })
  link.measure(10_000)
  // One of each side measures the link at the start.
  expect([link.node.pingsMs, link.agent.pingsMs]).toEqual([[0], [0]])
})

test('FlightLimit: small requests that fill the link leave a share to a transfer', () => {
  const link = new SimulatedLink({ kbits: 100, rttMs: 40 })
  link.node.pour()
  link.run(5_000)
  let answers = 0
  const ask = (): void => link.node.ask(() => (answers++, ask()))
  for (let i = 0; i < 250; i++) ask()
  link.run(10_000)
  const before = link.agent.receivedBytes - answers
  link.run(30_000)
  expect((link.agent.receivedBytes - answers - before) / 30 / 12_500).toBeGreaterThan(0.15)
})

test('Session: a sender whose own pings wait behind its payload hears from the receiver', () => {
  const link = new SimulatedLink({
    kbits: 32,
    rttMs: 600,
    config: { initialFlightBytes: Infinity },
  })
  link.node.pour()
  link.run(120_000)
  expect(link.errors).toEqual([])
  expect(link.agent.receivedBytes).toBeGreaterThan(400_000)
})

test('Session: both ends notice within 10 s that a full link has died', () => {
  const link = new SimulatedLink({ kbits: 2_000, rttMs: 40 })
  link.node.pour()
  link.run(5_500)
  link.node.delayMs = Infinity
  link.agent.delayMs = Infinity
  link.run(10_000)
  expect(link.node.errors).toContain('keep-alive-timeout')
  expect(link.agent.errors).toContain('keep-alive-timeout')
})

test('Session: a stream is reset when its peer talks but answers no ping', () => {
  const link = new SimulatedLink({ kbits: 2_000, rttMs: 40, goLike: true })
  link.node.delayMs = Infinity
  link.node.pour()
  for (let i = 0; i < 70; i++) {
    link.agent.ask(() => {})
    link.run(1_000)
  }
  expect(link.node.errors).toEqual(['write-stalled'])
})

test('Session: a finished stream delivers what waits for a slow link', () => {
  const link = new SimulatedLink({ kbits: 32, rttMs: 600 })
  const stream = link.node.session.open(new Recorder(), 0)
  stream.write(new Uint8Array(100_000))
  stream.finish()
  link.run(60_000)
  expect(link.agent.receivedBytes).toBe(100_000)
})
