import { createServer as createTlsServer } from 'node:https'
import {
  connect,
  createSecureServer,
  type Http2SecureServer,
  type Http2ServerRequest,
} from 'node:http2'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { send } from '../../support/http/http-client.ts'
import { dialPort, ENDPOINT, startAgent, startServer } from '../../support/piko/piko.ts'

/** Which version of HTTP an agent speaks to a TLS service. */

const authority = new TestCa()
const certificate = readCertificate(authority.issue())

/** Responds with the version of the request. */
function respond({ httpVersion }: IncomingMessage | Http2ServerRequest, response: ServerResponse) {
  response.end(httpVersion)
}

async function start(server: Http2SecureServer | Server, flags: readonly string[] = []) {
  let connectionCount = 0
  server.on('secureConnection', () => {
    connectionCount += 1
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const service = server.address() as AddressInfo
  const node = await startServer()
  await startAgent(node.addresses.upstream, service, {
    scheme: 'https://',
    flags: ['--tls.root-cas', authority.cert, ...flags],
  })
  onTestFinished(() => void server.close())
  await node.log.logged('upstream connected')
  const { proxy } = node.addresses
  const get = async (headers = {}) => String((await send(proxy, { headers })).body)
  return { get, proxy, connectionCount: () => connectionCount }
}

const http2Server = () => createSecureServer({ ...certificate, allowHTTP1: true }, respond as never)

const ALWAYS = ['--http-client.http2', 'on']

test('a service that supports both protocols gets HTTP/1.1 by default, over a single connection', async () => {
  const { get, connectionCount } = await start(http2Server())
  expect([await get(), await get(), connectionCount()]).toEqual(['1.1', '1.1', 1])
})

test('http-client.http2 = on uses HTTP/2 for every request', async () => {
  const { get, connectionCount } = await start(http2Server(), ALWAYS)
  expect([await get(), await get(), connectionCount()]).toEqual(['2.0', '2.0', 1])
})

test('by default, HTTP/2 is only used for gRPC, trailers and streamed HTTP/2 bodies', async () => {
  const { get, proxy } = await start(http2Server())
  const session = connect(`http://127.0.0.1:${proxy.port}`)
  onTestFinished(() => session.destroy())
  const post = async (headers = {}) =>
    text(session.request({ ':method': 'POST', 'x-piko-endpoint': ENDPOINT, ...headers }).end('hi'))
  const chunked = { method: 'POST', headers: { 'transfer-encoding': 'chunked' } }
  expect({
    grpc: await get({ 'content-type': 'application/grpc+proto' }),
    trailers: await get({ te: 'trailers' }),
    streamed: await post(),
    withLength: await post({ 'content-length': '2' }),
    chunked: String((await send(proxy, chunked)).body),
  }).toEqual({ grpc: '2.0', trailers: '2.0', streamed: '2.0', withLength: '1.1', chunked: '1.1' })
})

test('a service that only supports HTTP/2 is reached over HTTP/2', async () => {
  const { get, connectionCount } = await start(createSecureServer(certificate, respond as never))
  expect([await get(), await get(), connectionCount()]).toEqual(['2.0', '2.0', 1])
})

test('when a service becomes HTTP/2-only, the agent switches to HTTP/2 after at most one failure', async () => {
  const both = createTlsServer(certificate, respond)
  const { get } = await start(both)
  expect(await get()).toBe('1.1')
  both.removeAllListeners('connection')
  const only = createSecureServer(certificate, respond as never)
  both.on('connection', (socket) => only.emit('connection', socket)).closeAllConnections()
  await get()
  expect(await get()).toBe('2.0')
})

test('a service without ALPN gets HTTP/1.1', async () => {
  const { get } = await start(createTlsServer({ ...certificate, ALPNProtocols: [] }, respond))
  expect([await get(), await get({ te: 'trailers' })]).toEqual(['1.1', '1.1'])
})

test('connection-based auth (Negotiate) uses HTTP/1.1 even with http-client.http2=on', async () => {
  const { get } = await start(http2Server(), ALWAYS)
  expect(await get({ authorization: 'Negotiate abc' })).toBe('1.1')
  expect(await get({ authorization: 'Basic abc' })).toBe('2.0')
})

test('an upgrade uses HTTP/1.1 even with http-client.http2=on', async () => {
  const server = http2Server()
  server.on('upgrade', (_request, socket) => {
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n')
    socket.pipe(socket)
  })
  const { proxy } = await start(server, ALWAYS)
  const client = await dialPort(proxy)
  const to = `Host: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
  client.send(`GET / HTTP/1.1\r\n${to}Connection: Upgrade\r\nUpgrade: echo\r\n\r\n`)
  expect((await client.head()).start).toContain('101')
  client.send('hello')
  expect(String(await client.bytes(5))).toBe('hello')
})

test('http-client.http2 = off never offers HTTP/2', async () => {
  const { get } = await start(http2Server(), ['--http-client.http2', 'off'])
  expect(await get()).toBe('1.1')
})

test('when a service selects HTTP/1.1 in ALPN, the agent reuses that connection for the request', async () => {
  const { get, connectionCount } = await start(createTlsServer(certificate, respond), ALWAYS)
  expect([await get(), await get(), connectionCount()]).toEqual(['1.1', '1.1', 1])
})
