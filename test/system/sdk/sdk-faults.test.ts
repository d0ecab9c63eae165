import { once } from 'node:events'
import { createServer } from 'node:http'
import express from 'express'
import { Hono } from 'hono'
import { expect, onTestFinished, test, vi } from 'vitest'
import { dial, listen } from '#sdk/index.ts'
import type { HandlerFacts, ListenOptions } from '#sdk/index.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { ENDPOINT, startServer } from '../../support/piko/piko.ts'
import { fetchEndpoint, startListener, startNode, startServing } from '../../support/piko/sdk.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { collectProcessWarnings } from '../../support/runner/process-warnings.ts'
import { uncaughtErrors } from '../../support/runner/uncaught-errors.ts'

/** Mistakes of programs: each has an error or a warning that names it. */

const OK = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi'

test('if the token is rejected while a for-await body is running, the next iteration throws', async () => {
  const errors = uncaughtErrors()
  const keys = [makeSigningKey('HS256'), makeSigningKey('HS256')] as const
  const first = await startServer(['--upstream.auth.hmac-secret-key', keys[0].verifier])
  const { port } = first.addresses.upstream
  const listener = await startListener(`http://127.0.0.1:${port}`, {
    backoff: { minMs: 10, maxMs: 20 },
    token: await signToken(keys[0]),
  })
  const loop = (async () => {
    for await (const connection of listener) {
      connection.destroy()
      await first.stop()
      const flags = ['--upstream.auth.hmac-secret-key', keys[1].verifier]
      await startServer(['--upstream.bind-addr', `127.0.0.1:${port}`, ...flags])
      // It may be closed already.
      await listener.closed
    }
  })()
  const url = `http://127.0.0.1:${first.addresses.proxy.port}`
  // The node stops before it has responded, or resets the connection.
  const ignore = (): void => {}
  const dialled = dial(ENDPOINT, { url }).then((client) => client.on('error', ignore), ignore)
  await expect(loop).rejects.toMatchObject({ code: 'unauthorized' })
  await dialled
  expect(errors).toEqual([])
})

test.each<[string, unknown, ListenOptions, string]>([
  ['an undefined endpoint', undefined, {}, 'endpoint: must be a string, got undefined'],
  [
    'a token function that returns nothing',
    ENDPOINT,
    { token: noToken },
    'token: must be a string',
  ],
  [
    'a duration that is not a number',
    ENDPOINT,
    { connectTimeoutMs: Number.NaN },
    'must be greater than 0',
  ],
  ['an invalid label name', ENDPOINT, { labels: { Region: 'eu' } }, 'labels: Region is invalid'],
])('listen rejects %s as an invalid option', async (_, endpoint, options, message) => {
  const { url } = await startNode()
  await expect(listen(endpoint as string, { url, ...options })).rejects.toMatchObject({
    code: 'invalid-option',
    message: expect.stringContaining(message) as string,
  })
})

/** What a program without types passes when a variable of its environment is missing. */
function noToken(): string {
  return undefined as unknown as string
}

test('a connectTimeoutMs of Infinity disables the timeout', async () => {
  const { node, url, dialUrl } = await startNode()
  const listener = await startListener(url, { connectTimeoutMs: Infinity })
  listener.on('connection', (connection) => connection.end(OK))
  expect((await fetchEndpoint(node)).status).toBe(200)
  const connection = await dial(ENDPOINT, { url: dialUrl, connectTimeoutMs: Infinity })
  connection.destroy()
})

test("the error of an aborted dial has the signal's reason as its cause", async () => {
  const { dialUrl } = await startNode()
  const reason = new Error('the user left')
  const signal = AbortSignal.abort(reason)
  await expect(dial(ENDPOINT, { url: dialUrl, signal })).rejects.toMatchObject({
    code: 'aborted',
    cause: reason,
  })
  const program = new AbortController()
  const dialled = dial(ENDPOINT, { url: dialUrl, signal: program.signal })
  program.abort(reason)
  await expect(dialled).rejects.toMatchObject({ code: 'aborted', cause: reason })
})

test('one AbortSignal can close many SDK listeners without a MaxListenersExceededWarning', async () => {
  const warnings = collectProcessWarnings('MaxListenersExceededWarning')
  const { url } = await startNode()
  const program = new AbortController()
  const { signal } = program
  const listeners = await Promise.all(
    Array.from({ length: 20 }, async (_, i) => listen(`endpoint-${i}`, { url, signal })),
  )
  program.abort()
  await Promise.all(listeners.map(async ({ closed }) => closed))
  expect(warnings).toEqual([])
})

test('shutdown() closes every open connection', async () => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url)
  const client = await dial(ENDPOINT, { url: dialUrl })
  client.on('error', () => {})
  while (listener.connectionCount === 0) await new Promise(setImmediate)
  await listener.shutdown()
  expect(listener.connectionCount).toBe(0)
})

test('a connection that the program never reads is closed when its client closes', async () => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url)
  listener.on('connection', (connection) => connection.end('hello'))
  const client = await dial(ENDPOINT, { url: dialUrl })
  client.resume()
  await once(client, 'close')
  await expect.poll(() => listener.connectionCount).toBe(0)
})

test('iterating a listener that has a "connection" handler throws instead of hanging', async () => {
  const { url } = await startNode()
  const listener = await startListener(url)
  const waiting = listener[Symbol.asyncIterator]().next()
  listener.on('connection', (connection) => connection.end(OK))
  await expect(waiting).rejects.toMatchObject({ code: 'connections-taken' })
  await expect(listener[Symbol.asyncIterator]().next()).rejects.toMatchObject({
    code: 'connections-taken',
  })
})

test('a listener warns after 5 s if nothing accepts its connections', async () => {
  const { url, dialUrl } = await startNode()
  const logger = new LogWatch()
  await startListener(url, { logger })
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const client = await dial(ENDPOINT, { url: dialUrl })
  client.on('error', () => {})
  vi.advanceTimersByTime(5_000)
  const text =
    "connections are waiting to be accepted: add a 'connection' handler, iterate over " +
    'the listener, or call serve() or forwardTo()'
  const { waiting } = await logger.entry(text, () => true)
  expect(waiting).toBe(1)
})

test('an unreachable server causes one warning, and an error after startTimeoutMs', async () => {
  const { node, url } = await startNode()
  const warnings = collectProcessWarnings(url)
  await node.stop()
  const backoff = { minMs: 1, maxMs: 2 }
  await expect(listen(ENDPOINT, { url, backoff, startTimeoutMs: 200 })).rejects.toMatchObject({
    code: 'unreachable',
    message: 'the listener did not connect within 200 ms',
  })
  expect(warnings.map(({ message }) => message)).toEqual([
    expect.stringContaining('the listener failed to connect to Piko and is retrying'),
  ])
})

test("a request's remote address is that of the peer that connected to the node", async () => {
  const { node, url } = await startNode(['--proxy.trusted-proxies', '127.0.0.1/32'])
  const listener = await startListener(url)
  const app = express()
  app.get('/', (request, response) => void response.json([request.ip, request.socket.remoteFamily]))
  listener.serve(createServer(app))
  const headers = { 'x-forwarded-for': '192.0.2.7, 198.51.100.3' }
  expect(await (await fetchEndpoint(node, '/', { headers })).json()).toEqual(['127.0.0.1', 'IPv4'])
  app.set('trust proxy', 2)
  expect(await (await fetchEndpoint(node, '/', { headers })).json()).toEqual([
    '198.51.100.3',
    'IPv4',
  ])
})

test('a TCP client cannot spoof its address with X-Forwarded-For', async () => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url)
  listener.serve(createServer((request, response) => response.end(request.socket.remoteAddress)))
  const client = await dial(ENDPOINT, { url: dialUrl })
  client.write('GET / HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 192.0.2.7\r\n\r\n')
  const [response] = (await once(client, 'data')) as [Buffer]
  client.destroy()
  expect(response.toString()).toMatch(/\r\n\r\n127\.0\.0\.1$/)
})

test('a Hono handler can read the client address where getConnInfo expects it', async () => {
  const { node, url } = await startNode()
  const app = new Hono<{ Bindings: HandlerFacts }>()
  // What the helper reads.
  app.get('/', ({ env, text }) => text(String(env.incoming.socket.remoteAddress)))
  await startServing(url, app.fetch)
  expect(await (await fetchEndpoint(node)).text()).toBe('127.0.0.1')
})
