import type { Random } from '#std/prng.ts'
import type { EventQueue } from '../../long-running/sim/event-queue.ts'

const SEGMENT_BYTES = 1_448

/** The constants C and β of CUBIC (RFC 9438 §4.1). */
const CUBIC_SCALE = 0.4
const CUBIC_DECREASE = 0.7

export interface WireShape {
  readonly kbits: number
  readonly rttMs: number
  /** The length of the queue in front of the wire, which drops what does not fit. */
  readonly queueMs?: number
  /** The maximum jitter in each direction, resampled about 16 times a second. */
  readonly jitterMs?: number
  /** The fraction of packets that are lost. */
  readonly loss?: number
}

/** One direction of a link: a queue, a rate and a delay. It keeps the order of packets. */
export class Wire {
  bytesPerSecond: number
  /** The propagation delay, excluding time in the queue. */
  delayMs: number
  readonly queue: EventQueue
  private readonly shape: WireShape
  private readonly random: Random
  private freeAtMs = 0
  private arrivesAtMs = 0
  private jitter = { extraMs: 0, untilMs: 0 }

  constructor(queue: EventQueue, shape: WireShape, random: Random) {
    this.queue = queue
    this.shape = shape
    this.random = random
    this.bytesPerSecond = (shape.kbits * 1_000) / 8
    this.delayMs = shape.rttMs / 2
  }

  /** Calls back when the packet arrives, or would have arrived if it is lost. */
  send(byteCount: number, arrived: (isLost: boolean) => void): void {
    const { queue, random } = this
    const { queueMs = Infinity, jitterMs = 0, loss = 0 } = this.shape
    const { nowMs } = queue
    if (nowMs >= this.jitter.untilMs) {
      this.jitter = { extraMs: random() * jitterMs, untilMs: nowMs + 20 + random() * 80 }
    }
    const fits = this.freeAtMs - nowMs < queueMs
    const sendMs = fits ? (byteCount * 1_000) / this.bytesPerSecond : 0
    this.freeAtMs = Math.max(this.freeAtMs, nowMs) + sendMs
    const atMs = this.freeAtMs + this.delayMs + this.jitter.extraMs
    this.arrivesAtMs = Math.max(this.arrivesAtMs + 1e-6, atMs)
    if (this.arrivesAtMs === Infinity) return
    const isLost = !fits || random() < loss
    queue.schedule(this.arrivesAtMs - nowMs, () => arrived(isLost))
  }
}

interface Segment {
  readonly byteCount: number
  hasArrived: boolean
}

/**
 * One direction of a TCP connection, as far as a sender above it can tell: bytes wait for the
 * congestion window, a lost segment is sent again after a round trip, and later ones wait for it.
 * `cubic` follows RFC 9438. `bbr` stands for a sender that ignores losses and keeps twice the
 * bandwidth-delay product in flight.
 */
export class TcpFlow {
  deliveredBytes = 0
  /** Whether the sender is limited by the congestion window rather than by the application. */
  isWindowFull = false
  private readonly out: Wire
  private readonly back: Wire
  private readonly congestion: 'cubic' | 'bbr'
  private unsentBytes = 0
  private writtenBytes = 0
  private readonly waiting: { endBytes: number; delivered: () => void }[] = []
  private readonly undelivered: Segment[] = []
  private readonly lost: Segment[] = []
  private flightCount = 0
  private windowCount = 10
  /** The window at the last loss, and the time since then in which the window was full. */
  private epoch: { topCount: number; atMs: number; ageMs: number; renoCount: number } | undefined
  private ackedMs = 0

  constructor(out: Wire, back: Wire, congestion: 'cubic' | 'bbr') {
    this.out = out
    this.back = back
    this.congestion = congestion
  }

  /** With `Infinity` it sends without end. */
  write(byteCount: number, delivered: () => void = () => {}): void {
    this.unsentBytes += byteCount
    this.writtenBytes += byteCount
    this.waiting.push({ endBytes: this.writtenBytes, delivered })
    // Bytes written in the same tick are sent together.
    this.out.queue.schedule(0, () => this.pump())
  }

  private pump(): void {
    const { out, back } = this
    if (this.congestion === 'bbr') {
      this.windowCount = (2 * out.bytesPerSecond * (out.delayMs + back.delayMs)) / 1_448_000
    }
    while (this.flightCount < this.windowCount) {
      const segment = this.lost.shift() ?? this.nextSegment()
      if (segment === undefined) break
      const sentMs = out.queue.nowMs
      this.flightCount += 1
      out.send(segment.byteCount, (isLost) => {
        if (!isLost) this.arrived(segment)
        // The next acknowledgement makes up for a lost one.
        back.send(0, () => this.acknowledged(segment, sentMs, isLost))
      })
    }
    this.isWindowFull = this.flightCount >= this.windowCount
  }

  private nextSegment(): Segment | undefined {
    if (this.unsentBytes === 0) return undefined
    const segment = { byteCount: Math.min(this.unsentBytes, SEGMENT_BYTES), hasArrived: false }
    this.unsentBytes -= segment.byteCount
    this.undelivered.push(segment)
    return segment
  }

  private arrived(segment: Segment): void {
    segment.hasArrived = true
    while (this.undelivered[0]?.hasArrived === true) {
      this.deliveredBytes += this.undelivered.shift()?.byteCount ?? 0
    }
    while ((this.waiting[0]?.endBytes ?? Infinity) <= this.deliveredBytes) {
      this.waiting.shift()?.delivered()
    }
  }

  private acknowledged(segment: Segment, sentMs: number, isLost: boolean): void {
    const { nowMs } = this.out.queue
    const { epoch, windowCount } = this
    if (isLost) this.lost.push(segment)
    if (isLost && sentMs > (epoch?.atMs ?? -1)) {
      this.windowCount = Math.max(2, windowCount * CUBIC_DECREASE)
      this.epoch = { topCount: windowCount, atMs: nowMs, ageMs: 0, renoCount: this.windowCount }
    } else if (epoch === undefined) {
      if (windowCount < 2 * this.flightCount) this.windowCount += 1
    } else if (this.isWindowFull && !isLost) {
      epoch.ageMs += nowMs - this.ackedMs
      epoch.renoCount += 0.53 / windowCount
      const turnSeconds = Math.cbrt((epoch.topCount * (1 - CUBIC_DECREASE)) / CUBIC_SCALE)
      const cubicCount = CUBIC_SCALE * (epoch.ageMs / 1_000 - turnSeconds) ** 3 + epoch.topCount
      const wantedCount = Math.max(cubicCount, epoch.renoCount, windowCount)
      this.windowCount += Math.min(0.5, (wantedCount - windowCount) / windowCount)
    }
    this.ackedMs = nowMs
    this.flightCount -= 1
    this.pump()
  }
}
