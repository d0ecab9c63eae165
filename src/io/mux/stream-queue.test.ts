import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { INITIAL_WINDOW_BYTES } from '#core/yamux/frame.ts'
import { Session } from '#core/yamux/session.ts'
import { StreamQueue, STREAMS_PER_ITERATION } from './stream-queue.ts'

const immediates = []
const ignore = () => {}
const HANDLER = { data: ignore, end: ignore, drain: ignore, reset: ignore }

beforeEach(() => void vi.stubGlobal('setImmediate', (callback) => immediates.push(callback)))

afterEach(() => {
  immediates.length = 0
  vi.unstubAllGlobals()
})

function createSession(role, owner) {
  const output = []
  const appendControlFrame = (...words) =>
    output.push(Buffer.from(Uint32Array.from(words).buffer).swap32())
  const data = (flags, id, payload) => {
    appendControlFrame(flags, id, payload.length)
    output.push(payload)
  }
  const config = {
    ...DEFAULT_SESSION_CONFIG,
    role,
    acceptStreams: true,
    initialInFlightBytes: Infinity,
  }
  return { session: new Session(config, { appendControlFrame, data, ...owner }, 0), output }
}

/** A node's session, and that of an agent whose first batch is already full. */
function setUp() {
  const [queue, received, clock, onPeerOverloaded] = [new StreamQueue(), [], { nowMs: 0 }, vi.fn()]
  while (queue.tryAdmit());
  const handler = {
    ...HANDLER,
    data: (bytes) => received.push(String(bytes)),
    end: () => received.push('FIN'),
  }
  const node = createSession('server', { onPeerOverloaded })
  const agent = createSession('client', {
    onStreamAccepted: (stream) => queue.defer(stream, 'e', () => stream.attach(handler)),
  })
  const exchangeFrames = () => {
    node.session.receive(Buffer.concat(agent.output.splice(0)), clock.nowMs)
    agent.session.receive(Buffer.concat(node.output.splice(0)), clock.nowMs)
  }
  const iterate = (count = 1) => {
    for (let i = 0; i < count; i++) {
      exchangeFrames()
      for (const callback of immediates.splice(0)) callback()
    }
  }
  const send = (text) => {
    const stream = node.session.open(HANDLER, clock.nowMs)
    stream.write(Buffer.from(text))
    return stream
  }
  const sendMany = (length) => Array.from({ length }, (_, i) => send(String(i)))
  return { node, agent, received, clock, onPeerOverloaded, exchangeFrames, iterate, send, sendMany }
}

test('StreamQueue: starts a burst in order and in batches, while its rest waits on the node', () => {
  const { agent, received, iterate, sendMany } = setUp()
  const streams = sendMany(1_000)
  iterate(2)
  expect(received).toHaveLength(2 * STREAMS_PER_ITERATION)
  expect(agent.session.streamCount).toBe(256 + STREAMS_PER_ITERATION)
  iterate(20)
  expect(received).toEqual(streams.map((_, i) => String(i)))
})

test.each([
  ['on the node', 500],
  ['in the agent', 200],
])(
  'StreamQueue: the node sends the newest first, and reports a client that gives up %s',
  (_, index) => {
    const { received, clock, onPeerOverloaded, iterate, sendMany } = setUp()
    const streams = sendMany(1_000)
    clock.nowMs = 2_000
    iterate(2)
    expect([streams[200].overdue, streams[500].overdue]).toEqual(['unacknowledged', 'unsent'])
    streams[index].reset()
    iterate(20)
    expect(onPeerOverloaded).toHaveBeenCalledOnce()
    expect(received).toHaveLength(999)
    expect(received).not.toContain(String(index))
    expect(received.indexOf('999')).toBeLessThan(received.indexOf('400'))
  },
)

test.each([
  ['unsent', 500],
  ['unacknowledged', 200],
])('StreamQueue: resetAfterData drops an overdue stream whose SYN is %s', (overdue, index) => {
  const { clock, iterate, sendMany } = setUp()
  const stream = sendMany(1_000)[index]
  clock.nowMs = 2_000
  iterate(2)
  stream.write(Buffer.alloc(INITIAL_WINDOW_BYTES))
  expect(stream.overdue).toBe(overdue)
  stream.resetAfterData()
  expect(stream.isClosed).toBe(true)
})

test.each([
  ['ends', (stream) => stream.end(), ['a', 'FIN']],
  ['is an upload', (stream) => stream.write(Buffer.alloc(65_536, 'a')), ['a'.repeat(65_537)]],
])('StreamQueue: a waiting stream starts at once if it %s', (_, proceed, expected) => {
  const { received, exchangeFrames, iterate, send } = setUp()
  proceed(send('a'))
  exchangeFrames()
  expect(received).toEqual(expected)
  iterate()
  expect(received).toEqual(expected)
})

test('StreamQueue: an agent is busy while its ACKs are late, but not while its service is slow', () => {
  const { node, iterate, sendMany } = setUp()
  sendMany(20)
  expect(node.session.backlog.isBusy).toBe(false)
  node.session.tick(1_000)
  expect(node.session.backlog.isBusy).toBe(true)
  iterate(2)
  node.session.tick(20_000)
  expect([node.session.backlog.isBusy, node.session.streamCount]).toEqual([false, 20])
})

test('StreamQueue: after its clients gave up, an agent gets more streams only as it accepts them', () => {
  const { node, clock, iterate, sendMany } = setUp()
  const abandoned = sendMany(20)
  node.session.tick((clock.nowMs = 2_000))
  expect(abandoned[0].overdue, 'a silent link is not overload').toBeUndefined()
  for (const stream of abandoned) stream.reset()
  const counts = [1, 2, 3].map(() => {
    while (!node.session.backlog.isBusy) sendMany(1)
    const { size } = node.session.backlog
    iterate(2)
    return size
  })
  expect(counts).toEqual([1, 2, 4])
})
