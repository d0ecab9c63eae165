import { ChannelCredentials, ServerCredentials } from '@grpc/grpc-js'
import { createServer, type ServerHttp2Stream } from 'node:http2'
import { expect, test } from 'vitest'
import { GrpcClient } from '../../support/http2/grpc-client.ts'
import { GrpcService } from '../../support/http2/grpc-service.ts'
import { send } from '../../support/http/http-client.ts'
import { fetchEndpoint, startListener, startNode } from '../../support/piko/sdk.ts'

/** HTTP/2 servers of a program as upstreams: `listener.serve`. */

async function startServing(onStream: (stream: ServerHttp2Stream, path: string) => void) {
  const { node, url } = await startNode()
  const server = createServer()
  server.on('stream', (stream, headers) => onStream(stream, headers[':path'] ?? ''))
  const listener = await startListener(url)
  listener.serve(server)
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

test('listener.serve: serves a gRPC server that listens on no port', async () => {
  const { node, url } = await startNode()
  const service = await GrpcService.start(ServerCredentials.createInsecure())
  const listener = await startListener(url)
  listener.serve(service.injector())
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
