import { Socket } from 'node:net'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { fakeStream } from '#test/support/fakes/fake-upstream.ts'
import { SocketSplice } from '../net/socket/socket-splice.ts'
import { TcpConnection } from '../net/socket/tcp-connection.ts'
import { randomBelow, seededRandom } from '#std/prng.ts'
import type { Random } from '#std/prng.ts'
import { WebSocketStream } from '../websocket/tcp-stream.ts'
import { WebSocketTransport } from '../websocket/transport.ts'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { GoAwayCode, HEADER_BYTES } from '#core/yamux/frame.ts'
import type { Stream, StreamHandler } from '#core/yamux/stream.ts'
import { MuxConnection, MuxSharedState } from './mux-connection.ts'
import { spliceStreams } from './stream-splice.ts'
import { TcpTransport } from './tcp-transport.ts'
import { INITIAL_WINDOW_BYTES } from '#core/yamux/frame.ts'

/*
 * The path of TCP connections through a forward, nodes and an agent, on sockets without a network:
 *
 *     End ═ Splice ─ WebSocketStream ═ WebSocketStream ─ splice ─ stream ═ relay ═ … splice … ═
 *     ═ tunnel ═ stream ─ Splice ═ End            ═ is a pair of sockets, of random capacity
 *
 * The ends write, pause, end and reset at random, and the sockets move bytes at random.
 */

const nextTurn = promisify(setImmediate)

/** Seeds with very slow clients, which once revealed lost credit. */
const SLOW_READERS = [1193]

const TEXT = Buffer.alloc(4 << 20)
const noise = seededRandom(7)
for (let i = 0; i < TEXT.length; i++) TEXT[i] = randomBelow(noise, 256)

/** A socket whose other end is in this process. It moves bytes only when the test says so. */
class VirtualSocket extends Socket {
  peer: VirtualSocket | undefined
  /** The probability that the socket moves bytes in an iteration. */
  readonly pace: number
  private readonly network: Network
  private readonly capacityBytes: number
  private readonly arrived: Buffer[] = []
  private arrivedBytes = 0
  private hasEnded = false
  private wantsBytes = false
  private unsent: { bytes: Buffer; done: () => void } | undefined

  constructor(network: Network, capacityBytes: number) {
    super({ allowHalfOpen: true })
    this.network = network
    this.capacityBytes = capacityBytes
    this.pace = network.chance(0.3) ? 0.1 : 1
  }

  override _read(): void {
    this.wantsBytes = true
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.unsent = { bytes: chunk, done }
    this.send()
  }

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    this._write(Buffer.concat(chunks.map(({ chunk }) => chunk)), '', done)
  }

  override _final(done: () => void): void {
    if (this.peer !== undefined) this.peer.hasEnded = true
    this.network.moved()
    done()
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    const { peer } = this
    // Like the operating system: RST unless both directions ended in order.
    if (peer !== undefined && !peer.hasEnded && !peer.destroyed) {
      peer.arrived.length = 0
      peer.destroy(new Error('reset'))
    }
    this.network.moved()
    super._destroy(error, done)
  }

  override resetAndDestroy(): this {
    const { peer } = this
    if (peer !== undefined && !peer.destroyed) peer.destroy(new Error('reset'))
    return this.destroy()
  }

  /** Moves written bytes to the peer, up to its capacity. */
  send(): void {
    const { unsent, peer } = this
    if (unsent === undefined || peer === undefined) return
    const room = peer.destroyed ? unsent.bytes.length : peer.capacityBytes - peer.arrivedBytes
    const count = Math.min(room, unsent.bytes.length)
    if (count > 0) {
      if (!peer.destroyed) peer.arrive(unsent.bytes.subarray(0, count))
      this.network.moved()
    }
    unsent.bytes = unsent.bytes.subarray(count)
    if (unsent.bytes.length > 0) return
    this.unsent = undefined
    unsent.done()
  }

  /** Delivers up to `bytesMax` received bytes to the program if it reads. */
  deliver(bytesMax: number): void {
    if (!this.wantsBytes || this.destroyed) return
    const chunk = this.nextChunk(bytesMax)
    if (chunk !== undefined) {
      const piece = chunk.subarray(0, bytesMax)
      if (piece.length === chunk.length) this.arrived.shift()
      else this.arrived[0] = chunk.subarray(piece.length)
      this.arrivedBytes -= piece.length
      this.wantsBytes = false
      this.network.moved()
      if (this.push(piece)) this.wantsBytes = true
    } else if (this.hasEnded) {
      this.wantsBytes = false
      this.network.moved()
      this.push(null)
    }
  }

  private nextChunk(bytesMax: number): Buffer | undefined {
    const [first] = this.arrived
    if (first === undefined || first.length >= bytesMax) return first
    const all = Buffer.concat(this.arrived)
    this.arrived.splice(0, this.arrived.length, all)
    return all
  }

  private arrive(bytes: Buffer): void {
    this.arrived.push(Buffer.from(bytes))
    this.arrivedBytes += bytes.length
  }
}

/** The sockets of a run, and the random events on them. */
class Network {
  readonly random: Random
  readonly sockets: VirtualSocket[] = []
  private readonly later: (() => void)[] = []
  /** Ticks of the event loop since the last event. */
  private quietTurns = 0

  constructor(seed: number) {
    this.random = seededRandom(seed)
  }

  chance(probability: number): boolean {
    return this.random() < probability
  }

  below(limit: number): number {
    return randomBelow(this.random, limit)
  }

  /** Two connected sockets. */
  pair(): [VirtualSocket, VirtualSocket] {
    const capacityBytes = 16_384 + this.below(this.chance(0.5) ? 65_536 : 1 << 20)
    const a = new VirtualSocket(this, capacityBytes)
    const b = new VirtualSocket(this, capacityBytes)
    a.peer = b
    b.peer = a
    for (const socket of [a, b]) socket.on('error', () => {})
    this.sockets.push(a, b)
    return [a, b]
  }

  moved(): void {
    this.quietTurns = 0
  }

  soon(happen: () => void): void {
    this.later.push(happen)
  }

  /** Runs one event-loop iteration, in which some sockets move bytes. */
  async turn(share: number): Promise<void> {
    if (this.later.length > 0 && this.chance(share)) {
      this.later.shift()?.()
      this.moved()
    }
    for (const socket of this.sockets) {
      const pace = share === 1 ? 1 : socket.pace * share
      if (this.chance(pace)) socket.send()
      if (this.chance(pace))
        socket.deliver(HEADER_BYTES + this.below(this.chance(0.2) ? 100 : 65_536))
    }
    this.quietTurns += 1
    await nextTurn()
  }

  /** Whether nothing has happened for so long that nothing will. */
  get isStill(): boolean {
    return this.quietTurns > 50
  }
}

/** A client or a service. It writes its part of the text and checks the part of the other end. */
class End {
  private readonly network: Network
  private readonly socket: VirtualSocket
  private readonly from: number
  private readonly peerFrom: number
  readonly byteCount: number
  /** The number of bytes after which it resets the connection. */
  private readonly cutsAt: number
  written = 0
  received = 0
  sawEnd = false
  hasCut = false
  isBlocked = false
  error: string | undefined

  constructor(network: Network, socket: VirtualSocket, [from, peerFrom]: [number, number]) {
    this.network = network
    this.socket = socket
    this.from = from
    this.peerFrom = peerFrom
    this.byteCount = network.below(network.chance(0.3) ? 1_000 : 1 << 20)
    this.cutsAt = network.chance(0.1) ? network.below(this.byteCount + 1) : Infinity
    socket.on('data', (bytes: Buffer) => this.check(bytes))
    socket.on('end', () => {
      this.sawEnd = true
    })
    socket.on('drain', () => {
      this.isBlocked = false
    })
    socket.on('error', ({ message }) => {
      this.error ??= message
    })
  }

  get isClosed(): boolean {
    return this.socket.closed
  }

  act(): void {
    const { network, socket } = this
    if (network.chance(0.3)) socket.resume()
    if (socket.destroyed || socket.writableEnded || this.isBlocked) return
    const longest = network.chance(0.3) ? 100 : 200_000
    const left = Math.min(this.byteCount, this.cutsAt) - this.written
    const count = Math.min(left, network.below(longest))
    if (count > 0) {
      const start = this.from + this.written
      this.written += count
      this.isBlocked = !socket.write(TEXT.subarray(start, start + count))
    } else if (this.written === this.cutsAt) {
      this.hasCut = true
      socket.resetAndDestroy()
    } else if (left === 0) {
      socket.end()
    }
  }

  resume(): void {
    this.socket.resume()
  }

  private check(bytes: Buffer): void {
    const start = this.peerFrom + this.received
    if (!bytes.equals(TEXT.subarray(start, start + bytes.length))) {
      this.error ??= `wrong bytes after ${this.received}`
    }
    this.received += bytes.length
    if (this.network.chance(0.2)) this.socket.pause()
  }
}

/** The sessions from the node that clients connect to, through other nodes, to the agent. */
class Path {
  private readonly network: Network
  private readonly runtime = new MuxSharedState()
  /** For each hop, the side that opens streams, from the client to the service. */
  private readonly openers: MuxConnection[] = []
  private readonly accepters: MuxConnection[] = []
  readonly clients: End[] = []
  /** The services, by client index. Undefined if the client disconnected first. */
  readonly services: (End | undefined)[] = []
  private accepted = 0

  constructor(network: Network, hops: number) {
    this.network = network
    this.runtime.delayedFlush.add = (delaying) => network.soon(() => delaying.flush())
    for (let hop = 0; hop < hops; hop++) this.addHop(hop, hop === hops - 1)
  }

  /** Connects a client to the service, through a forward. */
  connect(): void {
    const [client, local] = this.network.pair()
    const [dialled, accepted] = this.network.pair()
    const options = { supportsHalfClose: true }
    const none = new Uint8Array(0)
    const forwarded = new WebSocketStream(new WebSocketTransport(dialled, none, 'client'), options)
    const edge = new WebSocketStream(new WebSocketTransport(accepted, none, 'server'), options)
    void new SocketSplice(forwarded, local)
    this.carry(edge, 0)
    const id = this.clients.length
    this.clients.push(new End(this.network, client, [id * 1_000, id * 1_000 + 500]))
  }

  get ends(): End[] {
    return [...this.clients, ...this.services].filter((end) => end !== undefined)
  }

  get openStreams(): number[] {
    return [...this.openers, ...this.accepters].map(({ session }) => session.streamCount)
  }

  close(): void {
    const over = new YamuxError('connection-lost')
    for (const conn of [...this.openers, ...this.accepters]) conn.close(GoAwayCode.normal, over)
    for (const socket of this.network.sockets) socket.destroy()
  }

  /** Sessions between nodes use a plain socket, and tunnels a WebSocket. */
  private addHop(hop: number, isTunnel: boolean): void {
    const [near, far] = this.network.pair()
    const none = new Uint8Array(0)
    const { runtime } = this
    const transports = isTunnel
      ? ([
          new WebSocketTransport(near, none, 'server'),
          new WebSocketTransport(far, none, 'client'),
        ] as const)
      : ([new TcpTransport(near), new TcpTransport(far)] as const)
    const handler = { peerGoAway: () => {}, closed: () => {} }
    const config = { ...DEFAULT_SESSION_CONFIG, peerSupportsGracefulClose: true }
    this.openers.push(
      new MuxConnection(
        transports[0],
        { ...handler, onStreamAccepted: (stream) => stream.reset() },
        { runtime, config: { ...config, role: 'server', acceptStreams: false } },
      ),
    )
    const onStreamAccepted = (stream: Stream): void => {
      if (isTunnel) this.serve(stream)
      else this.carry(stream, hop + 1)
    }
    this.accepters.push(
      new MuxConnection(
        transports[1],
        { ...handler, onStreamAccepted },
        { runtime, config: { ...config, role: 'client', acceptStreams: true } },
      ),
    )
  }

  private carry(from: Stream, hop: number): void {
    const to = this.openers[hop]?.open(NO_HANDLER)
    if (to === undefined) throw new Error('the session takes no more streams')
    spliceStreams(from, to)
    to.flushOpen()
  }

  private serve(stream: Stream): void {
    const [socket, service] = this.network.pair()
    const id = this.accepted
    this.accepted += 1
    const dialer = {
      dial: (_service: unknown, _options: unknown, done: (socket: Socket) => void) => {
        let isWanted = true
        this.network.soon(() => {
          if (!isWanted) return
          this.services[id] = new End(this.network, service, [id * 1_000 + 500, id * 1_000])
          done(socket)
        })
        return () => {
          isWanted = false
          socket.destroy()
        }
      },
    }
    void new TcpConnection(stream, {
      service: { host: 'service', port: 1 },
      dialer,
      supportsHalfClose: true,
      timeoutMs: 0,
      onClosed: () => {},
    })
  }
}

const NO_HANDLER: StreamHandler = {
  data: () => {},
  end: () => {},
  drain: () => {},
  reset: () => {},
}

async function run(seed: number): Promise<Path> {
  const network = new Network(seed)
  const path = new Path(network, 1 + network.below(3))
  const connections = 1 + network.below(3)
  const share = network.chance(0.5) ? 0.2 : 0.8
  for (let i = 0; i < connections; i++) path.connect()
  for (let turns = network.below(600); turns > 0; turns--) {
    for (const end of path.ends) if (network.chance(0.5)) end.act()
    await network.turn(share)
  }
  network.moved()
  while (!network.isStill && path.ends.some(({ isClosed }) => !isClosed)) {
    for (const end of path.ends) {
      end.act()
      end.resume()
    }
    await network.turn(1)
    // A reset waits until the kernel has had time to send the data before it.
    if (network.isStill) vi.advanceTimersByTime(2_000)
  }
  return path
}

const seen = { whole: 0, cut: 0, longer: 0 }

function check(path: Path, seed: number): void {
  path.clients.forEach((client, id) => {
    const service = path.services[id]
    if (service === undefined || client.hasCut || service.hasCut) {
      seen.cut += 1
      expect({ seed, closed: [client.isClosed, service?.isClosed ?? true] }).toEqual({
        seed,
        closed: [true, true],
      })
      return
    }
    for (const [from, to] of [[client, service] as const, [service, client] as const]) {
      const { received, sawEnd, isClosed, error } = to
      expect({ seed, received, sawEnd, isClosed, error }).toEqual({
        seed,
        received: from.byteCount,
        sawEnd: true,
        isClosed: true,
        error: undefined,
      })
      seen.whole += 1
      if (received > INITIAL_WINDOW_BYTES) seen.longer += 1
    }
  })
  expect({ seed, open: path.openStreams.filter((count) => count > 0) }).toEqual({ seed, open: [] })
}

// Takes seconds. The timeout allows for a loaded machine.
test(
  'spliceStreams: multi-hop connections deliver all bytes and then close',
  { tags: 'slow' },
  async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    for (const seed of [...SLOW_READERS, ...Array.from({ length: 40 }, (_, i) => i)]) {
      const path = await run(seed)
      check(path, seed)
      path.close()
    }
    // Each interesting case must have occurred, or the test proves nothing.
    expect(Object.entries(seen).filter(([, times]) => times < 10)).toEqual([])
  },
)

test('spliceStreams: returns all pending flow-control credit on the first write that the target accepts', () => {
  const [source, target] = [fakeStream(NO_HANDLER), fakeStream(NO_HANDLER)]
  spliceStreams(source, target)
  target.hasRoom = false
  source.send('x'.repeat(100))
  source.send('x'.repeat(20))
  expect(source.consumedBytes).toBe(0)
  target.hasRoom = true
  source.send('xyz')
  expect(source.consumedBytes).toBe(123)
  target.drained()
  expect(source.consumedBytes).toBe(123)
})

test('spliceStreams: returns flow-control credit when the target stream drains', () => {
  const [source, target] = [fakeStream(NO_HANDLER), fakeStream(NO_HANDLER)]
  spliceStreams(source, target)
  target.hasRoom = false
  source.send('x'.repeat(100))
  target.drained()
  expect(source.consumedBytes).toBe(100)
})

test('spliceStreams: lets the client finish reading after the upstream ends both directions', () => {
  const [client, upstream] = [fakeStream(NO_HANDLER), fakeStream(NO_HANDLER)]
  spliceStreams(client, upstream)
  upstream.send('the response')
  upstream.sendEnd()
  upstream.fail('ended')
  client.send('unread')
  expect([client.written, client.calls]).toEqual(['the response', ['end', 'end']])
  expect(client.consumedBytes).toBe(6)
})

test('spliceStreams: closes the upstream stream immediately when the client ends both directions', () => {
  const [client, upstream] = [fakeStream(NO_HANDLER), fakeStream(NO_HANDLER)]
  spliceStreams(client, upstream)
  client.sendEnd()
  client.fail('ended')
  expect(upstream.calls).toEqual(['end', 'finish'])
})
