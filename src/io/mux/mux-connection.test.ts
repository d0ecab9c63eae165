import { expect, onTestFinished, test, vi } from 'vitest'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { MuxConnection, MuxSharedState } from './mux-connection.ts'
import type { MuxConnectionHandler } from './mux-connection.ts'
import type { Transport } from './transport.ts'
import { TypeAndFlags } from '#core/yamux/frame.ts'
import { frameOf, Recorder } from '#test/support/fakes/yamux-world.ts'

/** Accepts all bytes at once and counts the messages. */
class Wire implements Transport {
  readonly mutatesBuffers = false
  readonly bufferedBytes = 0
  messages = 0
  /** The frames of each message, which have no payload. */
  readonly frames: number[][] = []

  start(): void {}

  send(pieces: readonly Uint8Array[]): void {
    const bytes = Buffer.concat(pieces)
    this.frames.push(
      Array.from({ length: bytes.length / 12 }, (_, i) => bytes.readUInt32BE(12 * i)),
    )
    this.messages += 1
  }

  close(): void {}

  destroy(): void {}
}

const owner: MuxConnectionHandler = {
  onStreamAccepted: () => {},
  peerGoAway: () => {},
  closed: () => {},
}

const inAnHour = performance.now() + 3_600_000

test.each([
  ['pings', (conn: MuxConnection) => conn.tick(inAnHour)],
  ['pongs', (conn: MuxConnection) => conn.bytes(frameOf('Ping|SYN 0 1'))],
  ['GoAways', (conn: MuxConnection) => conn.goAway()],
])('MuxConnection: the %s of many idle tunnels share one slab', (_frames, act) => {
  const runtime = new MuxSharedState()
  const slabs = new Set<Buffer>()
  const release = runtime.slabs.release.bind(runtime.slabs)
  runtime.slabs.release = (slab) => {
    slabs.add(slab)
    release(slab)
  }
  const config = { ...DEFAULT_SESSION_CONFIG, role: 'client', acceptStreams: true } as const
  const wires = Array.from({ length: 100 }, () => new Wire())
  const conns = wires.map((wire) => new MuxConnection(wire, owner, { runtime, config }))
  for (const conn of conns) act(conn)
  for (const conn of conns) conn.flushWrites()
  expect(wires.map(({ messages }) => messages)).toEqual(wires.map(() => 1))
  expect(slabs.size).toBe(1)
})

test('MuxConnection: becomes idle when finish() is called on its last stream after FIN was sent', () => {
  const config = { ...DEFAULT_SESSION_CONFIG, role: 'server', acceptStreams: false } as const
  const conn = new MuxConnection(new Wire(), owner, { runtime: new MuxSharedState(), config })
  const stream = conn.open({ data() {}, end() {}, drain() {}, reset() {} })
  stream?.end()
  conn.flushWrites()
  const idle = vi.fn<() => void>()
  conn.whenIdle(idle)
  conn.tick(performance.now())
  expect(idle).not.toHaveBeenCalled()
  // This writes no frame, and the peer may stay idle for a long time.
  stream?.finish()
  conn.tick(performance.now())
  expect(idle).toHaveBeenCalledTimes(1)
})

/** A connection in virtual time that has accepted stream 2. */
function accepting() {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const wire = new Wire()
  const streams = []
  const onStreamAccepted = (stream) => void (streams.push(stream), stream.attach(new Recorder()))
  const config = { ...DEFAULT_SESSION_CONFIG, role: 'client', acceptStreams: true } as const
  const conn = new MuxConnection(
    wire,
    { ...owner, onStreamAccepted },
    { runtime: new MuxSharedState(), config },
  )
  conn.bytes(frameOf('WindowUpdate|SYN 2 0'))
  return { wire, conn, stream: streams[0] }
}

const { ack, fin, rst } = TypeAndFlags

test('MuxConnection: briefly delays an ACK and the FIN that closes a stream', () => {
  const { wire, conn, stream } = accepting()
  conn.bytes(frameOf('WindowUpdate|FIN 2 0'))
  stream.end()
  vi.advanceTimersByTime(1)
  expect(wire.frames).toEqual([])
  vi.advanceTimersByTime(4)
  expect(wire.frames).toEqual([[ack, fin]])
})

test.each([
  ['a reset', (stream) => stream.reset(), rst],
  ['a FIN that the peer may be waiting for', (stream) => stream.end(), fin],
])('MuxConnection: sends an ACK immediately when it is followed by %s', (_, act, frame) => {
  const { wire, stream } = accepting()
  act(stream)
  vi.advanceTimersByTime(1)
  expect(wire.frames).toEqual([[ack, frame]])
})
