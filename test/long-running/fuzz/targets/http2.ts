import { deepStrictEqual, ok } from 'node:assert/strict'
import fc from 'fast-check'
import { ClientConnection } from '#core/http2/client-connection.ts'
import { DEFAULT_CONNECTION_CONFIG } from '#core/http2/config.ts'
import { ServerConnection, type ServerConnectionOwner } from '#core/http2/server-connection.ts'
import type { Stream, StreamHandler } from '#core/http2/stream/stream.ts'
import { type Random, seededRandom } from '#std/prng.ts'
import { frames, type Http2Field, PREFACE } from '../../../support/http2/http2-frames.ts'
import {
  rawFrame,
  requestFields,
  ScriptedClient,
  ScriptedServer,
} from '../../../support/http2/http2-script.ts'
import { mutations, cuts, mostly, pieces, applyMutations } from '../damage.ts'
import { fuzzTarget } from '../fuzz-target.ts'

const LIMITS = {
  streamsMax: 4,
  bufferedBytesMax: 1_500,
  headBytesMax: 400,
  writeStallTimeoutMs: 9_000,
}

const field = mostly(
  fc.constantFrom<Http2Field>(['a', 'b'], ['te', 'trailers'], ['content-length', '5']),
  fc.constantFrom<Http2Field>([':protocol', 'a'], ['A', '\n'], ['big', 'b'.repeat(400)]),
)

/** A frame for a stream, which has a head before its first frame. */
const step = fc.record({
  id: fc.constantFrom(1, 1, 3, 3, 5, 7, 9),
  kind: fc.nat(15),
  end: fc.nat(3).map((n) => n === 0),
  value: mostly(fc.nat(3_000), fc.constantFrom(0, 5, 7, 2 ** 31 - 1)),
  fields: fc.array(field, { maxLength: 2 }),
})
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never

function frameOf({ id, kind, end, value, fields }: Step): Buffer {
  if (kind < 6) return frames.data(id, 'd'.repeat(kind === 0 ? 5 : value % 600), { end })
  if (kind < 9) return frames.windowUpdate(kind === 6 ? 0 : id, value)
  if (kind === 9) return frames.settings([[[1, 3, 4, 4][value % 4] as number, value]])
  if (kind === 10) return frames.reset(id, value % 14)
  if (kind === 11) return end ? frames.goAway(id, value % 2) : frames.ping()
  if (kind === 12) return rawFrame(end ? value % 12 : 0, value % 256, id, Buffer.alloc(value % 12))
  if (kind === 13) return frames.head(id, fields, { end: true })
  if (kind === 14) return frames.writeSettingsAck()
  return Buffer.concat([frames.head(id, [], { end, continues: true }), frames.continuation(id, [])])
}

function conversation(steps: readonly Step[], isServer: boolean): Uint8Array {
  let lastId = -1
  const parts = steps.map((drawn) => {
    if (drawn.id <= lastId) return frameOf(drawn)
    const { kind, fields, end } = drawn
    const status = ['103', '204'][kind] ?? '200'
    const pseudo = isServer ? requestFields('POST') : [[':status', status] as const]
    return frames.head((lastId += 2), [...pseudo, ...fields], { end })
  })
  return Buffer.concat(parts)
}

/** An owner that calls random methods, also within callbacks. */
class Program implements ServerConnectionOwner {
  readonly connection: ServerConnection | ClientConnection
  /** The next step of each stream's message, and its unconsumed bytes. */
  private readonly uses = new Map<Stream, { step: 'head' | 'body' | 'over'; held: number }>()
  private readonly random: Random
  private heldBytes = 0
  private isOver = false

  constructor(isServer: boolean, seed: number) {
    this.random = seededRandom(seed)
    const budget = {
      adjustBufferedBytes: (bytes: number) => (this.heldBytes += bytes) >= 0,
      grow: () => true,
    }
    const config = { ...DEFAULT_CONNECTION_CONFIG, ...LIMITS, budget }
    this.connection = new (isServer ? ServerConnection : ClientConnection)(config, this, 0)
    this.connection.receive(Buffer.concat([...(isServer ? [PREFACE] : []), frames.settings()]), 0)
    for (let i = 0; i < LIMITS.streamsMax; i++) this.open()
  }

  act(nowMs: number): void {
    const { connection, random } = this
    ok(connection.streamCount <= LIMITS.streamsMax, 'streams are bounded')
    ok(this.heldBytes >= 0 && this.heldBytes <= LIMITS.bufferedBytesMax, 'held bytes are bounded')
    this.open()
    this.useAny()
    if (random() < 0.2) connection.setCongested(random() < 0.5)
    if (random() < 0.01) connection.goAway(nowMs)
    connection.tick(nowMs)
  }

  stop(): void {
    this.connection.onTransportClosed()
    for (const stream of this.uses.keys()) stream.finish()
    ok(this.isOver && this.connection.streamCount === 0, 'all streams end with the connection')
    ok(this.heldBytes === 0, 'the budget gets all bytes back')
  }

  write(): void {
    ok(!this.isOver, 'writeBorrowed must not be called after end')
  }

  request(stream: Stream): void {
    ok(!this.isOver, 'no request comes after the end')
    this.uses.set(stream, { step: 'head', held: 0 })
    stream.attach(this.handler(() => stream))
    this.useAny()
  }

  onHeadTooLarge(stream: Stream): void {
    stream.respond({ status: 431, headers: [] }, true)
  }

  onMalformed(): void {}

  onClosed(): void {
    ok(!this.isOver, 'a connection ends once')
    this.isOver = true
  }

  private open(): void {
    if (!(this.connection instanceof ClientConnection)) return
    const handler = this.handler(() => stream as Stream)
    const stream = this.connection.open({ method: 'POST', headers: [] }, true, handler)
    if (stream !== undefined) this.uses.set(stream, { step: 'body', held: 0 })
  }

  private handler(streamOf: () => Stream): StreamHandler {
    let state: 'open' | 'ended' | 'closed' = 'open'
    const hear = (isAllowed: boolean, next = state): void => {
      ok(isAllowed && !this.isOver, `an event out of order: ${state}, ${next}`)
      state = next
      this.useAny()
    }
    return {
      head: () => hear(state === 'open'),
      data: (bytes) => {
        const use = this.uses.get(streamOf())
        if (use !== undefined) use.held += bytes.length
        hear(state === 'open' && bytes.length > 0)
      },
      end: () => hear(state === 'open', 'ended'),
      drain: () => hear(state !== 'closed'),
      closed: () => hear(state !== 'closed', 'closed'),
    }
  }

  private useAny(): void {
    const { random } = this
    const [stream, use] = [...this.uses][Math.floor(random() * this.uses.size)] ?? []
    if (stream === undefined || use === undefined) return
    const { step: before, held } = use
    const choice = random()
    if (choice < 0.03) return stream.reset(8)
    if (choice < 0.06) return stream.finish()
    if (choice < 0.065) return this.connection.close(2)
    if (choice < 0.4) {
      use.held = 0
      return stream.consumed(held)
    }
    const isLast = random() < 0.4
    if (before !== 'over') use.step = isLast ? 'over' : 'body'
    if (before === 'head') stream.respond({ status: 200, headers: [] }, isLast)
    else if (before === 'body' && isLast) stream.end(random() < 0.5 ? [] : ['a', 'b'])
    else if (before === 'body') stream.write(new Uint8Array(Math.floor(random() ** 3 * 90_000)))
  }
}

/** A hostile peer: no exceptions, all limits hold, and the pieces make no difference. */
export const http2 = fuzzTarget(
  'http2',
  fc.tuple(fc.array(step, { maxLength: 40, size: 'max' }), mutations, cuts, fc.boolean(), fc.nat()),
  ([steps, damage, sizes, isServer, seed]) => {
    const bytes = applyMutations(conversation(steps, isServer), damage)
    const program = new Program(isServer, seed)
    let nowMs = 0
    for (const piece of pieces(bytes, sizes)) {
      program.connection.receive(piece, nowMs)
      nowMs += seed % 2_000
      program.act(nowMs)
    }
    program.stop()
    deepStrictEqual(passive(bytes, sizes, isServer), passive(bytes, [], isServer))
  },
)

/** The events and frames of a passive owner. */
function passive(bytes: Uint8Array, sizes: readonly number[], isServer: boolean): string[][] {
  const script = isServer
    ? new ScriptedServer(LIMITS)
    : new ScriptedClient(LIMITS).open().open('POST').open('HEAD').open()
  for (const piece of pieces(bytes, sizes)) script.send(piece)
  return [script.heard(), script.sent()]
}
