import { once } from 'node:events'
import { createServer } from 'node:http'
import express from 'express'
import { expect, onTestFinished, test } from 'vitest'
import { describeRequest, dial, listen } from '#sdk/index.ts'
import type { Connection } from '#sdk/index.ts'
import { dialPort, ENDPOINT, startServer } from '../../support/piko/piko.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { fetchEndpoint, startListener, startNode } from '../../support/piko/sdk.ts'

/** Programs that are upstreams by themselves: listeners of the SDK at a real node. */

const OK = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi'

test('listener.serve passes requests to an HTTP server that listens on no port', async () => {
  const { node, url } = await startNode(['--proxy.forwarded', 'append'])
  const listener = await startListener(url)
  const server = createServer((request, response) => {
    response.end(JSON.stringify({ url: request.url, ...describeRequest(request) }))
  })
  listener.serve(server)

  const response = await fetchEndpoint(node, '/path', {
    headers: { 'x-forwarded-for': '192.0.2.7' },
  })
  expect(await response.json()).toEqual({
    url: '/path',
    endpoint: ENDPOINT,
    requestId: expect.stringMatching(/^[0-9a-f]{16}$/) as string,
    peerAddress: '127.0.0.1',
    forwardedFor: ['192.0.2.7', '127.0.0.1'],
  })
  expect(server.listening).toBe(false)
})

test('listener.serve serves an Express app, including large bodies', async () => {
  const { node, url } = await startNode()
  const app = express()
  app.post('/echo', (request, response) => void request.pipe(response))
  const listener = (await startListener(url)).serve(createServer(app))

  const body = Buffer.alloc(1024 * 1024, 'piko ')
  const answers = Array.from({ length: 8 }, async () => {
    const response = await fetchEndpoint(node, '/echo', { method: 'POST', body })
    return Buffer.from(await response.arrayBuffer()).equals(body)
  })
  expect(await Promise.all(answers)).toEqual(answers.map(() => true))
  while (listener.connectionCount > 0) await new Promise(setImmediate)
})

test('connections are queued until the program accepts them, by event or by iteration', async () => {
  const { node, url } = await startNode()
  const listener = await startListener(url)
  const early = fetchEndpoint(node)
  await node.log.logged('upstream connected')
  const iterator = listener[Symbol.asyncIterator]()
  const { value: first } = await iterator.next()
  first?.end(OK)
  expect(await (await early).text()).toBe('hi')

  listener.on('connection', (connection) => connection.end(OK))
  expect(await (await fetchEndpoint(node)).text()).toBe('hi')
})

test('a connection that is reset before the program accepts it is removed from the queue', async () => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url)
  const hasWaiting = async (count: number) => {
    while (listener.connectionCount !== count) await new Promise(setImmediate)
  }
  const broken = await dial(ENDPOINT, { url: dialUrl })
  await hasWaiting(1)
  broken.destroy()
  await hasWaiting(0)
  const next = await dial(ENDPOINT, { url: dialUrl })
  const { value } = await listener[Symbol.asyncIterator]().next()
  expect(value?.id).toBe(`${ENDPOINT}-2`)
  next.destroy()
})

test('a client reset does not crash a program that has no "error" handler', async () => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url)
  const closed = new Promise<Error | null>((resolve) => {
    listener.on('connection', (connection) => {
      connection.pipe(connection)
      connection.once('close', () => resolve(connection.errored))
    })
  })
  const client = await dial(ENDPOINT, { url: dialUrl })
  client.write('hello')
  await once(client, 'data')
  client.destroy()
  expect(await closed).toMatchObject({ code: 'reset' })
})

test('iteration ends when the listener is closed', async () => {
  const { url } = await startNode()
  const listener = await startListener(url)
  const seen: Connection[] = []
  const iterated = (async () => {
    for await (const connection of listener) seen.push(connection)
  })()
  await listener.close()
  await iterated
  expect(seen).toEqual([])
})

test('close() stops accepting connections and lets open ones finish', async () => {
  const { node, url } = await startNode()
  const listener = await startListener(url)
  const asked = fetchEndpoint(node)
  const [connection] = await once(listener, 'connection')
  const closed = listener.close()
  await node.log.logged('upstream disconnected', 0)
  connection.end(OK)
  expect(await (await asked).text()).toBe('hi')
  await closed
  expect((await fetchEndpoint(node)).status).toBe(502)
})

test('shutdown() aborts open connections', async () => {
  const { node, url } = await startNode(['--proxy.hold', '0s'])
  const listener = await startListener(url)
  const asked = fetchEndpoint(node, '/', { method: 'POST', body: 'x' })
  const [connection] = await once(listener, 'connection')
  connection.resume()
  await listener.shutdown()
  expect(connection.destroyed).toBe(true)
  expect((await asked).status).toBe(502)
})

test('Symbol.asyncDispose closes the listener', async () => {
  const { url } = await startNode()
  const listener = await startListener(url)
  const closed = once(listener, 'close')
  await listener[Symbol.asyncDispose]()
  expect(await closed).toEqual([])
})

test('a listener emits "reconnecting" when it loses its tunnel, and "connected" when it is back', async () => {
  const first = await startServer()
  const port = first.addresses.upstream.port
  const logger = new LogWatch()
  const backoff = { minMs: 10, maxMs: 20 }
  const url = `http://127.0.0.1:${port}`
  const listener = await startListener(url, { backoff, logger })
  const reconnecting = once(listener, 'reconnecting')
  await first.stop()
  const [reason, retryMs] = await reconnecting
  expect(reason).toMatchObject({ name: 'PikoError', retryable: true })
  expect(retryMs).toBeLessThanOrEqual(22)
  expect(logger.count('connected')).toBe(1)

  const connected = once(listener, 'connected')
  const second = await startServer(['--upstream.bind-addr', `127.0.0.1:${port}`])
  await connected
  listener.on('connection', (connection) => connection.end(OK))
  expect(await (await fetchEndpoint(second)).text()).toBe('hi')
})

test('aborting the signal cancels a listen() that is waiting for the server', async () => {
  const free = await startServer()
  await free.stop()
  const program = new AbortController()
  const logger = new LogWatch()
  const url = `http://127.0.0.1:${free.addresses.upstream.port}`
  const listening = listen(ENDPOINT, { url, signal: program.signal, logger })
  await logger.logged('disconnected')
  program.abort()
  await expect(listening).rejects.toMatchObject({ code: 'aborted', retryable: false })
})

test('aborting the signal closes an open listener', async () => {
  const { url } = await startNode()
  const program = new AbortController()
  const listener = await startListener(url, { signal: program.signal })
  const closed = once(listener, 'close')
  program.abort()
  expect(await closed).toEqual([])
})

/** An upstream port that answers every handshake so. */
async function startRefusing(status: number) {
  const tokens: (string | undefined)[] = []
  const server = createServer()
  server.on('upgrade', (request, socket) => {
    tokens.push(request.headers.authorization)
    socket.end(
      `HTTP/1.1 ${status} No\r\nConnection: close\r\nx-piko-node: n1\r\n\r\n` +
        '{"error":"invalid token"}',
    )
  })
  server.listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  return { url: `http://127.0.0.1:${(server.address() as { port: number }).port}`, tokens }
}

test('listen does not retry a static token that was rejected', async () => {
  const { url, tokens } = await startRefusing(401)
  await expect(listen(ENDPOINT, { url, token: 'wrong' })).rejects.toMatchObject({
    code: 'unauthorized',
    status: 401,
    message: '401: invalid token',
    retryable: false,
  })
  expect(tokens).toEqual(['Bearer wrong'])
})

test('listen fails immediately when the URL returns 404', async () => {
  const { url } = await startRefusing(404)
  await expect(listen(ENDPOINT, { url })).rejects.toMatchObject({ code: 'rejected', status: 404 })
})

test('a token function is called for every connection attempt', async () => {
  const { url, tokens } = await startRefusing(503)
  let count = 0
  const program = new AbortController()
  const listening = listen(ENDPOINT, {
    url,
    backoff: { minMs: 1, maxMs: 2 },
    signal: program.signal,
    token: async () => {
      count += 1
      if (count === 3) program.abort()
      return `token-${count}`
    },
  })
  await expect(listening).rejects.toMatchObject({ code: 'aborted' })
  expect(tokens).toEqual(['Bearer token-1', 'Bearer token-2'])
})

test.each([
  ['', {}, 'endpoint: must not be empty'],
  [ENDPOINT, { url: 'piko' }, 'url: piko is not an http or https URL'],
  [ENDPOINT, { proxyUrl: 'x' }, 'proxyUrl: must be an http or https URL'],
  [ENDPOINT, { connectTimeoutMs: 0 }, 'connectTimeoutMs: must be greater than 0'],
  [ENDPOINT, { tunnels: 0 }, 'tunnels: must be an integer of at least 1'],
  [ENDPOINT, { tls: { cert: 'x' } }, 'tls: invalid TLS settings'],
  [ENDPOINT, { backoff: { minMs: 99_999 } }, 'backoff: minMs must be greater than 0'],
])('listen(%j, %j) is rejected: %s', async (endpoint, options, message) => {
  await expect(listen(endpoint, options)).rejects.toMatchObject({
    code: 'invalid-option',
    message: expect.stringContaining(message) as string,
  })
})

test('a slow reader applies backpressure to its sender, and loses no data', async () => {
  const { node, url } = await startNode()
  const listener = await startListener(url)
  const client = await dialPort(node.addresses.proxy)
  const size = 8 * 1024 * 1024
  client.send(`POST / HTTP/1.1\r\nHost: ${ENDPOINT}.x\r\nContent-Length: ${size}\r\n\r\n`)
  client.socket.write(Buffer.alloc(size, '~'))
  const [connection] = await once(listener, 'connection')
  // The program does not read: one window arrives, and no further byte.
  while (connection.readableLength < 256 * 1024) await new Promise(setImmediate)
  expect(connection.readableLength).toBe(256 * 1024)
  let bodyBytes = 0
  for await (const chunk of connection) {
    bodyBytes += (chunk as Buffer).toString().split('~').length - 1
    if (bodyBytes === size) break
  }
  expect(bodyBytes).toBe(size)
})
