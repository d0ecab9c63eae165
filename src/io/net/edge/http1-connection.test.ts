import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { acceptFake, HEAD_MS, IDLE_MS } from '#test/support/fakes/fake-http1-port.ts'
import { FakeSocket, settled } from '#test/support/fakes/fake-socket.ts'
import type { Http1Request } from './http1-request.ts'
import { violationResponse } from './violation-response.ts'

beforeEach(() => {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'],
  })
})

afterEach(() => {
  vi.useRealTimers()
})

const get = (path: string, fields = '') => `GET ${path} HTTP/1.1\r\nHost: e\r\n${fields}\r\n`

/** Sets up a connection, and records its requests and how each one ended for the client. */
function connected(isLeaving = false) {
  const client = new FakeSocket()
  onTestFinished(() => void client.destroy())
  const requests: Http1Request[] = []
  const gone: string[] = []
  const request = (received: Http1Request): void => {
    requests.push(received)
    received.response.attach({ drained: () => {}, closed: () => {} })
    received.begin({
      onClientDone: () => void gone.push(received.head.target),
      reply: (reply) => received.replyAndClose(reply),
    })
  }
  const garbage = []
  const onGarbage = (byteCount) => void garbage.push(byteCount)
  const connection = acceptFake(client, { request, onGarbage }, () => isLeaving)
  return {
    client,
    connection,
    requests,
    gone,
    garbage,
    paths: () => requests.map(({ head }) => head.target),
    /** Sends data from the client and waits until it has been read. */
    receive: async (text: string) => {
      client.receive(text)
      await settled()
    },
    /** Responds to the most recent request. */
    respond: async (body = 'hi') => {
      const { response } = requests.at(-1) as Http1Request
      const headers = ['Content-Length', String(body.length)]
      const head = { status: 200, reason: 'OK', minorVersion: 1, headers } as const
      response.head(head, { kind: 'length', bytes: body.length })
      response.data(Buffer.from(body))
      response.end([])
      await settled()
    },
  }
}

test('Http1Connection: a pipelined request waits for the previous response', async () => {
  const { receive, respond, paths, client } = connected()
  await receive(get('/1') + get('/2'))
  expect(paths()).toEqual(['/1'])
  await respond()
  expect(paths()).toEqual(['/1', '/2'])
  expect(client.sent).toMatch(/Connection: keep-alive\r\nKeep-Alive: timeout=60\r\n\r\nhi$/)
})

test('Http1Connection: stops parsing after a rejected request', async () => {
  const { receive, respond, paths, client } = connected()
  await receive(`${get('/1')}GET /2 HTTP/1.1\r\nX\r\n\r\n${get('/3')}`)
  await respond()
  await receive(get('/4'))
  expect(paths()).toEqual(['/1'])
  expect(client.sent.match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 200', 'HTTP/1.1 400'])
  expect(client.hasEnded).toBe(true)
})

test('Http1Connection: a malformed body is reported only once', async () => {
  const client = new FakeSocket()
  onTestFinished(() => void client.destroy())
  let refusals = 0
  acceptFake(client, {
    request: (request) => request.begin({ onClientDone: () => {}, reply: () => {} }),
    onMalformed: ({ violation }) => {
      refusals += 1
      return violationResponse(violation.code)
    },
  })
  client.receive('POST / HTTP/1.1\r\nHost: e\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n')
  await settled()
  client.receive('y\r\n')
  await settled()
  expect([refusals, client.destroyed]).toEqual([1, false])
})

test("Http1Connection: ignores data after the connection's final request", async () => {
  const { receive, respond, paths, client } = connected()
  await receive(get('/1', 'Connection: close\r\n') + get('/2'))
  await respond()
  expect(paths()).toEqual(['/1'])
  expect(client.sent).toContain('Connection: close')
})

test('Http1Connection: a node that is shutting down closes the connection after each response', async () => {
  const { receive, respond, client } = connected(true)
  await receive(get('/1'))
  await respond()
  expect(client.sent).toContain('Connection: close')
  expect(client.hasEnded).toBe(true)
})

test('Http1Connection: a client that half-closes still receives its responses', async () => {
  const { receive, respond, client, paths, gone } = connected()
  client.receive(get('/1') + get('/2'))
  client.receiveEnd()
  await settled()
  await respond()
  await respond()
  expect(paths()).toEqual(['/1', '/2'])
  expect(client.sent.match(/Connection: \S+/g)).toEqual([
    'Connection: keep-alive',
    'Connection: close',
  ])
  expect(gone).toEqual(['/1', '/2'])
  await receive('')
})

test('Http1Connection: the last response to a half-closed client has Connection: close', async () => {
  const client = new FakeSocket()
  onTestFinished(() => void client.destroy())
  let respond = (): void => {}
  acceptFake(client, {
    request: ({ head, response }) => {
      response.attach({ drained: () => {}, closed: () => {} })
      const refuse = (): void =>
        void response.sendReply({ status: 502, error: head.target, kind: 'request' })
      // The remaining requests are answered while the pipelined data after them is still being
      // parsed.
      if (head.target === '/1') respond = refuse
      else refuse()
    },
  })
  client.receive(get('/1') + get('/2') + get('/3'))
  client.receiveEnd()
  await settled()
  respond()
  await settled()
  expect(client.sent.match(/"error":"..|Connection: close/g)).toEqual([
    '"error":"/1',
    '"error":"/2',
    'Connection: close',
    '"error":"/3',
  ])
  expect(client.hasEnded).toBe(true)
})

test('Http1Connection: EOF in the middle of a body gets a 400', async () => {
  const post = (fields = '') =>
    `POST /cut HTTP/1.1\r\nHost: e\r\n${fields}Content-Length: 5\r\n\r\nhe`
  const upgrade = post('Connection: upgrade\r\nUpgrade: x\r\n')
  for (const text of [post(), get('/1') + post(), get('/1') + upgrade]) {
    const { client, respond } = connected()
    client.receive(text)
    client.receiveEnd()
    await settled()
    if (text.startsWith('GET')) await respond()
    expect([text, client.sent.split('HTTP/1.1 ').at(-1)]).toEqual([
      text,
      expect.stringMatching(/^400 .*"the request body ended early"}$/s),
    ])
    expect(client.hasEnded).toBe(true)
  }
})

test('Http1Connection: the head timeout starts at the first byte of the head', async () => {
  const { client, receive, respond } = connected()
  await receive(get('/1'))
  await respond()
  vi.advanceTimersByTime(2 * HEAD_MS)
  await receive('GET')
  expect(client.hasEnded).toBe(false)
  vi.advanceTimersByTime(HEAD_MS + 200)
  expect(client.writableEnded).toBe(true)
})

test('Http1Connection: an idle connection is closed after the idle timeout', async () => {
  const { connection, client, receive, respond } = connected()
  await receive(get('/1'))
  connection.tick(1)
  connection.tick(1 + IDLE_MS)
  expect(client.writableEnded).toBe(false)
  await respond()
  connection.tick(2)
  connection.tick(1 + IDLE_MS)
  expect(client.writableEnded).toBe(false)
  connection.tick(2 + IDLE_MS)
  expect(client.writableEnded).toBe(true)
})

test('Http1Connection: the socket is paused when a client pipelines too much data', async () => {
  const { client, receive, respond, paths } = connected()
  await receive(get('/1'))
  for (let i = 0; i < 5; i++) await receive('x'.repeat(20_000))
  expect(client.isPaused()).toBe(true)
  await respond()
  expect(paths()).toEqual(['/1'])
})

test('Http1Connection: resuming a fully received body does not lift backpressure on pipelined requests', async () => {
  const { client, receive, requests } = connected()
  await receive('POST / HTTP/1.1\r\nHost: e\r\nContent-Length: 1\r\n\r\nx'.repeat(2_000))
  const { body } = requests[0] as Http1Request
  body.read({ data: () => {}, end: () => {} })
  body.pause()
  body.resume()
  body.discard()
  expect(client.isPaused()).toBe(true)
})

test.each([
  ['forwarded', [], ({ body }) => body.read({ data: () => {} })],
  ['discarded', [3], ({ body }) => body.discard()],
  ['refused with its connection', [3], (request) => request.replyAndClose({ status: 503 })],
])('Http1Connection: reports the garbage of a body that is %s', async (_, expected, prepare) => {
  const { receive, requests, garbage } = connected()
  await receive('POST / HTTP/1.1\r\nHost: e\r\nContent-Length: 9\r\n\r\n')
  prepare(requests[0])
  await receive('abc')
  expect(garbage).toEqual(expected)
})
