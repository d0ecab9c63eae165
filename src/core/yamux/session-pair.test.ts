import fc from 'fast-check'
import { expect, test } from 'vitest'
import { randomBelow, seededRandom } from '#std/prng.ts'
import type { Random } from '#std/prng.ts'
import { DEFAULT_SESSION_CONFIG } from './config.ts'
import type { YamuxError } from './errors.ts'
import { FLOOD_LIMITS } from './flood-guard.ts'
import { HEADER_BYTES, INITIAL_WINDOW_BYTES, writeHeader } from './frame.ts'
import { Session } from './session.ts'
import type { SessionOwner, Stream, StreamHandler } from './session.ts'
import { repetitions } from '#test/support/runner/repetitions.ts'

/*
 * Two sessions on a pair of pipes that split, delay and fill up at random, with users that write,
 * end, reset and consume at random, also from inside their callbacks:
 *
 *     User ─ Stream ─ Session ─ Side ═══ pipe ═══▶ Side ─ Session ─ Stream ─ User
 *
 * Each direction of each stream carries the same long text from its own offset on, which reveals
 * any lost, repeated or misdirected byte.
 */

const TEXT = new Uint8Array(1 << 20)
const noise = seededRandom(7)
for (let i = 0; i < TEXT.length; i++) TEXT[i] = randomBelow(noise, 256)

/** The offset at which the text of a stream begins. No stream reaches the end of the text. */
const startOf = (streamId: number, side: string) =>
  (streamId * 31 + (side === 'client' ? 2_000 : 0)) % 4_096
const STREAM_BYTES_MAX = TEXT.length - 4_096

/** One end of one stream, and the bytes of both directions. */
class User implements StreamHandler {
  readonly side: Side
  stream: Stream | undefined
  written = 0
  hasEnded = false
  hasReset = false
  received = 0
  held = 0
  sawEnd = false
  error: YamuxError | undefined
  needsDrain = false

  constructor(side: Side) {
    this.side = side
  }

  get isDone(): boolean {
    return this.hasReset || this.error !== undefined || (this.stream?.isClosed ?? false)
  }

  data(bytes: Uint8Array): void {
    this.checkOpen()
    if (this.sawEnd) throw new Error('data after the end')
    const start = startOf(this.stream?.id ?? 0, this.side.peerName) + this.received
    for (let i = 0; i < bytes.length; i++) {
      if (bytes[i] !== TEXT[start + i]) throw new Error(`byte ${this.received + i} is wrong`)
    }
    this.received += bytes.length
    this.held += bytes.length
    if (this.side.chance(0.7)) this.consume(this.held)
    if (this.side.chance(0.1)) this.act()
  }

  end(): void {
    this.checkOpen()
    this.sawEnd = true
    if (this.side.chance(0.3)) this.act()
  }

  drain(): void {
    this.checkOpen()
    if (!this.needsDrain || this.hasEnded) throw new Error('an unexpected drain')
    this.needsDrain = false
    if (this.side.chance(0.6)) this.write()
  }

  reset(error: YamuxError): void {
    if (this.error !== undefined || this.hasReset) throw new Error('a second reset')
    this.error = error
    if (this.side.chance(0.3)) this.side.open()
  }

  act(): void {
    if (this.isDone) return
    const dice = this.side.below(20)
    if (dice < 10) this.write()
    else if (dice < 15) this.consume(this.side.below(this.held + 1))
    else if (dice < 17) this.finish()
    else if (dice < 18) this.stream?.flushOpen()
    else if (dice < 19) this.giveUp()
  }

  write(): void {
    if (this.isDone || this.hasEnded) return
    const longest = this.side.chance(0.03) ? 400_000 : this.side.chance(0.3) ? 20_000 : 100
    const byteCount = Math.min(this.side.below(longest), STREAM_BYTES_MAX - this.written)
    const start = startOf(this.stream?.id ?? 0, this.side.name) + this.written
    this.written += byteCount
    // Set before the call, which may call back.
    this.needsDrain = true
    const goesOn = this.stream?.write(TEXT.subarray(start, start + byteCount)) ?? false
    this.needsDrain = !goesOn
  }

  consume(byteCount: number): void {
    this.held -= byteCount
    this.stream?.consumed(byteCount)
  }

  finish(): void {
    if (this.isDone) return
    this.hasEnded = true
    this.stream?.end()
  }

  giveUp(): void {
    this.hasReset = true
    this.stream?.reset()
  }

  private checkOpen(): void {
    if (this.error !== undefined || this.hasReset) throw new Error('called after its end')
  }
}

/** One session, its outgoing pipe, and its users by stream id. */
class Side implements SessionOwner {
  readonly name: string
  readonly peerName: string
  readonly session: Session
  readonly users = new Map<number, User>()
  readonly random: Random
  isDraining = false
  readonly wire: Uint8Array[] = []
  private wireBytes = 0
  private chunksSent = 0
  private isCongested = false
  private readonly capacityBytes: number
  /** The remaining credit of each stream, computed independently. */
  readonly credit = new Map<number, number>()
  onlooker: Side | undefined

  constructor(role: 'client' | 'server', random: Random) {
    this.name = role
    this.peerName = role === 'client' ? 'server' : 'client'
    this.random = random
    this.capacityBytes = 1_000 + randomBelow(random, 400_000)
    const initialInFlightBytes = random() < 0.3 ? Infinity : 16_384
    const limits = {
      unackedStreamsMax: 1 + randomBelow(random, 4),
      streamsMax: 12,
      acceptStreams: true,
    }
    this.session = new Session(
      { ...DEFAULT_SESSION_CONFIG, ...limits, initialInFlightBytes, role },
      this,
      0,
    )
  }

  chance(probability: number): boolean {
    return this.random() < probability
  }

  below(limit: number): number {
    return randomBelow(this.random, limit)
  }

  open(): void {
    if (this.isDraining) return
    const user = new User(this)
    user.stream = this.session.open(user, 0)
    if (user.stream === undefined) return
    this.users.set(user.stream.id, user)
    if (this.chance(0.7)) user.write()
  }

  appendControlFrame(typeAndFlags: number, streamId: number, value: number): void {
    if (typeAndFlags >>> 16 === 1) this.onlooker?.grant(streamId, value)
    this.put(typeAndFlags, streamId, value)
  }

  data(flags: number, streamId: number, payload: Uint8Array): void {
    this.grant(streamId, -payload.length)
    this.put(flags, streamId, payload.length)
    this.wire.push(payload)
    this.wireBytes += payload.length
    if (this.wireBytes > this.capacityBytes && !this.isCongested) {
      this.isCongested = true
      this.session.setCongested(true)
    }
  }

  onStreamAccepted(stream: Stream): void {
    const user = new User(this)
    user.stream = stream
    this.users.set(stream.id, user)
    stream.attach(user)
    if (this.chance(0.3)) user.act()
  }

  peerGoAway(): void {
    throw new Error('an unexpected GoAway')
  }

  closed(error: YamuxError): void {
    throw error
  }

  /** Counts credit when it is granted and bytes when they are sent. */
  private grant(streamId: number, byteCount: number): void {
    const left = (this.credit.get(streamId) ?? INITIAL_WINDOW_BYTES) + byteCount
    if (left < 0) throw new Error(`stream ${streamId} sends beyond its window`)
    this.credit.set(streamId, left)
  }

  /**
   * Delivers `share` of the bytes in flight to the other side in chunks, within the flood limits.
   */
  deliver(to: Side, share: number, chunkBytesMax: number): void {
    const pieces = this.wire.splice(0, Math.ceil(this.wire.length * share))
    const bytes = concat(pieces)
    this.wireBytes -= bytes.length
    for (let offset = 0; offset < bytes.length;) {
      const end = Math.min(bytes.length, offset + 1 + this.below(chunkBytesMax))
      to.session.receive(bytes.subarray(offset, end), 0)
      offset = end
      this.chunksSent += 1
      if (this.chunksSent % FLOOD_LIMITS.idleShortRead === 0) to.session.tick(0)
    }
    if (!this.isCongested || this.wireBytes > this.capacityBytes / 2) return
    this.isCongested = false
    this.session.setCongested(false)
  }

  private put(typeAndFlags: number, streamId: number, length: number): void {
    const bytes = new Uint8Array(HEADER_BYTES)
    writeHeader(bytes, 0, typeAndFlags, streamId, length)
    this.wire.push(bytes)
    this.wireBytes += HEADER_BYTES
  }
}

function concat(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0))
  let offset = 0
  for (const part of parts) {
    bytes.set(part, offset)
    offset += part.length
  }
  return bytes
}

function live(a: Side, b: Side, random: Random): void {
  for (let step = 0; step < 60; step++) {
    const [side, other] = random() < 0.5 ? [a, b] : [b, a]
    const dice = random()
    if (dice < 0.15) {
      side.open()
    } else if (dice < 0.4) {
      side.deliver(other, random(), random() < 0.2 ? 30 : 100_000)
    } else {
      const users = [...side.users.values()]
      users[randomBelow(random, users.length + 1)]?.act()
    }
  }
}

/** Ends all streams, and consumes and delivers until both sessions are idle. */
function finish(a: Side, b: Side): void {
  const users = () => [...a.users.values(), ...b.users.values()]
  a.isDraining = true
  b.isDraining = true
  for (let round = 0; round < 40; round++) {
    for (const user of users()) {
      user.finish()
      user.consume(user.held)
    }
    a.deliver(b, 1, 100_000)
    b.deliver(a, 1, 100_000)
    if (a.session.streamCount + b.session.streamCount + a.wire.length + b.wire.length === 0) return
  }
}

function check(from: Side, to: Side): void {
  for (const [id, user] of from.users) {
    const other = to.users.get(id)
    const isBroken = user.hasReset || user.error !== undefined || other === undefined
    if (isBroken || other.hasReset || other.error !== undefined) continue
    const expected = { id, from: from.name, byteCount: user.written, ended: true }
    expect({ id, from: from.name, byteCount: other.received, ended: other.sawEnd }).toEqual(
      expected,
    )
  }
}

const seen = { whole: 0, refused: 0, reset: 0, queued: 0, bytes: 0 }

function note(side: Side): void {
  for (const user of side.users.values()) {
    seen.bytes += user.received
    if (user.error?.code === 'refused') seen.refused += 1
    if (user.error?.code === 'reset') seen.reset += 1
    if (user.sawEnd && user.hasEnded) seen.whole += 1
    if (user.written > INITIAL_WINDOW_BYTES) seen.queued += 1
  }
}

test(
  'Session: every stream between two sessions delivers all bytes in order and then closes',
  { tags: 'slow' },
  () => {
    fc.assert(
      fc.property(fc.integer(), (seed) => {
        const random = seededRandom(seed)
        const a = new Side('server', random)
        const b = new Side('client', random)
        a.onlooker = b
        b.onlooker = a
        live(a, b, random)
        finish(a, b)
        expect([a.session.streamCount, b.session.streamCount]).toEqual([0, 0])
        check(a, b)
        check(b, a)
        note(a)
        note(b)
      }),
      { numRuns: repetitions(700) },
    )
    // Each interesting case must have occurred, or the test proves nothing. The rarest one occurs
    // about a hundred times.
    expect(Object.entries(seen).filter(([, times]) => times < 30)).toEqual([])
  },
)
