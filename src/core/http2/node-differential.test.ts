import { Buffer } from 'node:buffer'
import { once } from 'node:events'
import { connect, performServerHandshake, type ServerHttp2Stream } from 'node:http2'
import { Duplex } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { setImmediate } from 'node:timers'
import { expect, onTestFinished, test } from 'vitest'
import { testRandom } from '#test/support/runner/seed.ts'
import type { CloseCause } from './close-cause.ts'
import { ClientConnection } from './client-connection.ts'
import { DEFAULT_CONNECTION_CONFIG } from './config.ts'
import type { Connection, ConnectionOwner } from './connection.ts'
import { ErrorCode } from './frame/frame.ts'
import type { RequestHead } from './message.ts'
import { ServerConnection, type ServerConnectionOwner } from './server-connection.ts'
import type { Stream } from './stream/stream.ts'

/**
 * Tests our HTTP/2 core against node:http2, over an in-memory connection that splits data randomly.
 */

const CONFIG = { ...DEFAULT_CONNECTION_CONFIG, allowsExtendedConnect: true }
const below = (limit: number) => Math.floor(testRandom() * limit)
/** Bodies of up to twice the largest window, plus one that is guaranteed to exceed it. */
const bodies = () =>
  [0, 1, 600_000, below(600_000), below(70_000)].map((length) =>
    Buffer.alloc(length, `${below(1e9)} `),
  )
/** Large enough to need CONTINUATION frames. */
const LONG = '~'.repeat(40_000)

function link<End extends Connection<ConnectionOwner>>(create: (host: ConnectionOwner) => End) {
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      const bytes = Buffer.from(chunk)
      const cut = below(bytes.length)
      setImmediate(() => {
        core.receive(bytes.subarray(0, cut), 0)
        core.receive(bytes.subarray(cut), 0)
      })
      done()
    },
  })
  let onClosed!: (cause: CloseCause | undefined) => void
  const ended = new Promise<CloseCause | undefined>((resolve) => (onClosed = resolve))
  const core = create({ write: (bytes) => void setImmediate(() => socket.push(bytes)), onClosed })
  return { socket, core, ended }
}

function nodeClient(request: ServerConnectionOwner['request']) {
  const linked = link((host) => {
    const onHeadTooLarge = (stream: Stream) => stream.respond({ status: 431, headers: [] }, true)
    const onMalformed = (_stream, { text }) => expect.fail(text)
    return new ServerConnection(CONFIG, { ...host, request, onHeadTooLarge, onMalformed }, 0)
  })
  const session = connect('http://a', { createConnection: () => linked.socket })
  onTestFinished(() => session.destroy())
  return { ...linked, session }
}

/** Echoes the body at the reader's pace, followed by the trailers. */
const echo: ServerConnectionOwner['request'] = (stream, { headers }, hasBody) => {
  let owedBytes = 0
  const drain = () => {
    const byteCount = owedBytes
    owedBytes = 0
    stream.consumed(byteCount)
  }
  stream.attach({
    data: (bytes) => {
      owedBytes += bytes.length
      if (stream.write(bytes)) drain()
    },
    drain,
    end: (trailers) => stream.end(trailers),
    closed: () => {},
  })
  stream.respond({ status: 200, headers }, !hasBody)
}

test('a node:http2 client gets its bodies, large heads and trailers echoed back', async () => {
  const { session } = nodeClient(echo)
  const calls = bodies().map(async (body) => {
    const head = { ':method': 'POST', long: LONG, a: ['1', '2'] }
    const stream = session.request(head, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ sum: body.length })).end(body)
    const [response, trailers, echoed] = await Promise.all([
      once(stream, 'response'),
      once(stream, 'trailers'),
      buffer(stream),
    ])
    expect(response[2]).toEqual([':status', '200', 'long', LONG, 'a', '1', 'a', '2'])
    expect([echoed.equals(body), trailers[2]]).toEqual([true, ['sum', `${body.length}`]])
  })
  await Promise.all(calls)
})

test('a node:http2 client opens a WebSocket, and reset codes propagate in both directions', async () => {
  const taken: [Stream, RequestHead][] = []
  const { session } = nodeClient((stream, head, hasBody) => {
    taken.push([stream, head])
    if (head.path === '/reset') stream.reset(ErrorCode.connect)
    else echo(stream, head, hasBody)
  })
  await once(session, 'remoteSettings')
  const socket = session.request({ ':method': 'CONNECT', ':protocol': 'websocket', ':path': '/' })
  socket.on('error', () => {}).write('hello')
  expect(String(await once(socket, 'data'))).toBe('hello')
  socket.destroy(new Error('gone'))
  const refused = session.request({ ':path': '/reset' })
  await once(refused, 'error')
  expect(refused.rstCode).toBe(ErrorCode.connect)
  await expect.poll(() => taken[0]?.[0].cause).toMatchObject({ kind: 'peer-reset', code: 2 })
  expect(taken[0]?.[1].protocol).toBe('websocket')
})

test('a node:http2 request that races with GOAWAY is served, and then the connection closes', async () => {
  const { session, core, ended } = nodeClient(echo)
  await once(session, 'remoteSettings')
  const stream = session.request({ ':method': 'POST' }).end('crossing')
  core.goAway(0)
  expect(String(await buffer(stream))).toBe('crossing')
  expect(await ended).toBeUndefined()
})

function nodeServer(serve: (stream: ServerHttp2Stream) => void) {
  const linked = link((host) => new ClientConnection(CONFIG, host, 0))
  const session = performServerHandshake(linked.socket, { settings: { headerTableSize: 100 } })
  session.on('stream', (stream) => serve(stream.on('error', () => {})))
  onTestFinished(() => session.destroy())
  const post = async (body: Buffer) =>
    new Promise<{ events: unknown[]; body: Buffer; cause: CloseCause | undefined }>((resolve) => {
      const events: unknown[] = []
      const pieces: Uint8Array[] = []
      const head = { method: 'POST', scheme: 'http', authority: 'a', path: '/' }
      const stream = linked.core.open({ ...head, headers: ['Long', LONG] }, true, {
        head: ({ status }) => void events.push(status),
        data: (bytes) => {
          pieces.push(bytes)
          setImmediate(() => stream.consumed(bytes.length))
        },
        end: (trailers) => void events.push(trailers),
        drain: () => {},
        closed: (cause) => resolve({ events, body: Buffer.concat(pieces), cause }),
      }) as Stream
      stream.write(body)
      stream.end(['sum', `${body.length}`])
    })
  return { ...linked, session, post }
}

test('bodies and trailers from a node:http2 server are received after a 1xx', async () => {
  const { post, core, ended } = nodeServer((stream) => {
    const trailers = once(stream, 'trailers')
    stream.additionalHeaders({ ':status': 103 })
    stream.respond({}, { waitForTrailers: true })
    stream.on('wantTrailers', () => void trailers.then(([sent]) => stream.sendTrailers(sent)))
    stream.pipe(stream)
  })
  const calls = bodies().map(async (body) => {
    const got = await post(body)
    expect([got.events, got.cause]).toEqual([[103, 200, ['sum', `${body.length}`]], undefined])
    expect(got.body.equals(body)).toBe(true)
  })
  core.goAway()
  await Promise.all(calls)
  expect(await ended).toBeUndefined()
})

test('resets and GOAWAY from a node:http2 server identify the unprocessed requests', async () => {
  const { post, session } = nodeServer((stream) => {
    if (stream.id === 1) stream.close(ErrorCode.refusedStream)
    else if (stream.id === 3) stream.close(ErrorCode.enhanceYourCalm)
    else session.goaway(0, 3)
  })
  const causeOfPost = async () => (await post(Buffer.alloc(100_000))).cause
  expect(await causeOfPost()).toMatchObject({ code: 7, isUnprocessed: true })
  expect(await causeOfPost()).toEqual({ kind: 'peer-reset', code: 11, detail: expect.any(String) })
  expect(await causeOfPost()).toMatchObject({ kind: 'peer-go-away', isUnprocessed: true })
})
