import { deepStrictEqual, ok } from 'node:assert/strict'
import { createHash } from 'node:crypto'
import fc from 'fast-check'
import { frames, FrameType, readFrame } from '../../../support/http2/http2-frames.ts'
import { dialHttp2 } from '../../../support/http2/http2-wire.ts'
import type { Http2Wire } from '../../../support/http2/http2-wire.ts'
import { http2Head, HTTP2_ATTEMPTS } from '../../../support/http2/refused-http2-requests.ts'
import type { Http2Attempt } from '../../../support/http2/refused-http2-requests.ts'
import { mutations, cuts, pieces, applyMutations } from '../damage.ts'
import type { Mutation } from '../damage.ts'
import { EdgeWorld } from '../edge-world.ts'
import { fuzzTarget } from '../fuzz-target.ts'

/** A request of a client, and the expected result. */
interface Exchange {
  readonly frames: readonly Uint8Array[]
  readonly path: string
  readonly reachesService: Http2Attempt['reachesService']
  /** Undefined if the client does not wait for a response. */
  readonly outcome?: string
  readonly body?: string
}

/** Creates the request of a stream for its path. */
type Kind = (streamId: number, path: string, text: string) => Exchange

function served(path: string, sent: readonly Uint8Array[], body = ''): Exchange {
  return { frames: sent, path, reachesService: 'always', outcome: '200', body }
}

const head = (id: number, method: string, path: string) => frames.head(id, http2Head(method, path))
const get = (id: number, path: string) => frames.head(id, http2Head('GET', path), { end: true })

const SERVED: readonly Kind[] = [
  (id, path) => served(path, [get(id, path)]),
  (id, path) => served(path, [frames.head(id, http2Head('HEAD', path), { end: true })]),
  (id, path) => served(`${path}/large`, [get(id, `${path}/large`)], 'x'.repeat(40_000)),
  (id, path, text) =>
    served(path, [head(id, 'POST', path), frames.data(id, text, { end: true })], text),
  (id, path, text) => {
    const length = ['content-length', String(2 * text.length)] as const
    const last = frames.data(id, text, { end: true })
    const first = frames.head(id, [...http2Head('PUT', path), length])
    return served(path, [first, frames.data(id, text), last], text + text)
  },
  (id, path, text) => {
    const trailers = frames.head(id, [['x-trailer', 'y']], { end: true })
    return served(path, [head(id, 'POST', path), frames.data(id, text), trailers], text)
  },
  (id, path, text) => {
    const sent = [head(id, 'POST', `${path}/early`), frames.data(id, text, { end: true })]
    return served(`${path}/early`, sent, 'early')
  },
  // The request is still open when its response ends.
  ...['early', 'chunked/early'].map((ending): Kind => (id, start, text) => {
    const path = `${start}/${ending}`
    return served(path, [head(id, 'POST', path), frames.data(id, text)], 'early')
  }),
  (id, path) => {
    const fields = http2Head('GET', path)
    const begin = frames.head(id, fields.slice(0, 2), { end: true, continues: true })
    return served(path, [Buffer.concat([begin, frames.continuation(id, fields.slice(2))])])
  },
  // More frames than one turn takes.
  (id, path, text) => {
    const bytes = Array.from({ length: 300 }, () => frames.data(id, text))
    const sent = [head(id, 'POST', path), Buffer.concat(bytes), frames.data(id, '', { end: true })]
    return served(path, sent, text.repeat(300))
  },
]

/** A head beyond the limit. */
const TOO_LARGE: Kind = (id, path) => {
  const cookie = frames.continuation(id, [['cookie', 'c'.repeat(14_000)]], { continues: true })
  const block = [
    frames.head(id, http2Head('GET', path), { end: true, continues: true }),
    ...Array.from({ length: 5 }, () => cookie),
    frames.continuation(id, []),
  ]
  return { frames: [Buffer.concat(block)], path, reachesService: 'never', outcome: '431' }
}

const CANCELLED: readonly Kind[] = [
  (id, path) => ({
    frames: [head(id, 'POST', path), frames.reset(id, 8)],
    path,
    reachesService: 'perhaps',
  }),
  (id, path, text) => ({
    frames: [head(id, 'POST', path), frames.data(id, text), frames.reset(id, 0)],
    path,
    reachesService: 'perhaps',
  }),
]

const ATTEMPTS: readonly Kind[] = HTTP2_ATTEMPTS.map(
  ({ frames: framesOf, outcome, reachesService }) =>
    (id, path) => ({ frames: framesOf(id, path), path, reachesService, outcome }),
)

const text = fc.string({ unit: 'binary-ascii', maxLength: 60 })
const stream = fc.tuple(
  fc.oneof(
    { weight: 4, arbitrary: fc.constantFrom(...SERVED) },
    { weight: 1, arbitrary: fc.constantFrom(...CANCELLED) },
    { weight: 3, arbitrary: fc.constantFrom(TOO_LARGE, ...ATTEMPTS) },
  ),
  text,
)

interface Script {
  readonly streams: readonly (readonly [Kind, string])[]
  /** The streams that the next frames belong to. */
  readonly turns: readonly number[]
  readonly waits: boolean
  readonly damage: readonly Mutation[]
  readonly cuts: readonly number[]
}

const connection: fc.Arbitrary<Script> = fc.record({
  streams: fc.array(stream, { minLength: 1, maxLength: 8 }),
  turns: fc.array(fc.nat(7), { maxLength: 30 }),
  waits: fc.oneof({ weight: 4, arbitrary: fc.constant(true) }, fc.constant(false)),
  // For damaged bytes, only the number of requests is checked.
  damage: fc.oneof({ weight: 2, arbitrary: fc.constant<readonly Mutation[]>([]) }, mutations),
  cuts,
})

/** After this time without a byte, a response is missing. Damaged frames may have none. */
const SILENCE_MS = 10_000
const DAMAGED_SILENCE_MS = 10

let world: EdgeWorld | undefined
let connections = 0
/** Requests of the last connections may arrive late. */
let recent: { readonly id: string; readonly check: () => void }[] = []
const RECENT_MAX = 64

/**
 * Complete HTTP/2 connections to the proxy port, a few at once, with a model of the requests that
 * the service may receive.
 */
export const edgeHttp2 = fuzzTarget(
  'edge-http2',
  fc.array(connection, { minLength: 1, maxLength: 4 }),
  async (scripts) => {
    for (const { check } of recent) check()
    while (recent.length > RECENT_MAX) world?.forget((recent.shift() as { id: string }).id)
    await Promise.all(scripts.map(async (script) => tryOne(world as EdgeWorld, script)))
  },
  {
    prepare: async () => {
      world ??= await EdgeWorld.start()
    },
    dispose: async () => {
      await world?.stop()
      world = undefined
      recent = []
    },
  },
)

async function tryOne(edge: EdgeWorld, script: Script): Promise<void> {
  // Damage cannot turn an id into that of another connection.
  const id = createHash('sha256').update(`http2 ${connections++}`).digest('hex').slice(0, 16)
  const exchanges = script.streams.map(([kind, body], i) => kind(2 * i + 1, `/${id}/${i}`, body))
  const whole = interleaved(exchanges, script.turns)
  const isDamaged = script.damage.length > 0
  const bytes = isDamaged ? applyMutations(whole, script.damage) : whole
  const silenceMs = isDamaged ? DAMAGED_SILENCE_MS : SILENCE_MS
  const client = await dialHttp2({ host: '127.0.0.1', port: edge.proxyPort }, silenceMs)
  for (const piece of pieces(bytes, script.cuts)) {
    client.send(piece)
    await new Promise((resolve) => setImmediate(resolve))
  }
  const about = `\n${JSON.stringify({ id, sent: Buffer.from(bytes).toString('latin1') })}`
  if (isDamaged) await client.settled()
  else if (script.waits) await checkResponses(client, exchanges, about)
  client.socket.resetAndDestroy()
  const check = (): void => {
    const seen = edge.seenOf(id)
    deepStrictEqual(edge.seenOf('inside'), [], `a request inside another one${about}`)
    // The PING of `settled` may complete a frame that was cut.
    const sent = Buffer.concat([bytes, frames.ping()])
    if (isDamaged) ok(seen.length <= headCount(sent), `too many requests${about}`)
    else checkRequests(seen, exchanges, { isServed: script.waits, about })
  }
  check()
  recent.push({ id, check })
}

/** The frames of all streams. Those of each stream stay in order, and so do the first ones. */
function interleaved(exchanges: readonly Exchange[], turns: readonly number[]): Uint8Array {
  const left = exchanges.map((exchange) => [...exchange.frames])
  const sent: Uint8Array[] = []
  let opened = 0
  const send = (index: number): void => {
    const frame = left[index]?.shift()
    if (frame !== undefined) sent.push(frame)
    opened = Math.max(opened, index + 1)
  }
  for (const turn of turns) send(Math.min(turn, opened))
  for (const [index, { length }] of left.entries()) for (let i = 0; i < length; i++) send(index)
  return Uint8Array.from(Buffer.concat(sent))
}

async function checkResponses(
  client: Http2Wire,
  exchanges: readonly Exchange[],
  about: string,
): Promise<void> {
  const awaited = exchanges.flatMap(({ outcome, body }, i) =>
    outcome === undefined ? [] : [{ streamId: 2 * i + 1, outcome, body }],
  )
  const responses = await Promise.all(
    awaited.map(async ({ streamId }) => client.responseTo(streamId)),
  )
  deepStrictEqual(
    // The text of a refusal is not checked.
    responses.map(({ outcome, body }, i) => ({
      outcome,
      body: awaited[i]?.body === undefined ? undefined : body,
    })),
    awaited.map(({ outcome, body }) => ({ outcome, body })),
    `responses${about}`,
  )
}

function checkRequests(
  seen: readonly string[],
  exchanges: readonly Exchange[],
  { isServed, about }: { isServed: boolean; about: string },
): void {
  const pathsThat = (reach: (how: Exchange['reachesService']) => boolean) =>
    exchanges.filter(({ reachesService }) => reach(reachesService)).map(({ path }) => path)
  const allowed = pathsThat((how) => how !== 'never')
  deepStrictEqual([...new Set(seen)], seen, `a request twice${about}`)
  const unexpected = seen.filter((path) => !allowed.includes(path))
  deepStrictEqual(unexpected, [], `requests of the service${about}`)
  if (!isServed) return
  const missing = pathsThat((how) => how === 'always').filter((path) => !seen.includes(path))
  deepStrictEqual(missing, [], `requests that the service did not get${about}`)
}

function headCount(bytes: Buffer): number {
  let count = 0
  let read = readFrame(bytes)
  for (; read !== undefined; read = readFrame(read.rest)) {
    if (read.frame.type === FrameType.headers) count += 1
  }
  return count
}
