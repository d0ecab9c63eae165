import { Buffer } from 'node:buffer'
import { expect, test } from 'vitest'
import { frameOf, World, zeros } from '#test/support/fakes/yamux-world.ts'
import { FLOOD_LIMITS } from './flood-guard.ts'
import { HEADER_BYTES, INITIAL_WINDOW_BYTES } from './frame.ts'

// Tests each limit at its maximum and one above it.

test('Session: streamsMax counts streams opened by either side', () => {
  const world = new World({ streamsMax: 2 })
  world.peer('WindowUpdate|SYN 1 0')
  const [own] = world.open()
  expect(world.session.canOpenStream).toBe(false)
  world.takeSent()
  world.peer('WindowUpdate|SYN 3 0')
  expect(world.takeSent()).toEqual(['WindowUpdate|RST 3 0'])
  own.reset()
  world.peer('WindowUpdate|SYN 5 0')
  expect(world.takeSent()).toEqual(['WindowUpdate|ACK 5 0'])
})

test('Session: above the buffered byte limit, evicts a stream of the client with the most buffered bytes', () => {
  const world = new World({
    bufferedBytesMax: 1_000,
    peerSupportsResetText: true,
  })
  const [[first, firstEvents], [second, secondEvents]] = [world.openAcked(), world.openAcked()]
  first.client = 'a'
  second.client = 'b'
  world.peer(zeros(2, 600), zeros(4, 400))
  expect(first.isClosed).toBe(false)
  world.peer(zeros(4, 1))
  expect(firstEvents).toEqual(['data 600 bytes', 'held-too-much'])
  expect(secondEvents).toEqual(['data 400 bytes', 'data \0'])
  expect(world.takeSent()).toEqual([
    `Data|RST 2 ${1 + 'unread bytes exceed upstream.limits.max_buffered_bytes'.length} bytes`,
  ])
})

test('Session: copies small slices of large chunks for a slow consumer', () => {
  const world = new World()
  const [stream] = world.openAcked()
  const sizes: number[] = []
  stream.attach({
    data: (bytes) => sizes.push(bytes.buffer.byteLength),
    end() {},
    drain() {},
    reset() {},
  })
  const frames = [zeros(2, 10), zeros(99, 20_000), zeros(2, 10)]
  const large = Uint8Array.from(frames.flatMap((frame) => Array.from(frame)))
  world.session.receive(large, 0)
  // The consumer may be done with the first view. The second one must not keep the whole chunk.
  expect(sizes).toEqual([large.length, 10])
})

test.each([
  ['it has caught up', (world, stream, byteCount) => stream.consumed(byteCount)],
  ['a tick comes', (world) => world.pass(1_000)],
  ['the stream ends', (world) => world.peer('WindowUpdate|FIN 2 0')],
  ['the stream is reset', (world) => world.peer('WindowUpdate|RST 2 0')],
])(
  'Session: coalesces tiny frames for a slow consumer, and flushes them when %s',
  { tags: 'slow' },
  (_, event) => {
    const world = new World()
    const [stream] = world.openAcked()
    const pieces = []
    stream.attach({ data: (bytes) => pieces.push(bytes), end() {}, drain() {}, reset() {} })
    const text = Array.from({ length: 20_000 }, (_unused, i) => i % 7).join('')
    for (const digit of text) world.peer(`Data 2 ${digit}`)
    expect(pieces.length).toBeLessThan(1_100)
    event(world, stream, Buffer.concat(pieces).length)
    expect(Buffer.concat(pieces).toString()).toBe(text)
  },
)

test('Session: tolerates up to one window of in-flight data after a stream reset, but treats more as a flood', () => {
  const world = new World()
  world.openAcked()[0].reset()
  const frame = zeros(2, 1)
  for (let i = 0; i < INITIAL_WINDOW_BYTES + FLOOD_LIMITS.noop; i++) world.peer(frame)
  expect(world.session.isClosed).toBe(false)
  for (let i = 0; i < 5; i++) world.peer(frame)
  expect(world.ends).toEqual(['flood'])
})

test('Session: frames for a reset stream are tolerated for only one minute', () => {
  const world = new World({ keepAliveIntervalMs: Infinity })
  world.openAcked()[0].reset()
  world.pass(61_000)
  const frame = zeros(2, 1)
  for (let i = 0; i <= FLOOD_LIMITS.noop; i++) world.peer(frame)
  expect(world.ends).toEqual(['flood'])
})

test('Session: an inbound stream is still accepted after retire(), but is refused after goAway()', () => {
  const world = new World()
  world.session.retire()
  world.peer('WindowUpdate|SYN 1 0')
  world.session.goAway()
  world.peer('WindowUpdate|SYN 3 0')
  expect(world.takeSent()).toEqual(['GoAway 0 0', 'WindowUpdate|ACK 1 0', 'WindowUpdate|RST 3 0'])
})

test('Session: if the peer opens streams for its clients, refused streams and their data do not count as a flood', () => {
  const world = new World({ peerOpensStreamsForClients: true, streamsMax: 0 })
  for (let i = 0; i <= FLOOD_LIMITS.noop; i++) world.peer(`Data|SYN ${2 * i + 1} x`)
  expect(world.session.isClosed).toBe(false)
})

test.each([
  ['ping', FLOOD_LIMITS.ping, 'Ping|SYN 0 1', {}],
  ['refusal', FLOOD_LIMITS.refusal, 'WindowUpdate|SYN 1 0', { acceptStreams: false }],
  ['noop', FLOOD_LIMITS.noop, 'WindowUpdate 2 1023', {}],
  ['noop', FLOOD_LIMITS.noop, 'Data 2', {}],
  ['noop', FLOOD_LIMITS.noop, 'Data 99 x', {}],
] as const)('Session: limits frames of kind %s to %d per tick', (_, max, text, config) => {
  const world = new World(config)
  world.openAcked()
  const frame = frameOf(text)
  for (let round = 0; round < 2; round++) {
    for (let i = 0; i < max; i++) world.peer(frame)
    world.pass(1_000)
  }
  expect(world.session.isClosed).toBe(false)
  for (let i = 0; i <= max; i++) world.peer(frame)
  expect(world.ends).toEqual(['flood'])
  expect(world.takeSent().at(-1)).toBe('GoAway 0 1')
})

test('Session: rate limits streams that the peer opens and immediately resets', () => {
  const world = new World()
  const pair = (id: number) => [`WindowUpdate|SYN ${id} 0`, `WindowUpdate|RST ${id} 0`]
  for (let i = 0; i < FLOOD_LIMITS.cancellation; i++) world.peer(...pair(2 * i + 1))
  expect(world.session.isClosed).toBe(false)
  world.peer(...pair(1))
  expect(world.ends).toEqual(['flood'])
})

test.each([
  ['shortRead', 'bytes of a stream', 2],
  ['idleShortRead', 'bytes of an unknown stream', 99],
] as const)(
  'Session: a payload that arrives one byte per read counts against the "%s" flood limit: %s',
  (kind, _, streamId) => {
    const world = new World()
    const [stream] = world.openAcked()
    const bytes = frameOf(`Data ${streamId} ${'x'.repeat(FLOOD_LIMITS[kind] + 2)}`)
    world.session.receive(bytes.subarray(0, HEADER_BYTES), 0)
    const one = bytes.subarray(HEADER_BYTES, HEADER_BYTES + 1)
    for (let i = 0; i < FLOOD_LIMITS[kind]; i++) {
      world.session.receive(one, 0)
      if (streamId === stream.id) stream.consumed(1)
    }
    expect(world.session.isClosed).toBe(false)
    world.session.receive(one, 0)
    expect(world.ends).toEqual(['flood'])
  },
)
