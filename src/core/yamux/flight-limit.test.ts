import { describe, expect, test } from 'vitest'
import { SimulatedLink } from '#test/support/fakes/simulated-link.ts'
import { TcpFlow } from '#test/support/fakes/simulated-tcp.ts'
import { Recorder } from '#test/support/fakes/yamux-world.ts'

/** Sessions on links with a rate and a delay, in virtual time. */

const GRID = [32, 2_000, 20_000, 200_000]
  .flatMap((kbits) => [2, 40, 200, 600].map((rttMs) => ({ kbits, rttMs })))
  .filter(({ kbits, rttMs }) => kbits * rttMs < 100_000_000)

/** Long enough for many round trips and frames. */
const durationOf = ({ kbits, rttMs }) => Math.max(50 * rttMs, kbits < 100 ? 120_000 : 4_000)

/** The expected request latency: transmitting the minimum limit, plus the RTT and its queue. */
const fairRequestMs = ({ kbits, rttMs }) => (4_096 * 8) / kbits + 2 * rttMs + 70

function mostPerSecond(timesMs: readonly number[]): number {
  return Math.max(
    ...timesMs.map((atMs, i) => timesMs.findLastIndex((t) => t < atMs + 1_000) - i + 1),
  )
}

describe.each(GRID)('InFlightLimit: at $kbits kbit/s and $rttMs ms', { tags: 'slow' }, (shape) => {
  test.each([
    ['one transfer', 1, false],
    ['eight transfers', 8, false],
    ['eighty transfers to a Go-like peer', 80, true],
  ])(
    'with %s, the link is saturated and a small request still has low latency',
    (_, count, goLike) => {
      const link = new SimulatedLink({ ...shape, goLike })
      for (let i = 0; i < count; i++) link.node.pour()
      // Each new stream may send its first bytes at once.
      link.run(durationOf(shape) / 2 + (count * 2_048 * 8) / shape.kbits)
      const { toAgent, requestMs } = link.measure(durationOf(shape))
      expect(link.errors).toEqual([])
      expect(toAgent).toBeGreaterThan(0.9)
      expect(requestMs).toBeLessThan(fairRequestMs(shape))
      expect(mostPerSecond(link.node.pingsMs)).toBeLessThanOrEqual(100)
    },
  )

  test('simultaneous transfers in both directions do not delay a small request', () => {
    const link = new SimulatedLink(shape)
    link.agent.pour()
    link.run(durationOf(shape) / 4)
    link.node.pour()
    link.run(durationOf(shape) / 2)
    const { toAgent, toNode, requestMs } = link.measure(durationOf(shape))
    expect(link.errors).toEqual([])
    // On a high-RTT link, utilization varies from 0.6 to 0.75 with the phase of the two transfers.
    expect(Math.min(toAgent, toNode)).toBeGreaterThan(0.55)
    expect(requestMs).toBeLessThan(2 * fairRequestMs(shape))
  })
})

test.each([false, true])(
  'InFlightLimit: the in-flight byte limit adapts when the link changes (Go-like peer: %s)',
  (goLike) => {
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
      expect({ shape, isEnabled: toAgent > 0.85 }).toEqual({ shape, isEnabled: true })
      expect(requestMs).toBeLessThan(fairRequestMs(shape))
    }
    expect(link.errors).toEqual([])
  },
)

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

/**
 * Runs a transfer over TCP. Returns its link utilization and the latency of concurrent requests.
 */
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

test.each(Object.entries(LINKS))(
  'InFlightLimit: matches the throughput of a direct TCP flow: %s',
  { tags: 'slow' },
  (_, shape) => {
    const seeds = [1, 2, 3]
    const own = seeds.map((seed) => transfer(shape, seed))
    const direct = median(seeds.map((seed) => transfer(shape, seed, true).share))
    expect(median(own.map(({ share }) => share)) / direct).toBeGreaterThan(0.8)
    // The link's own maximum RTT.
    const { rttMs, laterRttMs = rttMs, jitterMs = 0 } = shape
    const linkMs = laterRttMs + 2 * jitterMs
    expect(median(own.map(({ requestMs }) => requestMs))).toBeLessThan(5 * linkMs)
  },
)

// A late-joining flow's share depends heavily on its first losses, even for a direct flow. So this
// only checks that the limit never leaves TCP short of data to send.
describe.each([
  { kbits: 10_000, queueMs: 100 },
  { kbits: 10_000, queueMs: 500 },
  { kbits: 4_000, queueMs: 1_000 },
])('InFlightLimit: with cross traffic in a queue of $queueMs ms', { tags: 'slow' }, (shape) => {
  test.each([false, true])("keeps TCP's congestion window full (Go-like peer: %s)", (goLike) => {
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
])('InFlightLimit: keeps the queue short on a lossless TCP link: %o', (shape) => {
  const { share, requestMs } = transfer(shape, 1)
  expect(share).toBeGreaterThan(0.95)
  expect(requestMs).toBeLessThan(shape.rttMs + 60)
})

test("InFlightLimit: the link's queue becomes short again after cross traffic stops", () => {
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

test('InFlightLimit: windows adapt to a growing RTT while the receiver is also sending', () => {
  const link = new SimulatedLink({ kbits: 30_000, rttMs: 10 })
  link.node.pour()
  link.measure(2_000)
  link.node.delayMs = link.agent.delayMs = 100
  link.measure(4_000)
  expect(link.measure(4_000).toAgent).toBeGreaterThan(0.9)
})

test('InFlightLimit: with a Go-like peer, receive windows adapt to an RTT that grew while the session was idle', () => {
  const link = new SimulatedLink({ kbits: 30_000, rttMs: 10, goLike: true })
  link.run(1_000)
  link.node.delayMs = link.agent.delayMs = 100
  link.run(31_000)
  link.agent.pour()
  link.run(5_000)
  expect(link.measure(5_000).toNode).toBeGreaterThan(0.9)
})

test("InFlightLimit: a Go-like peer's queue on the return path does not starve a transfer", () => {
  const link = new SimulatedLink({ kbits: 2_000, rttMs: 40, goLike: true })
  link.agent.pour()
  link.run(3_000)
  link.node.pour()
  link.run(15_000)
  const { toAgent, toNode } = link.measure(60_000)
  expect(Math.min(toAgent, toNode)).toBeGreaterThan(0.4)
})

test('InFlightLimit: small requests and responses trigger no pings', () => {
  const link = new SimulatedLink({ kbits: 2_000, rttMs: 40 })
  link.measure(10_000)
  // Each side sends one ping at the start to measure the link.
  expect([link.node.pingsMs, link.agent.pingsMs]).toEqual([[0], [0]])
})

test(
  'InFlightLimit: small requests that saturate the link do not starve a bulk transfer',
  { tags: 'slow' },
  () => {
    const link = new SimulatedLink({ kbits: 100, rttMs: 40 })
    link.node.pour()
    link.run(5_000)
    let answers = 0
    const ask = (): void => link.node.measureLatency(() => (answers++, ask()))
    for (let i = 0; i < 250; i++) ask()
    link.run(10_000)
    const before = link.agent.receivedBytes - answers
    link.run(30_000)
    expect((link.agent.receivedBytes - answers - before) / 30 / 12_500).toBeGreaterThan(0.15)
  },
)

test("Session: the receiver keeps the session alive while the sender's pings queue behind its data", () => {
  const link = new SimulatedLink({
    kbits: 32,
    rttMs: 600,
    config: { initialInFlightBytes: Infinity },
  })
  link.node.pour()
  link.run(120_000)
  expect(link.errors).toEqual([])
  expect(link.agent.receivedBytes).toBeGreaterThan(400_000)
})

test('Session: both peers detect within 10 s that a saturated link has failed', () => {
  const link = new SimulatedLink({ kbits: 2_000, rttMs: 40 })
  link.node.pour()
  link.run(5_500)
  link.node.delayMs = Infinity
  link.agent.delayMs = Infinity
  link.run(10_000)
  expect(link.node.errors).toContain('keep-alive-timeout')
  expect(link.agent.errors).toContain('keep-alive-timeout')
})

test('Session: a stream is reset if the peer keeps sending but never answers pings', () => {
  const link = new SimulatedLink({ kbits: 2_000, rttMs: 40, goLike: true })
  link.node.delayMs = Infinity
  link.node.pour()
  for (let i = 0; i < 70; i++) {
    link.agent.measureLatency(() => {})
    link.run(1_000)
  }
  expect(link.node.errors).toEqual(['write-stalled'])
})

test('Session: a finished stream still delivers its queued bytes over a slow link', () => {
  const link = new SimulatedLink({ kbits: 32, rttMs: 600 })
  const stream = link.node.session.open(new Recorder(), 0)
  stream.write(new Uint8Array(100_000))
  stream.finish()
  link.run(60_000)
  expect(link.agent.receivedBytes).toBe(100_000)
})
