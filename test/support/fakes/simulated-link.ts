import { seededRandom } from '#std/prng.ts'
import type { Random } from '#std/prng.ts'
import { DEFAULT_SESSION_CONFIG, FAST_KEEP_ALIVE } from '#core/yamux/config.ts'
import type { SessionConfig } from '#core/yamux/config.ts'
import { HEADER_BYTES, INITIAL_WINDOW_BYTES, TypeAndFlags } from '#core/yamux/frame.ts'
import { Session } from '#core/yamux/session.ts'
import type { SessionOwner, Stream } from '#core/yamux/session.ts'
import { EventQueue } from '../../long-running/sim/event-queue.ts'
import { TcpFlow, Wire } from './simulated-tcp.ts'
import type { WireShape } from './simulated-tcp.ts'
import { header } from './yamux-world.ts'

const CHUNK = new Uint8Array(65_536)
const IGNORED = { data() {}, end() {}, drain() {}, reset() {} }

/** A peer like the Go Piko: no limit of bytes in flight, a fixed window, no clock in its pongs. */
const GO_LIKE = {
  initialInFlightBytes: Infinity,
  windowBytesMax: INITIAL_WINDOW_BYTES,
  keepAliveIntervalMs: 3_600_000,
}

/** One end of a link: a session, and the direction in which it sends. */
export class LinkEnd extends Wire implements SessionOwner {
  readonly session: Session
  peer!: LinkEnd
  /** Without it, frames go straight onto the wire. */
  tcp: TcpFlow | undefined
  /** The payload that the streams of this end have received. */
  receivedBytes = 0
  /** When each ping was sent. */
  readonly pingsMs: number[] = []
  /** The errors of the session and its streams. */
  readonly errors: string[] = []
  /** Serves a stream of the peer. By default it reads all, and answers a single byte with one. */
  serve = (stream: Stream): void => {
    const data = (bytes: Uint8Array): void => {
      if (stream.receivedBytes === 1) stream.write(bytes)
      this.receivedBytes += bytes.length
      stream.consumed(bytes.length)
    }
    stream.attach({ ...IGNORED, data, end: () => stream.end() })
  }
  private readonly isGoLike: boolean

  constructor(queue: EventQueue, shape: LinkShape, config: SessionConfig, random: Random) {
    super(queue, shape, random)
    const isGoLike = shape.goLike === true && config.role === 'client'
    this.isGoLike = isGoLike
    this.session = new Session({ ...config, ...(isGoLike && GO_LIKE) }, this, 0)
    const tick = (): void => {
      this.session.tick(queue.nowMs)
      queue.schedule(1_000, tick)
    }
    queue.schedule(1_000, tick)
  }

  /** Opens a stream that sends endlessly, as fast as flow control allows. */
  pour(): void {
    const drain = (): void => {
      while (stream?.write(CHUNK) === true);
    }
    const reset = ({ code }: { code: string }) => void this.errors.push(code)
    const stream = this.session.open({ ...IGNORED, drain, reset }, this.queue.nowMs)
    drain()
  }

  /** Sends one byte on a new stream, and reports the time until one comes back. */
  measureLatency(answered: (tookMs: number) => void): void {
    const startMs = this.queue.nowMs
    const data = () => answered(this.queue.nowMs - startMs)
    const stream = this.session.open({ ...IGNORED, data }, startMs)
    stream?.write(Uint8Array.of(1))
    stream?.end()
  }

  clockMs(): number {
    return this.queue.nowMs
  }

  appendControlFrame(typeAndFlags: number, streamId: number, value: number): void {
    if (typeAndFlags === TypeAndFlags.ping) this.pingsMs.push(this.queue.nowMs)
    const hasNoClock = this.isGoLike && typeAndFlags === TypeAndFlags.pong
    this.carry(header(typeAndFlags, hasNoClock ? 0 : streamId, value))
  }

  data(flags: number, streamId: number, payload: Uint8Array): void {
    this.carry(header(flags, streamId, payload.length))
    // In pieces of a tenth of a second at most, as packets would come.
    const step = Math.max(HEADER_BYTES, Math.floor(this.bytesPerSecond / 10))
    for (let i = 0; i < payload.length; i += step) this.carry(payload.subarray(i, i + step))
  }

  onStreamAccepted(stream: Stream): void {
    this.serve(stream)
  }

  peerGoAway(): void {}

  closed({ code }: { code: string }): void {
    this.errors.push(code)
  }

  private carry(bytes: Uint8Array): void {
    const arrived = (): void => this.peer.session.receive(bytes, this.queue.nowMs)
    if (this.tcp === undefined) this.send(bytes.length, arrived)
    else this.tcp.write(bytes.length, arrived)
  }
}

export interface LinkShape extends WireShape {
  /** The sessions run over a model of TCP, which a link that drops packets needs. */
  readonly tcp?: 'cubic' | 'bbr'
  readonly seed?: number
  /** The agent behaves like one of the Go Piko. */
  readonly goLike?: boolean
  /** Settings of the node's session. */
  readonly config?: Partial<SessionConfig>
}

/** The sessions of a node and an agent on a link with a rate and a delay, in virtual time. */
export class SimulatedLink {
  readonly queue = new EventQueue()
  readonly node: LinkEnd
  readonly agent: LinkEnd

  constructor(shape: LinkShape) {
    const both = { ...DEFAULT_SESSION_CONFIG, acceptStreams: true, rttIntervalMs: 30_000 }
    const watchful = shape.goLike === true ? {} : FAST_KEEP_ALIVE.server
    const server = { ...both, ...watchful, role: 'server', ...shape.config } as const
    const client = { ...both, ...FAST_KEEP_ALIVE.listener, role: 'client' } as const
    const random = seededRandom(shape.seed ?? 1)
    this.node = new LinkEnd(this.queue, shape, server, random)
    this.agent = new LinkEnd(this.queue, shape, client, random)
    this.node.peer = this.agent
    this.agent.peer = this.node
    if (shape.tcp === undefined) return
    for (const end of [this.node, this.agent]) end.tcp = new TcpFlow(end, end.peer, shape.tcp)
  }

  get errors(): string[] {
    return [...this.node.errors, ...this.agent.errors]
  }

  run(durationMs: number): void {
    this.queue.runUntil(this.queue.nowMs + durationMs)
  }

  /**
   * Runs the link. Returns each direction's utilization and the median latency of small requests.
   */
  measure(durationMs: number): { toNode: number; toAgent: number; requestMs: number } {
    const { node, agent } = this
    const [atNode, atAgent] = [node.receivedBytes, agent.receivedBytes]
    const timesMs = Array.from({ length: 21 }, () => Infinity)
    for (const i of timesMs.keys()) {
      node.measureLatency((tookMs) => (timesMs[i] = tookMs))
      this.run(durationMs / timesMs.length)
    }
    const seconds = durationMs / 1_000
    return {
      toNode: (node.receivedBytes - atNode) / seconds / agent.bytesPerSecond,
      toAgent: (agent.receivedBytes - atAgent) / seconds / node.bytesPerSecond,
      requestMs: timesMs.toSorted((a, b) => a - b)[10] as number,
    }
  }
}
