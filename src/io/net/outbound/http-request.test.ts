import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { createRequest } from './http-connection.ts'
import {
  createKeepAliveAgent,
  readText,
  sendRequest,
  type OutboundRequest,
} from './http-request.ts'

/** Starts a server, and returns a function that sends it a request. */
async function serve(
  respond: RequestListener,
): Promise<(request?: Partial<OutboundRequest>) => Promise<IncomingMessage>> {
  const server = createServer(respond).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/a?b`)
  const { signal } = new AbortController()
  return async (request) => sendRequest({ url, headers: {}, signal, ...request })
}

test.each([
  ['https://piko.test', 'piko.test'],
  ['wss://piko.test', 'piko.test'],
  ['ws://piko.test', 'piko.test'],
  ['https://piko.test:80', 'piko.test:80'],
  ['http://[::1]:8001', '[::1]:8001'],
])('createRequest: the Host header for %s is %s', (url, host) => {
  const request = createRequest(new URL(url), { createConnection: () => undefined })
  expect(request.getHeader('host')).toBe(host)
})

test('sendRequest: sets Content-Length on a DELETE with a body, and sends the path verbatim', async () => {
  const send = await serve(({ url, headers }, response) => {
    response.end(`${url} ${headers['content-length']}`)
  })
  expect(await readText(await send({ method: 'DELETE', body: 'é' }), 100)).toBe('/a?b 2')
  expect(await readText(await send({ path: '/x/../y' }), 100)).toBe('/x/../y undefined')
})

test('sendRequest: reuses connections only with a keep-alive agent', async () => {
  const send = await serve(({ socket }, response) => response.end(String(socket.remotePort)))
  const connections = createKeepAliveAgent()
  const kept = await readText(await send({ connections }), 100)
  expect(await readText(await send({ connections }), 100)).toBe(kept)
  expect(await readText(await send(), 100)).not.toBe(kept)
  connections.destroy()
})

test('sendRequest: the signal aborts a response in progress', async () => {
  const send = await serve((_request, response) => response.write('a'))
  const ended = new AbortController()
  const text = readText(await send({ signal: ended.signal }), 100)
  ended.abort()
  await expect(text).rejects.toThrow('aborted')
})

test('readText: accepts a body up to the size limit and rejects a larger body', async () => {
  const send = await serve((_request, response) => response.end('four'))
  expect(await readText(await send(), 4)).toBe('four')
  await expect(readText(await send(), 3)).rejects.toThrow('the response is too large')
})

test.each([
  [{}, /^piko\/\d+\.\d+/],
  [{ headers: { 'User-Agent': 'own' } }, /^own$/],
  [{ isOnBehalfOfClient: true }, /^none$/],
  [{ isOnBehalfOfClient: true, headers: { 'user-agent': 'curl' } }, /^curl$/],
])('sendRequest: the User-Agent of %j is %s', async (request, expected) => {
  const send = await serve(({ headers }, response) => response.end(headers['user-agent'] ?? 'none'))
  expect(await readText(await send(request), 100)).toMatch(expected)
})

test('readText: strips a byte order mark', async () => {
  const send = await serve((_request, response) => response.end('\uFEFF{}'))
  expect(await readText(await send(), 100)).toBe('{}')
})

test('sendRequest: a proxy password may contain an unescaped percent sign', async () => {
  const proxy = createServer().listen(0, '127.0.0.1')
  await once(proxy, 'listening')
  onTestFinished(() => void proxy.close())
  const proxyUrl = new URL(`http://me:100%@127.0.0.1:${(proxy.address() as AddressInfo).port}`)
  const { signal } = new AbortController()
  const sent = sendRequest({ url: new URL('http://piko.test'), proxyUrl, headers: {}, signal })
  const [{ headers }, socket] = await once(proxy, 'connect')
  socket.end('HTTP/1.1 403 No\r\n\r\n')
  expect(headers['proxy-authorization']).toBe(`Basic ${btoa('me:100%')}`)
  await expect(sent).rejects.toThrow('403')
})

test('sendRequest: rejects if the server switches protocols', async () => {
  const send = await serve((_request, response) => {
    response.writeHead(101, { connection: 'upgrade', upgrade: 'websocket' }).flushHeaders()
  })
  await expect(send()).rejects.toThrow('answered 101')
})
