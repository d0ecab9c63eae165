import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  bytesOf,
  frameOf,
  header,
  Recorder,
  windowful,
  World,
  zeros,
} from '#test/support/fakes/yamux-world.ts'
import type { SessionConfig } from './config.ts'
import { YamuxError } from './errors.ts'
import { FrameType, INITIAL_WINDOW_BYTES, UINT32_MAX } from './frame.ts'

// The rules of the wire protocol, in order.

test('roles: a server numbers its streams 2, 4, … and a client 1, 3, …', () => {
  const server = new World()
  const client = new World({ role: 'client' })
  expect([server.open()[0].id, server.open()[0].id]).toEqual([2, 4])
  expect([client.open()[0].id, client.open()[0].id]).toEqual([1, 3])
})

test('roles: a session that does not accept inbound streams answers a SYN with RST', () => {
  const world = new World({ acceptStreams: false })
  world.peer('Data|SYN 1 hello', 'Data 1 more')
  expect(world.takeSent()).toEqual(['WindowUpdate|RST 1 0'])
  expect(world.streams).toEqual([])
  expect(world.session.isClosed).toBe(false)
})

test('open: the first write sends SYN with its data frame', () => {
  const world = new World()
  const [stream] = world.open()
  expect(world.takeSent()).toEqual([])
  expect(stream.write(bytesOf('GET /'))).toBe(true)
  expect(stream.write(bytesOf('more'))).toBe(true)
  expect(world.takeSent()).toEqual(['Data|SYN 2 GET /', 'Data 2 more'])
})

test('open: flushOpen sends SYN as a window update of 0', () => {
  const world = new World()
  const [stream] = world.open()
  stream.flushOpen()
  stream.flushOpen()
  expect(world.takeSent()).toEqual(['WindowUpdate|SYN 2 0'])
})

test('open: the window delta in a SYN is added to the send window', () => {
  const world = new World()
  world.peer('WindowUpdate|SYN 1 100')
  const bytes = new Uint8Array(INITIAL_WINDOW_BYTES + 101)
  world.streams[0]?.write(bytes)
  expect(world.streams[0]?.queuedBytes).toBe(1)
})

test('open: accepts SYN on a data frame with its payload', () => {
  const world = new World()
  world.peer('Data|SYN 1 hello')
  expect(world.recorders[0]?.events).toEqual(['data hello'])
})

test('accept: accepting a stream sends exactly one ACK', () => {
  const world = new World()
  world.peer('WindowUpdate|SYN 1 0')
  expect(world.takeSent()).toEqual(['WindowUpdate|ACK 1 0'])
  world.streams[0]?.write(bytesOf('answer'))
  expect(world.takeSent()).toEqual(['Data 1 answer'])
})

test('accept: bytes written inside `onStreamAccepted` are sent after the ACK', () => {
  const world = new World()
  world.onStreamAccepted = (stream) => {
    stream.attach(new Recorder())
    stream.write(bytesOf('hello'))
    stream.end()
  }
  world.peer('WindowUpdate|SYN 1 0')
  expect(world.takeSent()).toEqual(['WindowUpdate|ACK 1 0', 'Data 1 hello', 'WindowUpdate|FIN 1 0'])
})

test('accept: resetting the stream inside `onStreamAccepted` sends RST and no ACK', () => {
  const world = new World()
  world.onStreamAccepted = (stream) => stream.reset()
  world.peer('Data|SYN|FIN 1 hello')
  expect(world.takeSent()).toEqual(['WindowUpdate|RST 1 0'])
  expect(world.session.streamCount).toBe(0)
})

test('data that arrives before the ACK is delivered and counts as an implicit ACK', () => {
  const world = new World({ unackedStreamsMax: 1 })
  const [first, events] = world.open()
  const [second] = world.open()
  first.write(bytesOf('one'))
  second.write(bytesOf('two'))
  expect(world.takeSent()).toEqual(['Data|SYN 2 one'])
  world.peer('Data 2 early')
  expect(events).toEqual(['data early'])
  expect(world.takeSent()).toEqual(['WindowUpdate|SYN 4 0', 'Data 4 two'])
})

test('with 256 unacknowledged SYNs, the next stream waits for an ACK and buffers its writes', () => {
  const world = new World()
  for (let i = 0; i < 256; i++) expect(world.open()[0].write(bytesOf('x'))).toBe(true)
  expect(world.takeSent()).toHaveLength(256)
  const [waiting, events] = world.open()
  expect(waiting.write(bytesOf('y'))).toBe(false)
  waiting.end()
  expect(world.takeSent()).toEqual([])
  world.peer('WindowUpdate|ACK 100 0')
  expect(world.takeSent()).toEqual([
    'WindowUpdate|SYN 514 0',
    'Data 514 y',
    'WindowUpdate|FIN 514 0',
  ])
  expect(events).toEqual([])
})

test('a stream queued behind the SYN backlog gets a `drain` event once it opens', () => {
  const world = new World({ unackedStreamsMax: 1 })
  world.open()[0].write(bytesOf('x'))
  const [waiting, events] = world.open()
  waiting.write(bytesOf('y'))
  world.peer('WindowUpdate|RST 2 0')
  expect(events).toEqual(['drain'])
})

test('a queued stream that is reset does not take a slot in the SYN backlog', () => {
  const world = new World({ unackedStreamsMax: 1 })
  world.open()[0].flushOpen()
  const [waiting] = world.open()
  waiting.flushOpen()
  waiting.reset()
  world.open()[0].flushOpen()
  world.takeSent()
  world.peer('WindowUpdate|ACK 2 0')
  expect(world.takeSent()).toEqual(['WindowUpdate|SYN 6 0'])
})

test.each([
  ['un-ACKed', 2],
  ['waiting', 4],
])('SYN timeout: a stream that stays %s is reset after 75 s', (_, id) => {
  const world = new World({ unackedStreamsMax: 1 })
  const [first, firstEvents] = world.open()
  const [second, secondEvents] = world.open()
  first.flushOpen()
  second.flushOpen()
  const [stream, events] = id === 2 ? [first, firstEvents] : [second, secondEvents]
  world.peer('Ping|ACK 0 0')
  world.pass(39_000)
  world.peer('Ping|ACK 0 0')
  world.pass(35_000)
  expect(events).toEqual([])
  world.pass(1_000)
  expect(events).toEqual(['open-timeout'])
  expect(stream.isClosed).toBe(true)
})

test('window: a sender uses up its whole window, then waits for an update', () => {
  const world = new World()
  const [stream, events] = world.openAcked()
  expect(stream.write(windowful)).toBe(false)
  expect(world.takeSent()).toEqual(Array.from({ length: 4 }, () => 'Data 2 65536 bytes'))
  stream.write(bytesOf('z'))
  expect(world.takeSent()).toEqual([])
  world.peer('WindowUpdate 2 1')
  expect(world.takeSent()).toEqual(['Data 2 z'])
  expect(events).toEqual([])
  world.peer('WindowUpdate 2 1')
  expect(events).toEqual(['drain'])
})

/** Like Buffer, whose `slice` does not copy. */
class ViewSlicing extends Uint8Array<ArrayBuffer> {
  override slice(start?: number, end?: number): Uint8Array<ArrayBuffer> {
    return this.subarray(start, end)
  }
}

test('writeBorrowed: copies the borrowed bytes if the send window is too small to send them immediately', () => {
  const world = new World()
  const [stream] = world.openAcked()
  stream.write(windowful)
  world.takeSent()
  const lent = new ViewSlicing(new ArrayBuffer(3)).fill(97)
  expect(stream.writeBorrowed(lent)).toBe(false)
  lent.fill(0)
  world.peer('WindowUpdate 2 3')
  expect(world.takeSent()).toEqual(['Data 2 aaa'])
})

test.each([
  [INITIAL_WINDOW_BYTES, []],
  [INITIAL_WINDOW_BYTES + 1, ['GoAway 0 1']],
])('window: %d unconsumed bytes from the peer result in %j', (byteCount, sent) => {
  const world = new World()
  const [, events] = world.openAcked()
  world.peer(zeros(2, 200_000), zeros(2, byteCount - 200_000))
  expect(world.takeSent()).toEqual(sent)
  expect(world.ends).toEqual(sent.length === 0 ? [] : ['protocol'])
  expect(events.at(-1)).toBe(sent.length === 0 ? 'data 62144 bytes' : 'session-lost')
})

test('a window update is sent once half of the receive window has been consumed', () => {
  const world = new World()
  const [stream] = world.openAcked()
  world.peer(zeros(2, 200_000))
  stream.consumed(131_071)
  expect(world.takeSent()).toEqual([])
  stream.consumed(1)
  expect(world.takeSent()).toEqual(['WindowUpdate 2 131072'])
})

test("no window update is sent after the peer's FIN", () => {
  const world = new World()
  const [stream] = world.openAcked()
  world.peer(zeros(2, 200_000), 'WindowUpdate|FIN 2 0')
  stream.consumed(200_000)
  expect(world.takeSent()).toEqual([])
})

test('window updates cannot raise the send window above 2^32 − 1', () => {
  const world = new World()
  const [stream] = world.openAcked()
  world.peer(header(1 << 16, 2, UINT32_MAX), header(1 << 16, 2, UINT32_MAX))
  expect(stream.write(windowful)).toBe(true)
})

test('FIN is sent once, on a window update frame after the last data byte', () => {
  const world = new World()
  const [stream] = world.openAcked()
  stream.write(windowful)
  stream.write(bytesOf('last'))
  stream.end()
  stream.end()
  world.takeSent()
  world.peer('WindowUpdate 2 1000')
  expect(world.takeSent()).toEqual(['Data 2 last', 'WindowUpdate|FIN 2 0'])
  stream.end()
  expect(world.takeSent()).toEqual([])
})

test('FIN: a stream without data sends SYN and FIN', () => {
  const world = new World()
  world.open()[0].end()
  expect(world.takeSent()).toEqual(['WindowUpdate|SYN 2 0', 'WindowUpdate|FIN 2 0'])
})

test("a FIN on the peer's data frame takes effect after the payload is delivered", () => {
  const world = new World()
  const [stream, events] = world.openAcked()
  world.peer('Data|FIN 2 bye')
  expect(events).toEqual(['data bye', 'end'])
  expect(stream.peerEnded).toBe(true)
})

test("FIN: the peer's data still arrives after a local FIN", () => {
  const world = new World()
  const [stream, events] = world.openAcked()
  stream.end()
  world.peer('Data 2 still', 'WindowUpdate|FIN 2 0')
  expect(events).toEqual(['data still', 'end'])
  expect([stream.isClosed, world.session.streamCount]).toEqual([true, 0])
})

test('FIN: a second FIN from the peer closes the session', () => {
  const world = new World()
  const [, events] = world.openAcked()
  world.peer('WindowUpdate|FIN 2 0', 'WindowUpdate|FIN 2 0')
  expect(world.takeSent()).toEqual(['GoAway 0 1'])
  expect(events).toEqual(['end', 'session-lost'])
})

test('FIN: data that the peer sends after its FIN is dropped without an error', () => {
  const world = new World()
  const [, events] = world.openAcked()
  world.peer('WindowUpdate|FIN 2 0', 'Data 2 late')
  expect(events).toEqual(['end'])
  expect(world.session.isClosed).toBe(false)
})

test('half-closed: the stream is reset after 5 min without a frame from the peer', () => {
  const world = new World({ keepAliveIntervalMs: Infinity })
  const [stream, events] = world.openAcked()
  stream.end()
  world.pass(299_000)
  world.peer('Data 2 x')
  world.pass(299_000)
  world.takeSent()
  expect(events).toEqual(['data x'])
  world.pass(1_000)
  expect(events).toEqual(['data x', 'half-close-timeout'])
  expect(world.takeSent()).toEqual(['WindowUpdate|RST 2 0'])
})

test('a stream half-closed by the peer has no timeout on the local side', () => {
  const world = new World({ keepAliveIntervalMs: Infinity })
  const [stream] = world.openAcked()
  world.peer('WindowUpdate|FIN 2 0')
  world.pass(900_000)
  expect(stream.write(bytesOf('late answer'))).toBe(true)
})

describe('closing a stream with finish()', () => {
  const finishing = (config: Partial<SessionConfig>) => {
    const world = new World({ keepAliveIntervalMs: Infinity, ...config })
    const [stream, events] = world.openAcked()
    stream.write(bytesOf('last words'))
    stream.finish()
    return { world, stream, events }
  }

  test('if the peer supports graceful close, finish() sends the pending bytes, then FIN, then RST', () => {
    const { world, stream, events } = finishing({ peerSupportsGracefulClose: true })
    expect(world.takeSent()).toEqual([
      'Data 2 last words',
      'WindowUpdate|FIN 2 0',
      'WindowUpdate|RST 2 2',
    ])
    expect(stream.isClosed).toBe(true)
    world.peer('Data 2 late')
    expect([events, world.session.streamCount]).toEqual([[], 0])
  })

  test('finish() waits for flow-control credit to send pending bytes, and rejects further writes', () => {
    const { world, stream, events } = finishing({ peerSupportsGracefulClose: true })
    const [other] = world.openAcked()
    other.write(windowful)
    other.write(bytesOf('behind'))
    other.finish()
    world.takeSent()
    expect(other.write(bytesOf('no more'))).toBe(false)
    world.peer('Data 4 unheard', 'WindowUpdate 4 10')
    expect(world.takeSent()).toEqual([
      'Data 4 behind',
      'WindowUpdate|FIN 4 0',
      'WindowUpdate|RST 4 2',
    ])
    expect([stream.isClosed, events]).toEqual([true, []])
  })

  test('finish() sends FIN to a peer on an older release, and RST after 10 s without progress', () => {
    const { world, stream, events } = finishing({})
    expect(world.takeSent()).toEqual(['Data 2 last words', 'WindowUpdate|FIN 2 0'])
    world.pass(9_000)
    world.peer('WindowUpdate 2 5')
    world.pass(9_000)
    expect(stream.isClosed).toBe(false)
    world.pass(1_000)
    expect(world.takeSent()).toEqual(['WindowUpdate|RST 2 0'])
    expect(events).toEqual([])
  })

  test('a finished stream does not count as in flight after its last byte', () => {
    const { world, stream } = finishing({ streamsMax: 2 })
    expect([stream.isClosed, world.session.streamCount]).toEqual([false, 0])
    const [other] = world.openAcked()
    other.write(windowful)
    other.write(bytesOf('behind'))
    other.finish()
    expect([world.session.streamCount, world.session.isFull]).toEqual([1, true])
    world.peer('WindowUpdate 4 10')
    expect(world.session.streamCount).toBe(0)
    world.peer('WindowUpdate|FIN 2 0', 'WindowUpdate|RST 4 0')
    expect([world.session.streamCount, world.session.isFull]).toEqual([0, false])
    world.openAcked()
    expect(world.session.streamCount).toBe(1)
  })

  test('finish() resets the stream if the peer grants no flow-control credit', () => {
    const world = new World({ keepAliveIntervalMs: Infinity, peerSupportsGracefulClose: true })
    const [stream] = world.openAcked()
    stream.write(windowful)
    stream.write(bytesOf('stuck'))
    stream.finish()
    world.pass(10_000)
    expect(stream.isClosed).toBe(true)
  })

  test('finish() closes the stream if the peer has already sent FIN', () => {
    const world = new World({ peerSupportsGracefulClose: true })
    const [stream] = world.openAcked()
    world.peer('WindowUpdate|FIN 2 0')
    stream.finish()
    expect(world.takeSent()).toEqual(['WindowUpdate|FIN 2 0'])
    expect(stream.isClosed).toBe(true)
  })

  test('a FIN from a peer that cannot half-close ends both directions', () => {
    const world = new World({ peerSupportsHalfClose: false })
    const [stream, events] = world.openAcked()
    world.peer('Data 2 x', 'WindowUpdate|FIN 2 0')
    expect(events).toEqual(['data x', 'end', 'ended'])
    expect(world.takeSent()).toEqual(['WindowUpdate|FIN 2 0'])
    expect([stream.isClosed, world.session.streamCount]).toEqual([true, 0])
    const [ended, seen] = world.openAcked()
    ended.end()
    world.peer('WindowUpdate|FIN 4 0')
    expect(seen).toEqual(['end'])
  })

  test.each([false, true])(
    'bytes for a peer that has fully closed do not count as in flight (already finished: %s)',
    (isFinished) => {
      const world = new World({ peerSupportsHalfClose: false })
      const [stream] = world.openAcked()
      stream.write(new Uint8Array(INITIAL_WINDOW_BYTES + 1))
      if (isFinished) stream.finish()
      expect(world.session.streamCount).toBe(1)
      world.peer('WindowUpdate|FIN 2 0')
      expect(world.session.streamCount).toBe(0)
      world.peer('WindowUpdate 2 4096')
      expect([stream.isClosed, world.session.streamCount]).toEqual([true, 0])
    },
  )

  test("a peer's RST counts as a graceful close only if it follows the peer's FIN", () => {
    for (const [frames, heard] of [
      [
        ['Data 2 x', 'WindowUpdate|FIN 2 0', 'WindowUpdate|RST 2 2'],
        ['data x', 'end', 'ended'],
      ],
      [['WindowUpdate|RST 2 2'], ['reset']],
      [
        ['WindowUpdate|FIN 2 0', 'WindowUpdate|RST 2 0'],
        ['end', 'reset'],
      ],
    ] as const) {
      const world = new World()
      const [, events] = world.openAcked()
      world.peer(...frames)
      expect(events).toEqual(heard)
    }
  })
})

test('RST: reset drops queued bytes and does not call the handler', () => {
  const world = new World()
  const [stream, events] = world.openAcked()
  stream.write(windowful)
  stream.write(bytesOf('dropped'))
  world.takeSent()
  stream.reset()
  stream.reset()
  world.peer('WindowUpdate 2 5000', 'Data 2 late')
  expect(world.takeSent()).toEqual(['WindowUpdate|RST 2 0'])
  expect(events).toEqual([])
  expect(world.session.streamCount).toBe(0)
})

test('an RST from the peer is reported as `refused` before the ACK and as `reset` after the ACK', () => {
  const world = new World()
  const [refused, refusedEvents] = world.open()
  refused.write(bytesOf('GET /'))
  const [, acked] = world.openAcked()
  const [both, bothEvents] = world.open()
  both.flushOpen()
  world.peer('WindowUpdate|RST 2 0', 'WindowUpdate|RST 4 0', 'WindowUpdate|ACK|RST 6 0')
  expect([refusedEvents, acked, bothEvents]).toEqual([['refused'], ['reset'], ['reset']])
})

test('RST: a reset in the middle of a frame drops the rest of its payload', () => {
  const world = new World()
  const [stream, events] = world.openAcked()
  const frame = zeros(2, 100)
  world.peer(frame.subarray(0, 50))
  stream.reset()
  world.peer(frame.subarray(50), 'Ping|SYN 0 7')
  expect(events).toEqual(['data 38 bytes'])
  expect(world.takeSent()).toEqual(['WindowUpdate|RST 2 0', 'Ping|ACK 0 7'])
})

test('frames for an unknown stream ID are ignored', () => {
  const world = new World()
  world.peer(zeros(77, 1_000_000), 'WindowUpdate 8 5', 'WindowUpdate|FIN 0 0', 'Data|RST 9 x')
  world.peer('Ping|SYN 0 1')
  expect(world.takeSent()).toEqual(['Ping|ACK 0 1'])
})

test('incoming frames do not reach a locally opened stream until its SYN is sent', () => {
  const world = new World()
  const [stream, events] = world.open()
  world.peer('Data 2 hello', 'WindowUpdate|RST 2 0')
  expect([events, stream.isClosed]).toEqual([[], false])
})

test.each([
  ['duplicate SYN id', 'WindowUpdate|SYN 1 0'],
  ['SYN with a local stream ID', 'WindowUpdate|SYN 2 0'],
  ['SYN on the session itself', 'Data|SYN 0 x'],
])('the protocol error "%s" sends GoAway 1 and closes the session', (_, frame) => {
  const world = new World()
  world.peer('WindowUpdate|SYN 1 0')
  world.takeSent()
  world.peer(frame)
  expect(world.takeSent()).toEqual(['GoAway 0 1'])
  expect(world.ends).toEqual(['protocol'])
  expect(world.recorders[0]?.events).toEqual(['session-lost'])
})

test('SYN IDs may arrive out of order, because Go peers open streams concurrently', () => {
  const world = new World()
  world.peer('WindowUpdate|SYN 5 0', 'WindowUpdate|SYN 1 0', 'WindowUpdate|SYN 3 0')
  expect(world.session.streamCount).toBe(3)
})

test('ping: is answered immediately with the same value, even if the transport is full', () => {
  const world = new World()
  world.session.setCongested(true)
  world.peer('Ping|SYN 0 7')
  expect(world.takeSent()).toEqual(['Ping|ACK 0 7'])
})

/** The value of this side's nth ping, which asks for the peer's clock. */
const nth = (count: number) => 2 ** 31 + count

test('ping: the reply to a clock request carries the local clock in the stream ID field, and that value is never 0', () => {
  const world = new World()
  world.peer(`Ping|SYN 0 ${nth(1)}`)
  world.nowMs = 1_500.7
  world.peer(`Ping|SYN 0 ${nth(2)}`)
  expect(world.takeSent()).toEqual([`Ping|ACK 1 ${nth(1)}`, `Ping|ACK 1501 ${nth(2)}`])
})

test('ping: a ping is sent after 30 s without input, and the session closes 10 s later if there is no reply', () => {
  const world = new World()
  const [, events] = world.openAcked()
  world.pass(29_000)
  expect(world.takeSent()).toEqual([])
  world.pass(1_000)
  expect(world.takeSent()).toEqual([`Ping|SYN 0 ${nth(1)}`])
  world.pass(9_000)
  expect(world.session.isClosed).toBe(false)
  world.pass(1_000)
  expect(world.takeSent()).toEqual(['GoAway 0 2'])
  expect([events, world.ends]).toEqual([['session-lost'], ['keep-alive-timeout']])
})

test('ping: the RTT is measured periodically, even with a busy peer', () => {
  const world = new World({ rttIntervalMs: 15_000 })
  expect(world.takeSent()).toEqual([`Ping|SYN 0 ${nth(1)}`])
  expect(world.session.rttMs).toBeUndefined()
  world.nowMs += 40
  world.peer(`Ping|ACK 0 ${nth(1)}`)
  expect(world.session.rttMs).toBe(40)
  for (let second = 1; second < 15; second++) {
    world.pass(1_000)
    world.peer('Ping|ACK 0 0')
  }
  expect(world.takeSent()).toEqual([])
  world.pass(1_000)
  expect(world.takeSent()).toEqual([`Ping|SYN 0 ${nth(2)}`])
  expect(world.session.rttMs).toBe(40)
})

test('after a normal GoAway from the peer, existing streams continue and streams whose SYN was not sent are refused', () => {
  const world = new World()
  const [stream, events] = world.openAcked()
  const [, unsent] = world.open()
  world.peer('GoAway 0 0', 'GoAway 0 0', 'Data 2 alive')
  expect(world.session.open(new Recorder(), 0)).toBeUndefined()
  expect([world.session.canOpenStream, world.session.hasReceivedGoAway, world.peerGoAways]).toEqual(
    [false, true, 1],
  )
  expect([events, unsent]).toEqual([['data alive'], ['refused']])
  expect(stream.write(bytesOf('x'))).toBe(true)
})

test('a normal GoAway is sent only once, later SYNs get RST, and existing streams continue', () => {
  const world = new World()
  world.peer('WindowUpdate|SYN 1 0')
  world.session.goAway()
  world.session.goAway()
  world.peer('WindowUpdate|SYN 3 0', 'Data 1 alive')
  expect(world.takeSent()).toEqual(['WindowUpdate|ACK 1 0', 'GoAway 0 0', 'WindowUpdate|RST 3 0'])
  expect(world.recorders[0]?.events).toEqual(['data alive'])
})

test.each([1, 2, 3, 4_000_000_000])(
  'a GoAway with error code %d closes the session and its streams',
  (code) => {
    const world = new World()
    const [, events] = world.openAcked()
    world.peer(header(FrameType.goAway << 16, 0, code), 'Ping|SYN 0 1')
    expect([events, world.ends]).toEqual([['session-lost'], ['peer-go-away']])
    expect(world.takeSent()).toEqual([])
  },
)

test('a write stall timeout resets only the streams with unsent bytes', () => {
  const world = new World({ keepAliveIntervalMs: Infinity })
  const [stuck, stuckEvents] = world.openAcked()
  const [, quietEvents] = world.openAcked()
  world.session.setCongested(true)
  stuck.write(bytesOf('x'))
  world.pass(60_000)
  expect([stuckEvents, quietEvents]).toEqual([['write-stalled'], []])
  expect(world.takeSent()).toEqual(['WindowUpdate|RST 2 0'])
})

test('stream IDs are never reused, and open() stops creating streams at streamIdMax', () => {
  const world = new World({ streamIdMax: 5 })
  world.open()[0].reset()
  expect(world.session.canOpenStream).toBe(true)
  expect(world.open()[0].id).toBe(4)
  expect(world.session.canOpenStream).toBe(false)
})

test.each([0x1_00_00_00, 0x4_00_00, 0xff_ff_ff_ff])(
  'rejects a frame with an invalid version or type (first header word %i)',
  (typeAndFlags) => {
    const world = new World()
    world.peer(header(typeAndFlags, 0, 5), 'Ping|SYN 0 1')
    expect(world.takeSent()).toEqual(['GoAway 0 1'])
    expect(world.ends).toEqual(['protocol'])
  },
)

// Guarantees for callers.

test('after transport backpressure, queued bytes are sent round-robin, 64 KiB per stream', () => {
  const world = new World()
  const [first, firstEvents] = world.openAcked()
  const [second] = world.openAcked()
  world.session.setCongested(true)
  expect(first.write(new Uint8Array(150_000))).toBe(false)
  expect(second.write(bytesOf('small'))).toBe(false)
  expect(world.takeSent()).toEqual([])
  world.session.setCongested(false)
  expect(world.takeSent()).toEqual([
    'Data 2 65536 bytes',
    'Data 4 small',
    'Data 2 65536 bytes',
    'Data 2 18928 bytes',
  ])
  expect(firstEvents).toEqual(['drain'])
})

test('if the transport fills up during a write, the stream queues the remaining bytes', () => {
  const world = new World()
  const [stream, events] = world.openAcked()
  world.congestsAfterData = true
  expect(stream.write(new Uint8Array(100_000))).toBe(false)
  expect([world.takeSent(), stream.queuedBytes]).toEqual([['Data 2 65536 bytes'], 34_464])
  world.session.setCongested(false)
  expect([world.takeSent(), events]).toEqual([['Data 2 34464 bytes'], []])
  world.session.setCongested(false)
  expect(events).toEqual(['drain'])
})

test("close() notifies the peer, each stream and then the session's owner, exactly once", () => {
  const world = new World()
  const [, events] = world.openAcked()
  const [unsent, unsentEvents] = world.open()
  world.session.close(2, new YamuxError('closed'))
  world.session.close(1, new YamuxError('protocol'))
  world.peer('Data 2 late', 'Ping|SYN 0 1')
  world.pass(100_000)
  unsent.write(bytesOf('x'))
  unsent.flushOpen()
  expect(world.takeSent()).toEqual(['GoAway 0 2'])
  expect([events, unsentEvents, world.ends]).toEqual([['session-lost'], ['refused'], ['closed']])
  expect(world.session.open(new Recorder(), 0)).toBeUndefined()
})

test('a session that is closed inside a callback delivers no further events', () => {
  const world = new World()
  const [stream, events] = world.openAcked()
  stream.attach({
    data: () => world.session.close(undefined, new YamuxError('closed')),
    end: () => events.push('end'),
    drain: () => events.push('drain'),
    reset: (error) => events.push(error.code),
  })
  const last = frameOf('Data|FIN 2 x')
  const ping = frameOf('Ping|SYN 0 1')
  const syn = frameOf('WindowUpdate|SYN 1 0')
  const goAway = frameOf('GoAway 0 0')
  world.peer(Uint8Array.of(...last, ...ping, ...syn, ...goAway))
  expect([events, world.ends, world.takeSent()]).toEqual([['session-lost'], ['closed'], []])
  expect([world.streams, world.peerGoAways]).toEqual([[], 0])
})

test('asserts on misuse: writing after end, or accepting without a handler', () => {
  const world = new World()
  const [stream] = world.openAcked()
  stream.end()
  expect(() => stream.write(bytesOf('x'))).toThrow('must not be called after end')
  world.onStreamAccepted = () => undefined
  expect(() => world.peer('WindowUpdate|SYN 1 0')).toThrow('accepted stream must have a handler')
})

test('malicious input never throws, and the session closes at most once', () => {
  const typeAndFlags = fc
    .tuple(fc.nat({ max: 4 }), fc.nat({ max: 15 }))
    .map(([t, f]) => (t << 16) | f)
  const length = fc.oneof(fc.nat({ max: 20 }), fc.integer({ min: 0, max: UINT32_MAX }))
  const frame = fc
    .tuple(
      fc.oneof({ arbitrary: typeAndFlags, weight: 30 }, fc.integer()),
      fc.nat({ max: 7 }),
      length,
    )
    .map(([first, id, value]) => header(first, id, value))
  const junk = fc.uint8Array({ maxLength: 40 })
  const input = fc.array(fc.oneof({ arbitrary: frame, weight: 5 }, junk), { maxLength: 60 })
  fc.assert(
    fc.property(input, (frames) => {
      const world = new World({ unackedStreamsMax: 2, streamsMax: 5 })
      for (let i = 0; i < 3; i++) world.open()[0].write(bytesOf('hello'))
      world.peer(...frames)
      expect(world.ends.length).toBe(world.session.isClosed ? 1 : 0)
      expect(world.session.streamCount).toBeLessThanOrEqual(world.session.isClosed ? 0 : 5)
    }),
    { numRuns: 1_000 },
  )
})
