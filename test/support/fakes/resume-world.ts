import { FrameType } from '#core/resume/frame.ts'
import { ResumableStream } from '#core/resume/resumable-stream.ts'
import { randomBelow, seededRandom } from '#std/prng.ts'
import { YamuxError } from '#core/yamux/errors.ts'

export const TIMEOUT_MS = 120_000

/** One side of an in-memory path. Bytes move only in `deliver`. */
export class PathEnd {
  peer
  handler
  /** The bytes that this side has written and the peer has not received. */
  queue = Buffer.alloc(0)
  deliveredBytes = 0
  /** The path delivers nothing beyond this offset. */
  cutAt = Infinity
  isClosed = false
  pendingReset
  isBlocked = false

  static pair() {
    const ends = [new PathEnd(), new PathEnd()]
    for (const [index, end] of ends.entries()) end.peer = ends[1 - index]
    return ends
  }

  attach(handler) {
    this.handler = handler
  }

  write(bytes) {
    if (!this.isClosed) this.queue = Buffer.concat([this.queue, bytes])
    this.isBlocked ||= this.queue.length > 64
    return !this.isBlocked
  }

  reset(_reason, resetCode) {
    if (!this.isClosed) this.pendingReset = new YamuxError('reset', undefined, { resetCode })
    this.isClosed = true
  }

  consumed() {}

  /** Delivers up to `byteCount` bytes, or else a reset. Returns false if nothing happened. */
  deliver(byteCount) {
    if (this.deliveredBytes === this.cutAt) return false
    const bytes = this.queue.subarray(0, Math.min(byteCount, this.cutAt - this.deliveredBytes))
    this.queue = this.queue.subarray(bytes.length)
    this.deliveredBytes += bytes.length
    const { pendingReset, isBlocked } = this
    if (bytes.length > 0) this.peer.handler.data(bytes)
    else if (pendingReset !== undefined) {
      this.pendingReset = undefined
      this.peer.handler.reset(pendingReset)
    } else if (isBlocked) {
      this.isBlocked = false
      this.handler.drain()
    } else return false
    return true
  }
}

/** An application on one end. It writes `data` in random pieces, reads slowly, and half-closes. */
class Application {
  chunks = []
  events = []
  writtenBytes = 0
  unconsumedBytes = 0
  isWritable = true
  hasEnded = false
  isReading = true
  /** If true, it writes only after the peer's half-close. */
  waitsForEnd = false

  constructor(stream, data) {
    this.stream = stream
    this.data = data
    stream.timeoutMs = TIMEOUT_MS
    stream.attach({
      data: (bytes) => {
        if (this.events.length > 0) this.events.push('late data')
        this.chunks.push(bytes)
        this.unconsumedBytes += bytes.length
      },
      end: () => this.events.push('end'),
      drain: () => (this.isWritable = true),
      reset: ({ code }) => this.events.push(code),
    })
  }

  get received() {
    return Buffer.concat(this.chunks)
  }

  write(byteCount) {
    if (this.hasEnded || !this.isWritable) return false
    if (this.waitsForEnd && !this.stream.peerEnded) return false
    const bytes = this.data.subarray(this.writtenBytes, (this.writtenBytes += byteCount))
    this.isWritable = this.stream.write(bytes)
    this.hasEnded = this.writtenBytes >= this.data.length
    if (this.hasEnded) this.stream.end()
    return true
  }

  read(bytesMax) {
    const byteCount = this.isReading ? Math.min(bytesMax, this.unconsumedBytes) : 0
    this.unconsumedBytes -= byteCount
    this.stream.consumed(byteCount)
    return byteCount > 0
  }
}

/** Both ends of a resumable connection, whose steps run in a seeded random order. */
export class ResumeWorld {
  nowMs = 0
  bufferedBytes = 0
  isThrottled = false
  /** Every path so far, each as the client's and the agent's side. */
  paths = []

  constructor(seed, data) {
    this.random = seededRandom(seed)
    this.stepBytesMax = Math.ceil(data[0].length / 4)
    const owner = {
      windowBytesMax: 1024 * 1024,
      clockMs: () => this.nowMs,
      growWindow: () => true,
      trackBuffered: (retained, unread) => (this.bufferedBytes += retained + unread),
      defer: queueMicrotask,
      isThrottled: () => this.isThrottled,
      add() {},
      remove() {},
    }
    this.client = new Application(new ResumableStream('client', owner), data[0])
    this.agent = new Application(new ResumableStream('agent', owner), data[1])
    this.client.stream.events = { onControl: () => true }
    const [clientSide, agentSide] = this.attach()
    agentSide.write(Uint8Array.of(FrameType.ticket, 0, 0, 0))
    agentSide.deliver(Infinity)
    clientSide.deliver(Infinity)
    clientSide.deliveredBytes = agentSide.deliveredBytes = 0
  }

  attach() {
    const path = PathEnd.pair()
    this.paths.push(path)
    this.agent.stream.attachPath(path[1])
    this.client.stream.attachPath(path[0])
    return path
  }

  /** Runs until nothing more can happen. */
  run() {
    const steps = [
      ...this.paths.flat().map((end) => (size) => end.deliver(size)),
      ...[this.client, this.agent].flatMap((application) => [
        (size) => application.write(size),
        (size) => application.read(size),
      ]),
    ]
    for (let candidates = [...steps]; candidates.length > 0;) {
      const [step] = candidates.splice(randomBelow(this.random, candidates.length), 1)
      if (step(1 + randomBelow(this.random, this.stepBytesMax))) candidates = [...steps]
    }
  }

  advance(durationMs) {
    this.nowMs += durationMs
    for (const { stream } of [this.client, this.agent]) stream.tick(this.nowMs)
  }
}
