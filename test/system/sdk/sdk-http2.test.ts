import { ChannelCredentials, ServerCredentials } from '@grpc/grpc-js'
import { once } from 'node:events'
import { constants, createServer, type ServerHttp2Stream } from 'node:http2'
import { expect, onTestFinished, test } from 'vitest'
import { GrpcClient } from '../../support/http2/grpc-client.ts'
import { GrpcService } from '../../support/http2/grpc-service.ts'
import { openRequest, responseTo, send } from '../../support/http/http-client.ts'
import { fetchEndpoint, startListener, startNode } from '../../support/piko/sdk.ts'

/** HTTP/2 servers of a program as upstreams: `listener.serve`. */

async function startServing(onStream: (stream: ServerHttp2Stream, path: string) => void) {
  const { node, url } = await startNode()
  const server = createServer()
  server.on('stream', (stream, headers) => onStream(stream, headers[':path'] ?? ''))
  const listener = await startListener(url)
  listener.serve(server)
  await node.log.logged('upstream connected')
  return node
}

test('listener.serve: an HTTP/2 server gets the body and responds with trailers', async () => {
  const node = await startServing((stream) => {
    stream.respond({ ':status': 201, 'x-one': '1' }, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'x-sum': '7' }))
    stream.pipe(stream)
  })
  const body = 'a'.repeat(1024 * 1024)
  const response = await send(node.addresses.proxy, { method: 'POST' }, body)
  expect([response.status, response.headers['x-one'], response.trailers]).toEqual([
    201,
    '1',
    { 'x-sum': '7' },
  ])
  expect(String(response.body) === body).toBe(true)
})

test('listener.serve: a response without a body can declare a Trailer header', async () => {
  const node = await startServing((stream) => {
    stream.respond({ trailer: 'x-sum' }, { endStream: true })
  })
  for (const method of ['HEAD', 'GET']) {
    expect((await send(node.addresses.proxy, { method })).status).toBe(200)
  }
})

test('listener.serve: a truncated response from an HTTP/2 server is an error for the client', async () => {
  const node = await startServing((stream) => {
    stream.on('error', () => {}).respond({})
    stream.write('part', () => stream.session?.destroy())
  })
  const response = await fetchEndpoint(node)
  expect(response.status).toBe(200)
  await expect(response.text()).rejects.toThrow('terminated')
})

test.each([
  ['before', ['content-disposition', 'content-length']],
  ['after', ['content-length', 'content-disposition']],
])('listener.serve: a non-ASCII file name %s Content-Length is unchanged', async (_, names) => {
  const values = { 'content-length': '2', 'content-disposition': 'inline; filename="café.pdf"' }
  const node = await startServing((stream) => {
    stream.respond(Object.fromEntries(names.map((name) => [name, values[name]])))
    if (!stream.writableEnded) stream.end('ok')
  })
  for (const method of ['GET', 'HEAD']) {
    expect((await send(node.addresses.proxy, { method })).headers).toMatchObject(values)
  }
})

test('listener.serve: an HTTP/2 server gets a 20 kB cookie', async () => {
  const node = await startServing((stream) => stream.end('ok'))
  const headers = { cookie: `a=${'b'.repeat(20_000)}` }
  expect((await send(node.addresses.proxy, { headers })).status).toBe(200)
})

test.each([
  ['succeeds', (push) => push.end(Buffer.alloc(200_000))],
  ['fails', (push) => push.close(constants.NGHTTP2_INTERNAL_ERROR)],
])('listener.serve: a push that %s is discarded', async (_, finish) => {
  const node = await startServing((stream) => {
    stream.pushStream({ ':path': '/style.css' }, (_error, push) => {
      finish(push.on('error', () => {}).on('close', () => stream.end('page')))
    })
  })
  expect(String((await send(node.addresses.proxy)).body)).toBe('page')
})

test("listener.serve: one client's slow download does not fail other requests", async () => {
  const node = await startServing((stream, path) => {
    stream.on('error', () => {}).end(path === '/report' ? Buffer.alloc(30_000_000) : 'ok')
  })
  const download = openRequest(node.addresses.proxy, { path: '/report' }).end()
  onTestFinished(() => void download.destroy())
  await responseTo(download)
  for (let i = 0; i < 3; i++) expect(String((await send(node.addresses.proxy)).body)).toBe('ok')
})

test('listener.serve: a session is reused after a response, but not after a reset', async () => {
  const sessions = []
  const node = await startServing((stream, path) => {
    sessions.push(stream.session)
    if (path === '/events') stream.on('error', () => {}).write('event')
    else stream.end('ok')
  })
  await send(node.addresses.proxy)
  const events = openRequest(node.addresses.proxy, { path: '/events' }).end()
  const { socket } = (await responseTo(events)).on('error', () => {})
  expect(sessions[1]).toBe(sessions[0])
  socket.resetAndDestroy()
  await once(sessions[0], 'close')
  expect(String((await send(node.addresses.proxy)).body)).toBe('ok')
})

test('listener.serve: serves a gRPC server that listens on no port', async () => {
  const { node, url } = await startNode()
  const service = await GrpcService.start(ServerCredentials.createInsecure())
  const listener = await startListener(url)
  listener.serve(service.injector())
  await node.log.logged('upstream connected')
  const client = new GrpcClient(node.addresses.proxy, ChannelCredentials.createInsecure())
  const unary = client.call('Unary').send('hello').end()
  expect(await unary.text()).toBe('hello')
  expect(await unary.ending()).toMatchObject({ code: 0, trailing: 'last words' })
  expect(await client.call('Unary').send('fail').end().ending()).toMatchObject({ code: 5 })
  const chat = client.call('Chat')
  for (const message of ['ping', 'pong']) expect(await chat.send(message).text()).toBe(message)
  chat.cancel()
  await expect.poll(() => service.cancelCount).toBe(1)
})
