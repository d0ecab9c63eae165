import { once } from 'node:events'
import { buffer } from 'node:stream/consumers'
import { brotliCompressSync, deflateSync, gzipSync, gunzipSync } from 'node:zlib'
import { Hono } from 'hono'
import { expect, test } from 'vitest'
import { HttpService } from '../../support/http/http-service.ts'
import { send } from '../../support/http/http-client.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { dialPort, ENDPOINT } from '../../support/piko/piko.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { fetchEndpoint, startNode, startServing } from '../../support/piko/sdk.ts'

/** Fetch handlers as upstreams: `serve`. */

/** Serves the endpoint, and waits until the node's other workers can route to it. */
async function serveOn(node, handler, options = {}) {
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  const listener = await startServing(url, handler, options)
  await node.log.logged('upstream connected')
  return listener
}

test("a handler receives the client's method, URL, headers and body", async () => {
  const { node } = await startNode()
  await serveOn(node, async (request, facts) => {
    const { method, url: asked, headers } = request
    const body = await request.text()
    return Response.json({ method, asked, field: headers.get('x-field'), body, ...facts })
  })
  const response = await fetchEndpoint(node, '/a/b?c=d', {
    method: 'PUT',
    body: 'text',
    headers: { 'x-field': 'value', 'x-request-id': 'r-1' },
  })
  expect(await response.json()).toEqual({
    method: 'PUT',
    asked: `http://127.0.0.1:${node.addresses.proxy.port}/a/b?c=d`,
    field: 'value',
    body: 'text',
    endpoint: ENDPOINT,
    requestId: 'r-1',
    peerAddress: '127.0.0.1',
    forwardedFor: ['127.0.0.1'],
  })
})

test("a handler's status, headers and each Set-Cookie reach the client", async () => {
  const { node } = await startNode()
  await serveOn(node, () => {
    const headers = new Headers({ 'x-one': '1' })
    headers.append('set-cookie', 'a=1; Path=/')
    headers.append('set-cookie', 'b=2')
    return new Response(null, { status: 207, headers })
  })
  const response = await fetchEndpoint(node)
  expect(response.status).toBe(207)
  expect(response.headers.get('x-one')).toBe('1')
  expect(response.headers.getSetCookie()).toEqual(['a=1; Path=/', 'b=2'])
})

test('a Hono app works as a handler', async () => {
  const { node } = await startNode()
  const app = new Hono()
  app.get('/hello/:name', (context) => context.text(`hello ${context.req.param('name')}`))
  await serveOn(node, (request) => app.fetch(request))
  expect(await (await fetchEndpoint(node, '/hello/you')).text()).toBe('hello you')
})

test('request and response bodies are both streamed', async () => {
  const { node } = await startNode()
  await serveOn(node, ({ body }) => new Response(body))
  const client = await dialPort(node.addresses.proxy)
  client.send(`POST / HTTP/1.1\r\nHost: ${ENDPOINT}.x\r\nContent-Length: 2\r\n\r\na`)
  const [first] = (await once(client.socket, 'data')) as [Buffer]
  let received = first.toString()
  while (!received.endsWith('1\r\na\r\n')) {
    received += String((await once(client.socket, 'data'))[0])
  }
  client.send('b')
  while (!received.endsWith('0\r\n\r\n')) {
    received += String((await once(client.socket, 'data'))[0])
  }
  expect(received).toContain('1\r\nb\r\n')
})

test("the request's signal is aborted when the client disconnects", async () => {
  const { node } = await startNode(['--proxy.http.half-close-timeout', '500ms'])
  const handled: AbortSignal[] = []
  await serveOn(node, async ({ signal }) => {
    handled.push(signal)
    await once(signal, 'abort')
    return new Response('too late')
  })
  const client = new AbortController()
  const asked = fetchEndpoint(node, '/', { signal: client.signal })
  while (handled.length === 0) await new Promise(setImmediate)
  const signal = handled[0] as AbortSignal
  expect(signal.aborted).toBe(false)
  client.abort()
  await expect(asked).rejects.toThrow('aborted')
  while (!signal.aborted) await new Promise(setImmediate)
})

test('a handler can read a small body after its connection has closed', async () => {
  const { node } = await startNode()
  const requests = []
  const listener = await serveOn(node, (request) => {
    requests.push(request)
    return new Response(null, { status: 202 })
  })
  await send(node.addresses.proxy, { method: 'POST' }, Buffer.alloc(40_000))
  await expect.poll(() => listener.connectionCount).toBe(0)
  expect((await requests[0].arrayBuffer()).byteLength).toBe(40_000)
})

test('an unread upload that slightly exceeds the flow-control window is freed', async () => {
  const { node } = await startNode()
  const listener = await serveOn(node, async (_, { incoming }) => {
    await expect.poll(() => incoming.socket.stream.receivedBytes).toBeGreaterThanOrEqual(256 * 1024)
    return new Response(null, { status: 401 })
  })
  const sizes = Array.from({ length: 20 }, (_, i) => 256 * 1024 + i * 10_000)
  const upload = async (size) =>
    fetchEndpoint(node, '/', { method: 'POST', body: Buffer.alloc(size) })
  await Promise.all(sizes.map(upload))
  await expect.poll(() => listener.connectionCount).toBe(0)
})

test('a short stream that answers a HEAD request is not cancelled', async () => {
  const { node } = await startNode()
  const { readable, writable } = new TransformStream()
  await serveOn(node, () => new Response(readable))
  const answered = fetchEndpoint(node, '/', { method: 'HEAD' })
  const writer = writable.getWriter()
  for (let i = 0; i < 5; i++) await writer.write(new Uint8Array(1000))
  await writer.close()
  expect((await answered).status).toBe(200)
})

test('a handler that throws results in a 500, and the error is logged', async () => {
  const { node } = await startNode()
  const logger = new LogWatch()
  await serveOn(
    node,
    () => {
      throw new Error('no database')
    },
    { logger },
  )
  const response = await fetchEndpoint(node)
  expect(response.status).toBe(500)
  expect(await response.text()).toBe('Internal Server Error\n')
  expect(logger.fieldsOf('request handler failed')).toMatchObject([
    { request: 'GET /', reason: 'no database', stack: expect.stringContaining('at ') as string },
  ])
})

test.each([
  ['TRACE', ENDPOINT],
  ['GET', 'a_b%'],
])(
  'a request that the Fetch API cannot represent gets 400: %s with Host %s',
  async (method, host) => {
    const { node } = await startNode()
    const logger = new LogWatch()
    await serveOn(node, () => new Response('handled'), { logger })
    const client = await dialPort(node.addresses.proxy)
    client.send(`${method} / HTTP/1.1\r\nHost: ${host}\r\nx-piko-endpoint: ${ENDPOINT}\r\n\r\n`)
    expect((await client.message()).start).toBe('HTTP/1.1 400 Bad Request')
    expect(logger.count('request handler failed')).toBe(0)
  },
)

test('a response body that fails midway reaches the client as an error, not as a complete response', async () => {
  const { node } = await startNode()
  const logger = new LogWatch()
  let fail = (): void => {}
  await serveOn(
    node,
    () => {
      const body = new ReadableStream({
        start(controller) {
          controller.enqueue(new TextEncoder().encode('begun'))
          fail = () => controller.error(new Error('disk is gone'))
        },
      })
      return new Response(body)
    },
    { logger },
  )
  const response = await fetchEndpoint(node)
  fail()
  await expect(response.text()).rejects.toThrow('terminated')
  expect(logger.fieldsOf('request handler failed')).toMatchObject([{ reason: 'disk is gone' }])
})

const TEXT = 'text that gets shorter, shorter and shorter when it is compressed '.repeat(20)

/** A service whose answer is encoded, whatever the client accepts. */
async function encodingService(encoding: string, body: Buffer): Promise<string> {
  const service = await HttpService.start((_request, response) => {
    response.setHeader('Content-Encoding', encoding)
    response.setHeader('Content-Length', body.length)
    response.end(body)
  })
  return `http://127.0.0.1:${service.port}/`
}

test.each([
  ['gzip', gzipSync(TEXT)],
  ['deflate', deflateSync(TEXT)],
  ['br', brotliCompressSync(TEXT)],
  ['gzip, br', brotliCompressSync(gzipSync(TEXT))],
])(
  'a proxied response that fetch has decompressed reaches the client intact, without ' +
    'Content-Encoding: %s',
  async (encoding, body) => {
    const { node } = await startNode()
    const service = await encodingService(encoding, body)
    await serveOn(node, async (request) => fetch(service, { headers: request.headers }))
    const response = await fetchEndpoint(node, '/', { headers: { 'accept-encoding': encoding } })
    expect(response.headers.get('content-encoding')).toBe(null)
    expect(await response.text()).toBe(TEXT)
  },
)

test('a proxied response that fetch cannot decode keeps its Content-Encoding', async () => {
  const { node } = await startNode()
  const service = await encodingService('x-own', Buffer.from(TEXT))
  await serveOn(node, async () => fetch(service))
  const response = await fetchEndpoint(node)
  expect(response.headers.get('content-encoding')).toBe('x-own')
  expect(response.headers.get('content-length')).toBe(String(TEXT.length))
  expect(await response.text()).toBe(TEXT)
})

test('a proxied HEAD response keeps its Content-Encoding and Content-Length', async () => {
  const { node } = await startNode()
  const body = gzipSync(TEXT)
  const service = await encodingService('gzip', body)
  await serveOn(node, async ({ method }) => fetch(service, { method }))
  const response = await fetchEndpoint(node, '/', { method: 'HEAD' })
  expect(response.headers.get('content-encoding')).toBe('gzip')
  expect(response.headers.get('content-length')).toBe(String(body.length))
})

test('a body that the handler compressed itself is sent unchanged', async () => {
  const { node } = await startNode()
  const headers = { 'content-encoding': 'gzip' }
  await serveOn(node, () => new Response(gzipSync(TEXT), { headers }))
  const client = await dialPort(node.addresses.proxy)
  client.send(`GET / HTTP/1.1\r\nHost: ${ENDPOINT}.x\r\n\r\n`)
  expect(gunzipSync((await client.message()).body).toString()).toBe(TEXT)
})

test.each([
  ['longer', '3'],
  ['shorter', '5'],
])('a response whose body is %s than its Content-Length is aborted', async (what, length) => {
  const { node } = await startNode()
  const logger = new LogWatch()
  const headers = { 'content-length': length }
  await serveOn(node, () => new Response('four', { headers }), { logger })
  await expect(fetchEndpoint(node).then(async (response) => response.text())).rejects.toThrow(
    /fetch failed|terminated/,
  )
  const [{ reason } = { reason: undefined }] = logger.fieldsOf('request handler failed')
  expect(reason).toContain(what === 'longer' ? 'longer than' : 'ended after 4 bytes')
})

test.each([1_000, 3_000_000])('a handler can read %i bytes from `incoming` late', async (size) => {
  const { node } = await startNode()
  await serveOn(node, async (_, { incoming }) => {
    await eventually(() => expect(incoming.readableLength).toBeGreaterThan(0))
    let byteCount = 0
    await once(
      incoming.on('data', ({ length }) => (byteCount += length)),
      'end',
    )
    return Response.json(byteCount)
  })
  const response = await fetchEndpoint(node, '/', { method: 'POST', body: Buffer.alloc(size) })
  expect(await response.json()).toBe(size)
})

test.each([
  [1024 * 1024, 1024 * 1024],
  [1024 * 1024 + 1, 'TypeError'],
])(
  'a Request never has a truncated body after `incoming` gave out %i bytes',
  async (size, result) => {
    const { node } = await startNode()
    await serveOn(node, async (request, { incoming }) => {
      await buffer(incoming)
      return Response.json(
        await request.text().then(
          ({ length }) => length,
          ({ name }) => name,
        ),
      )
    })
    const response = await fetchEndpoint(node, '/', { method: 'POST', body: Buffer.alloc(size) })
    expect(await response.json()).toBe(result)
  },
)

test.each(['GET', 'HEAD'])(
  'header bytes above 127 are unchanged in a %s response',
  async (method) => {
    const { node } = await startNode()
    const value = Buffer.from('attachment; filename="café.pdf"').toString('latin1')
    const headers = { 'content-disposition': value, 'content-length': '2', 'x-name': value }
    await serveOn(node, () => new Response('ok', { headers }))
    const response = await fetchEndpoint(node, '/', { method })
    expect(Object.fromEntries(response.headers)).toMatchObject(headers)
  },
)
