import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { constants } from 'node:http2'
import { expect, onTestFinished, test, vi } from 'vitest'
import { addPeer, metricOf } from '../../support/piko/cluster.ts'
import { sendHttp2, connectHttp2, openStream } from '../../support/http2/http2-client.ts'
import { frames } from '../../support/http2/http2-frames.ts'
import { dialHttp2 } from '../../support/http2/http2-wire.ts'
import { HttpService } from '../../support/http/http-service.ts'
import type { ServiceListener } from '../../support/http/http-service.ts'
import { startAgent, startServer } from '../../support/piko/piko.ts'
import { http2Head } from '../../support/http2/refused-http2-requests.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** Only in HTTP/2: the order of frames, resets, GOAWAY, settings and gRPC. */

/** A node with a service behind it, and an HTTP/2 connection to the node. */
async function started(listener: ServiceListener, flags: readonly string[] = []) {
  const service = await HttpService.start(listener)
  onTestFinished(async () => service.close())
  const node = await startServer(flags)
  const agent = await startAgent(node.addresses.upstream, service)
  await node.log.logged('upstream connected')
  return { node, agent, service, session: await connectHttp2(node.addresses.proxy) }
}

const RESET_CODES = [constants.NGHTTP2_NO_ERROR, constants.NGHTTP2_CANCEL]

const empty: ServiceListener = (_request, response) => void response.end()

test('HTTP/2: trailers that arrive while the token is being verified are forwarded', async () => {
  const key = makeSigningKey('HS256')
  const { node, service } = await started(
    (request, response) => void request.resume().on('end', () => response.end()),
    [`--proxy.auth.hmac-secret-key=${key.verifier}`],
  )
  const token = ['authorization', `Bearer ${await signToken(key, {})}`] as const
  const client = await dialHttp2(node.addresses.proxy)
  client.send(
    frames.head(1, [...http2Head('POST', '/'), token]),
    frames.data(1, 'hello'),
    frames.head(1, [['x-count', '5']], { end: true }),
  )
  await node.log.logged('request')
  expect(service.requests.map(({ trailers }) => trailers['x-count'])).toEqual(['5'])
})

test('HTTP/2: an empty request body that ends before it is read is forwarded', async () => {
  const { node } = await started((request, response) => {
    request.resume().on('end', () => response.end())
  })
  const client = await dialHttp2(node.addresses.proxy, 5000)
  client.send(frames.head(1, http2Head('POST', '/')), frames.data(1, '', { end: true }))
  expect(await client.responseTo(1)).toMatchObject({ outcome: '200' })
})

test.each([0, 5, 200_000])(
  'HTTP/2: a %d-byte response sent before the request ends keeps its trailers',
  async (size) => {
    const { session } = await started((_request, response) => {
      response.writeHead(200).addTrailers({ 'grpc-status': '3' })
      response.end(Buffer.alloc(size))
    })
    const stream = openStream(session, { ':method': 'POST' })
    stream.write('not the end')
    const trailers = vi.fn<(fields: object) => void>()
    await once(stream.on('trailers', trailers).resume(), 'close')
    expect(trailers.mock.lastCall?.[0]).toMatchObject({ 'grpc-status': '3' })
  },
)

test.each(RESET_CODES)(
  'HTTP/2: a request body reset with code %d reaches the service as incomplete',
  async (code) => {
    const { node, service } = await started((request, response) => {
      request.once('data', () => response.flushHeaders())
    })
    const client = await dialHttp2(node.addresses.proxy)
    client.send(frames.head(1, http2Head('POST', '/')), frames.data(1, 'the first half'))
    await client.first(({ id }) => id === 1)
    const request = service.requests[0] as IncomingMessage
    const closed = new Promise((resolve) => request.once('close', resolve))
    client.send(frames.reset(1, code))
    await closed
    expect(request.complete).toBe(false)
  },
)

test.each(RESET_CODES)(
  'HTTP/2: resets with code %d count towards max_resets even if the stream has unread data',
  async (code) => {
    const { node } = await started(empty, ['--proxy.http2.max-resets', '20'])
    const client = await dialHttp2(node.addresses.proxy, 5000)
    const post = http2Head('POST', '/')
    const cancel = (id: number) => [
      frames.head(id, post),
      frames.data(id, 'a'),
      frames.reset(id, code),
    ]
    client.send(...Array.from({ length: 40 }, (_, i) => cancel(2 * i + 1)).flat())
    expect(await client.responseTo(1)).toMatchObject({ outcome: 'goaway 11' })
  },
)

test('HTTP/2: a request that is cancelled immediately reaches no upstream', async () => {
  const { node } = await started(empty)
  const client = await dialHttp2(node.addresses.proxy)
  const get = (id: number) => frames.head(id, http2Head('GET', '/'), { end: true })
  client.send(...[1, 3, 5].flatMap((id) => [get(id), frames.reset(id, 8)]), get(7))
  await client.first(({ id }) => id === 7)
  expect(await metricOf(node, 'piko_upstreams_upstream_requests_total')).toBe(1)
})

test("HTTP/2: Piko's own errors reach gRPC clients as grpc-status and grpc-message", async () => {
  const node = await startServer()
  const session = await connectHttp2(node.addresses.proxy)
  const grpc = await sendHttp2(session, {
    ':method': 'POST',
    'content-type': 'application/grpc+proto',
  })
  expect(grpc.headers).toMatchObject({
    ':status': 200,
    'grpc-status': '14',
    'grpc-message': 'no available upstreams',
  })
  expect(JSON.stringify(await node.log.entry('request', () => true))).toContain('HTTP/2.0')
  expect(await metricOf(node, 'piko_proxy_protocol_requests_total{proto="HTTP/2.0"}')).toBe(1)
})

test('HTTP/2: WebSockets (extended CONNECT) are only advertised with proxy.http2.websocket', async () => {
  for (const flags of [[], ['--proxy.http2.websocket=true']]) {
    const node = await startServer(flags)
    const session = await connectHttp2(node.addresses.proxy)
    expect((await sendHttp2(session)).status).toBe(502)
    expect(session.remoteSettings.enableConnectProtocol).toBe(flags.length > 0)
  }
})

test('HTTP/2: a draining node sends GOAWAY and completes in-flight requests', async () => {
  const waiting: ServerResponse[] = []
  const { node, agent, session } = await started(
    (_request, response) => void waiting.push(response),
    ['--grace-period', '10s'],
  )
  await addPeer(node)
  const response = sendHttp2(session)
  await expect.poll(() => waiting.length).toBe(1)
  const told = once(session, 'goaway')
  const stopped = node.stop()
  await told
  waiting[0]?.end('whole')
  expect((await response).body.toString()).toBe('whole')
  await Promise.all([stopped, agent.stop()])
})

test('HTTP/2: cancelling many requests does not abort another request on the same connection', async () => {
  const { node } = await started(
    (request, response) => {
      response.flushHeaders()
      request.resume().once('end', () => response.end())
    },
    ['--proxy.http2.max-resets', '10000'],
  )
  const client = await dialHttp2(node.addresses.proxy)
  const post = http2Head('POST', '/')
  client.send(frames.head(1, post))
  for (let batch = 0; batch < 12; batch++) {
    const ids = Array.from({ length: 100 }, (_, i) => 3 + 2 * (100 * batch + i))
    client.send(...ids.flatMap((id) => [frames.head(id, post), frames.reset(id, 8)]))
    await client.settled()
  }
  client.send(frames.data(1, 'the end', { end: true }))
  expect(await client.responseTo(1)).toMatchObject({ outcome: '200' })
})

test('HTTP/2: a client that cancels too many requests is disconnected and banned', async () => {
  const { node, session } = await started(empty, ['--proxy.http2.max-resets', '20'])
  const ended = once(session, 'goaway')
  const closed = new Promise((resolve) => session.once('close', resolve))
  for (let i = 0; i < 40; i++) openStream(session).close(8)
  expect((await ended)[0]).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM)
  await closed
  await node.log.logged('limit exceeded')
  expect(node.log.fieldsOf('limit exceeded')).toMatchObject([{ limit: 'flood' }])
})
