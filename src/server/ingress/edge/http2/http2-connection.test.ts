import { expect, onTestFinished, test, vi } from 'vitest'
import { FakeSocket, settled } from '#test/support/fakes/fake-socket.ts'
import {
  frames,
  FrameType,
  type Http2Field,
  PREFACE,
  readFrame,
} from '#test/support/http2/http2-frames.ts'
import { http2Head } from '#test/support/http2/refused-http2-requests.ts'
import type { RawHeaders } from '#core/http/headers.ts'
import { HeaderDecoder } from '#core/http2/hpack/header-decoder.ts'
import { BufferBudget } from '#io/mux/buffer-budget.ts'
import type { ClientRequest } from '#io/net/edge/client-request.ts'
import { ERROR_REPLIES } from '#io/net/http/local-reply.ts'
import { LoopQuota } from '#io/net/loop/loop-quota.ts'
import { BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import { Http2Connection } from './http2-connection.ts'
import type { Http2Limits } from './http2-limits.ts'

const KIB = 1024
const MIB = 1024 * KIB
const LIMITS = {
  maxConcurrentStreams: 250,
  maxResets: 500,
  headBytesMax: 4_096,
  headersMax: 10,
  headTimeoutMs: 10_000,
  idleTimeoutMs: 300_000,
  writeTimeoutMs: 300_000,
  allowsWebSockets: false,
  windowBytesMax: 16 * MIB,
}
const NO_LIMITS = { listBytesMax: Infinity, fieldsMax: Infinity }
const LAST_ID = 2 ** 31 - 1

const nextTurn = async () => new Promise((resolve) => setImmediate(resolve))
const get = (id: number, ...more: Http2Field[]) =>
  frames.head(id, [...http2Head('GET', '/'), ...more], { end: true })
const post = (id: number) => frames.head(id, http2Head('POST', '/'))
const reset = (id: number) => frames.reset(id, 8)
const upload = (id: number, kibs: number) =>
  Array.from({ length: kibs / 16 }, () => frames.data(id, 'x'.repeat(16 * KIB)))

/** Describes the frames in `bytes`, omitting connection setup frames. */
function described(bytes: Buffer, decoder: HeaderDecoder): string[] {
  const texts: string[] = []
  for (let read = readFrame(bytes); read !== undefined; read = readFrame(read.rest)) {
    const { type, flags, id, payload } = read.frame
    const end = (flags & 1) === 0 ? '' : ' END'
    if (type === FrameType.headers) {
      const { fields: headers } = decoder.decode(payload, NO_LIMITS) as { fields: RawHeaders }
      texts.push(`HEADERS ${id} ${headers.join(' ').replace(/ date .* GMT/, ' date')}${end}`)
    } else if (type === FrameType.data) texts.push(`DATA ${id} ${payload.length}${end}`)
    else if (type === FrameType.reset) texts.push(`RST ${id} ${payload.readUInt32BE()}`)
    else if (type === FrameType.goAway) texts.push(`GOAWAY ${payload.readUInt32BE()}`)
    else if (type === FrameType.ping) texts.push('PING')
    else if (id !== 0) texts.push(`WINDOW ${id} ${payload.readUInt32BE()}`)
  }
  return texts
}

/** An in-memory connection with a fake clock. */
function connected(limits: Partial<Http2Limits> = {}, opening = [PREFACE, frames.settings()]) {
  let nowMs = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs)
  const socket = new FakeSocket()
  onTestFinished(() => {
    socket.destroy()
    clock.mockRestore()
  })
  const { budget = new BufferBudget(64 * MIB) } = limits
  const requests: ClientRequest[] = []
  const heard: string[] = []
  const garbage = { bytes: 0 }
  const connection = new Http2Connection(
    socket.asSocket,
    { ...LIMITS, budget, ...limits },
    {
      flusher: new BatchFlusher(),
      clients: { getQuota: () => new LoopQuota(), isExempt: () => false, isProxy: () => false },
      handler: {
        shed: (_socket, { path }) => (path === '/shed' ? ERROR_REPLIES.overloaded : undefined),
        request: (request) => {
          requests.push(request)
          request.begin({
            onClientDone: () => void heard.push('done'),
            reply: ({ error }) => void heard.push(`ended: ${error}`),
          })
        },
        onRejected: (_socket, { detail }) => void heard.push(`refused: ${detail}`),
        onHeadTimeout: () => heard.push('late'),
        onFlood: () => void heard.push('flooded'),
        onStalled: () => void heard.push('stalled'),
        onBufferLimitExceeded: () => void heard.push('held too much'),
        onGarbage: (byteCount) => void (garbage.bytes += byteCount),
      },
    },
  )
  const decoder = new HeaderDecoder(4_096)
  const send = async (...sent: readonly Uint8Array[]): Promise<void> => {
    socket.push(Buffer.concat(sent))
    await settled()
    while (socket.isPaused() && !socket.destroyed) await settled()
  }
  /** The frames since the last call. */
  const sent = async (): Promise<string[]> => {
    await settled()
    const bytes = Buffer.from(socket.sent, 'latin1')
    socket.sent = ''
    return described(bytes, decoder)
  }
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 1_000) connection.tick((nowMs += Math.min(left, 1_000)))
    await settled()
  }
  const last = () => requests.at(-1) as ClientRequest
  socket.push(Buffer.concat(opening))
  return { socket, connection, budget, requests, heard, garbage, send, sent, pass, last }
}

function respond({ response }: ClientRequest, ...headers: RawHeaders): ClientRequest['response'] {
  response.head({ minorVersion: 1, status: 200, reason: 'OK', headers }, { kind: 'none' })
  return response
}

const idsFrom = (first: number, length: number) => Array.from({ length }, (_, i) => first + 2 * i)

test('Http2Connection: sends a small response in two frames and keeps repeated headers separate', async () => {
  const { send, sent, last, heard } = connected()
  await send(get(1))
  const response = respond(last(), 'Location', '/a', 'Location', '/b')
  response.data(Buffer.from('hi'))
  response.end([])
  expect(heard).toEqual([])
  expect(await sent()).toEqual([
    'HEADERS 1 :status 200 location /a location /b date',
    'DATA 1 2 END',
  ])
  expect(heard).toEqual(['done'])
})

test('Http2Connection: sends trailers after a body with Content-Length', async () => {
  const { send, sent, last } = connected()
  await send(get(1))
  const response = respond(last(), 'Content-Length', '2')
  response.data(Buffer.from('hi'))
  response.end(['Grpc-Status', '0'])
  expect((await sent()).slice(1)).toEqual(['DATA 1 2', 'HEADERS 1 grpc-status 0 END'])
})

test('Http2Connection: END_STREAM is not sent until flow control allows the last DATA frame', async () => {
  const { send, sent, last } = connected({}, [PREFACE, frames.settings([[4, 1]])])
  await send(get(1))
  const response = respond(last())
  response.data(Buffer.from('abc'))
  response.end([])
  expect((await sent()).slice(1)).toEqual(['DATA 1 1'])
  await send(frames.windowUpdate(1, 9))
  expect(await sent()).toEqual(['DATA 1 2 END'])
})

test.each([
  ['follows the queued data', true, ['DATA 1 2', 'RST 1 2']],
  ['for lost access drops the queued data', false, ['RST 1 2']],
])('Http2Connection: the abort of a response %s', async (_, isAfterData, expected) => {
  const { send, sent, last } = connected()
  await send(frames.settings([[4, 1]]), frames.head(1, http2Head('GET', '/'), true))
  const { response } = last()
  response.head({ status: 200, headers: [] })
  response.data(Buffer.from('abc'))
  await sent()
  response.abort({ ...ERROR_REPLIES.unreachable, isAfterData })
  await send(frames.windowUpdate(1, 9))
  expect(await sent()).toEqual(expected)
})

test('Http2Connection: an error reply to HEAD has no body', async () => {
  const { send, sent, last } = connected()
  await send(frames.head(1, http2Head('HEAD', '/')))
  last().replyAndClose(ERROR_REPLIES.missingEndpoint)
  expect(await sent()).toEqual([expect.stringMatching(/:status 400 .* END$/), 'WINDOW 1 4194304'])
})

test('Http2Connection: joins split Cookie headers and counts them as one header', async () => {
  const { send, last } = connected()
  await send(get(1, ...Array.from({ length: 20 }, (): Http2Field => ['cookie', 'a=b'])))
  expect(last().head.headers.slice(4)).toEqual(['cookie', Array(20).fill('a=b').join('; ')])
})

test('Http2Connection: an oversized head gets a 431, even on the first request', async () => {
  const { send, sent, requests, heard } = connected()
  await send(get(1, ['x', 'y'.repeat(4_096)]), get(3))
  expect(await sent()).toEqual(['HEADERS 1 :status 431 date END'])
  expect([requests.length, heard]).toEqual([1, ['refused: request head too large']])
})

test('Http2Connection: a request is never dispatched if its RST_STREAM arrives in the same socket read', async () => {
  const { requests, heard, send } = connected()
  for (const ids of [idsFrom(1, 250), idsFrom(501, 250)]) {
    await send(...ids.map((id) => get(id)), ...ids.map(reset))
  }
  expect([requests, heard]).toEqual([[], []])
})

test.each([
  ['resets', 501, (id: number) => [get(id), reset(id)]],
  ['streams', 2_251, (id: number) => [get(id)]],
  ['PINGs', 10_001, () => [frames.ping()]],
])(
  'Http2Connection: a flood of %s closes the connection before any request is dispatched',
  async (_name, count, one) => {
    const { socket, requests, heard, send } = connected()
    await send(...idsFrom(1, count).flatMap(one))
    expect([requests, heard, socket.destroyed]).toEqual([[], ['flooded'], true])
  },
)

test('Http2Connection: spreads a large read over several event-loop iterations without losing frames', async () => {
  const { socket, send, sent } = connected()
  await sent()
  socket.push(Buffer.concat(Array.from({ length: 2_000 }, frames.ping)))
  await nextTurn()
  expect(socket.sent.length).toBeLessThan(1_000 * frames.ping().length)
  await send(frames.ping())
  expect(await sent()).toHaveLength(2_001)
})

test('Http2Connection: an idle client with an open request is neither pinged nor disconnected', async () => {
  const { socket, send, sent, pass } = connected()
  await send(get(1))
  await pass(3_600_000)
  expect([await sent(), socket.destroyed, socket.hasEnded]).toEqual([[], false, false])
  expect(socket.keepAliveMs).toBe(60_000)
})

test('Http2Connection: closes an idle connection after the idle timeout', async () => {
  const { socket, send, sent, pass, last } = connected()
  await send(get(1))
  await pass(100_000)
  respond(last()).end([])
  await sent()
  await pass(LIMITS.idleTimeoutMs - 1_000)
  expect(await sent()).toEqual([])
  await pass(6_000)
  expect(await sent()).toEqual([`GOAWAY ${LAST_ID}`, 'PING', 'GOAWAY 1'])
  expect(socket.hasEnded).toBe(true)
})

test.each([
  ['SETTINGS', [PREFACE]],
  ['a frame', [PREFACE, frames.settings(), get(1).subarray(0, 12)]],
  ['CONTINUATION', [PREFACE, frames.settings(), frames.head(1, [], { continues: true })]],
])('Http2Connection: times out while waiting for %s', async (_name, opening) => {
  const { socket, heard, pass } = connected({}, opening)
  await settled()
  await pass(LIMITS.headTimeoutMs - 1_000)
  expect(heard).toEqual([])
  await pass(2_000)
  expect([heard, socket.hasEnded]).toEqual([['late'], true])
})

test('Http2Connection: the write timeout resets only the stream that is blocked by flow control', async () => {
  const { socket, connection, budget, heard, send, sent, pass, last } = connected()
  await send(get(1))
  connection.configure({ ...LIMITS, budget, writeTimeoutMs: 5_000 })
  expect(respond(last()).data(Buffer.alloc(100 * KIB))).toBe(false)
  await sent()
  await pass(5_000)
  expect(await sent()).toEqual(['RST 1 8'])
  expect([heard, socket.destroyed]).toEqual([['stalled', 'ended: write timeout', 'done'], false])
})

test('Http2Connection: limits buffering for a client that does not read, then closes the connection', async () => {
  const windows = [frames.settings([[4, 2 ** 30]]), frames.windowUpdate(0, 2 ** 30)]
  const { socket, heard, send, pass, last } = connected({}, [PREFACE, ...windows])
  await send(get(1))
  socket.stopReading()
  expect(respond(last()).data(Buffer.alloc(4 * MIB))).toBe(false)
  await pass(LIMITS.writeTimeoutMs - 1_000)
  expect(socket.writableLength).toBeLessThan(256 * KIB)
  await pass(1_000)
  expect([heard, socket.destroyed]).toEqual([['stalled', 'ended: write timeout', 'done'], true])
})

test('Http2Connection: destroys a closing connection whose final bytes are never read', async () => {
  const { socket, send, pass } = connected()
  await settled()
  socket.stopReading()
  await send(frames.goAway(0, 0))
  await pass(LIMITS.writeTimeoutMs)
  expect(socket.destroyed).toBe(true)
})

test("Http2Connection: when the node resets a stream, the stream's request is notified of the reason", async () => {
  const { heard, send, socket } = connected()
  await send(post(1), post(3), post(5), post(7))
  await settled()
  await send(frames.head(1, [['x', 'a\nb']], { end: true }))
  const many = Array.from({ length: 11 }, (): Http2Field => ['x', 'y'])
  await send(frames.head(3, many, { end: true }))
  expect(heard.splice(0)).toEqual([
    'ended: malformed request',
    'done',
    'ended: request head too large',
    'done',
  ])
  await send(reset(5))
  socket.destroy()
  await settled()
  expect(heard).toEqual(['done', 'done'])
})

test('Http2Connection: buffers a request body within the buffer budget and sends WINDOW_UPDATE once it is read', async () => {
  const { budget, send, sent, last } = connected()
  await send(post(1), ...upload(1, 256))
  expect([await sent(), budget.bufferedBytes]).toEqual([[], 256 * KIB])
  last().body.read({ data: () => {}, end: () => {} })
  expect([await sent(), budget.bufferedBytes]).toEqual([Array(2).fill('WINDOW 1 131072'), 0])
})

test('Http2Connection: releases the buffer budget used by a fully received body that is never read', async () => {
  const { budget, send, last } = connected()
  await send(post(1), frames.data(1, 'unread', { end: true }))
  respond(last()).end([])
  expect(budget.bufferedBytes).toBe(0)
})

test('Http2Connection: resets a stream whose body exceeds the buffer budget', async () => {
  const { heard, send } = connected({ budget: new BufferBudget(255 * KIB) })
  await send(post(1))
  await send(...upload(1, 256))
  expect(heard).toEqual(['held too much', 'ended: too many buffered bytes', 'done'])
})

test('Http2Connection: an upload that is being read continues while others fill the buffer budget', async () => {
  const { heard, send, socket, budget, last } = connected({ budget: new BufferBudget(256 * KIB) })
  await send(post(1), post(3))
  let readBytes = 0
  last().body.read({ data: (chunk) => void (readBytes += chunk.length), end: () => {} })
  await send(...upload(1, 144))
  socket.push(Buffer.concat(upload(3, 64)))
  await settled()
  expect([readBytes, budget.bufferedBytes, heard]).toEqual([64 * KIB, 144 * KIB, []])
})

test('Http2Connection: a malformed request gets a 400 that names the invalid header', async () => {
  const { heard, send, socket } = connected()
  await send(frames.head(1, [...http2Head('GET', '/'), ['x-odd', 'a\0']], { end: true }))
  await settled()
  expect(socket.sent).toContain('{"error":"invalid field value: x-odd"}')
  expect(heard).toEqual(['refused: invalid field value'])
})

test('Http2Connection: the upload window grows up to its limit on a high-latency link', async () => {
  const { send, sent, pass, last } = connected({ windowBytesMax: 2 * MIB })
  await pass(100)
  await send(frames.writeSettingsAck(), post(1))
  last().body.read({ data: () => {}, end: () => {} })
  let creditBytes = 256 * KIB
  let mostBytes = 0
  for (let trip = 0; trip < 8; trip++) {
    const kibs = 16 * Math.floor(creditBytes / (16 * KIB))
    await pass(100)
    await send(...upload(1, kibs))
    creditBytes -= kibs * KIB
    for (const text of await sent()) creditBytes += Number(text.split(' ')[2])
    mostBytes = Math.max(mostBytes, creditBytes)
  }
  expect(mostBytes).toBeGreaterThan(MIB)
  expect(mostBytes).toBeLessThanOrEqual(2 * MIB)
})

test('Http2Connection: a small body chunk does not retain the whole read buffer', async () => {
  const { requests, send } = connected()
  await send(post(1), post(3))
  const sizes: number[] = []
  requests[0]?.body.read({ data: ({ buffer }) => sizes.push(buffer.byteLength), end: () => {} })
  await send(frames.data(1, 'a'), frames.data(3, 'b'.repeat(16_000)))
  expect(sizes).toEqual([1])
})

test.each([
  ['has no reader yet', () => {}],
  ['is paused', (body) => (body.read({}), body.pause())],
])('Http2Connection: when memory is low, a body that %s copies its chunks', async (_, prepare) => {
  const { send, last, garbage, budget } = connected()
  vi.spyOn(budget, 'shouldEconomize', 'get').mockReturnValue(true)
  await send(post(1))
  const { body } = last()
  prepare(body)
  await send(...upload(1, 32))
  const sizes = []
  body.read({ data: ({ buffer }) => sizes.push(buffer.byteLength) })
  expect([sizes, Math.floor(garbage.bytes / KIB)]).toEqual([[16 * KIB, 16 * KIB], 32])
})

test.each([
  ['forwarded', 0, ({ body }) => body.read({ data: () => {} })],
  ['buffered', 0, () => {}],
  ['discarded', 64, ({ body }) => body.discard()],
  ['sent after a reset', 64, ({ response }) => response.abort()],
])('Http2Connection: 64 KiB that are %s count as %i KiB of garbage', async (_, kibs, prepare) => {
  const { send, last, garbage } = connected()
  await send(post(1))
  prepare(last())
  await send(...upload(1, 64))
  expect(Math.floor(garbage.bytes / KIB)).toBe(kibs)
})

test("Http2Connection: a draining node serves a connection's first request and a request that races with GOAWAY", async () => {
  const { connection, requests, send, sent } = connected()
  connection.startDraining()
  expect(await sent()).toEqual([])
  await send(get(1))
  expect(await sent()).toEqual([`GOAWAY ${LAST_ID}`, 'PING'])
  await send(get(3))
  expect(requests).toHaveLength(2)
})

test('Http2Connection: refuses new requests while closing, and closes after the last response', async () => {
  const { socket, connection, send, sent, last } = connected()
  await send(get(1))
  connection.close()
  await send(get(3))
  expect([await sent(), socket.hasEnded]).toEqual([['GOAWAY 1', 'RST 3 7'], false])
  respond(last()).abort()
  expect(await sent()).toEqual(['HEADERS 1 :status 200 date', 'RST 1 2'])
  expect(socket.hasEnded).toBe(true)
})

test.each([
  ['GET', [], [/^HEADERS 1 :status 503 .*retry-after 5 date$/, /^DATA 1 \d+ END$/]],
  ['HEAD', [], [/^HEADERS 1 :status 503 .* END$/]],
  ['POST', [['content-type', 'application/grpc']], [/^HEADERS 1 :status 200 .*grpc-status 14/]],
])('a %s request that is shed gets a reply, and is not dispatched', async (method, more, reply) => {
  const { send, sent, requests, connection } = connected()
  await send(frames.head(1, [...http2Head(method, '/shed'), ...more], { end: true }))
  expect(await sent()).toEqual(reply.map((pattern) => expect.stringMatching(pattern)))
  expect([requests.length, connection.requestCount]).toEqual([0, 0])
})

test('the body of a request that is shed is discarded, and the connection stays open', async () => {
  const { send, sent, requests, heard } = connected()
  await send(frames.head(1, http2Head('POST', '/shed')), ...upload(1, 32), get(3))
  expect((await sent())[0]).toMatch(/^HEADERS 1 :status 503/)
  expect([requests.length, heard]).toEqual([1, []])
})
