import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { expect, onTestFinished, test, vi } from 'vitest'
import { dial } from '#test/support/http/wire.ts'
import { localReply } from '../http/local-reply.ts'
import { LocalServer, type LocalHandler } from './local-server.ts'

const get = (method = 'GET', fields = '') => `${method} / HTTP/1.1\r\nHost: h\r\n${fields}\r\n`

/** A server with this handler, and a client's connection to it. */
async function connected(respond: LocalHandler['respond'], timeoutMs = 10_000) {
  const server = new LocalServer({ name: 'test', timeoutMs, handler: { respond } })
  const wire = await dial(await server.listen({ host: '127.0.0.1', port: 0 }))
  onTestFinished(async () => {
    wire.socket.destroy()
    await server.close()
  })
  return { server, wire }
}

/** Echoes the request body, which is limited to five bytes. */
const echo: LocalHandler['respond'] = async (request) => {
  const body = await request.readBody(5)
  return typeof body === 'string' ? localReply(413, {}, body) : localReply(200, {}, body)
}

test('LocalServer: a response to HEAD has a Content-Length but no body', async () => {
  const { wire } = await connected(() => localReply(200, {}, 'hello'))
  wire.send(get('HEAD', 'Connection: close\r\n'))
  expect(await wire.rest()).toMatch(/\r\nContent-Length: 5\r\n.*\r\n\r\n$/s)
})

test('LocalServer: sends 100 Continue when the handler reads the body', async () => {
  const { wire } = await connected(echo)
  wire.send(get('POST', 'Expect: 100-continue\r\nContent-Length: 5\r\nConnection: close\r\n'))
  expect((await wire.message()).status).toBe(100)
  wire.send('hello')
  expect(await wire.rest()).toMatch(/^HTTP\/1.1 200 .*hello$/s)
})

test('LocalServer: an oversized body is rejected without waiting for the rest', async () => {
  const { wire } = await connected(echo)
  wire.send(`${get('POST', 'Content-Length: 100\r\n')}123456`)
  expect(await wire.rest()).toMatch(/^HTTP\/1.1 413 .*too-large$/s)
})

test('LocalServer: an unread body is discarded, and the next request is served', async () => {
  const { wire } = await connected(({ method }) => localReply(200, {}, method))
  wire.send(`${get('POST', 'Content-Length: 5\r\n')}he`)
  expect((await wire.message()).body.toString()).toBe('POST')
  wire.send(`llo${get()}`)
  expect((await wire.message()).body.toString()).toBe('GET')
})

test.each([
  ['head', 'GET / HTTP/1.1\r\nHo'],
  ['body', `${get('POST', 'Content-Length: 5\r\n')}he`],
])('LocalServer: a %s that times out gets a 408', async (_part, bytes) => {
  const { wire } = await connected(echo, 100)
  wire.send(bytes)
  expect(await wire.rest()).toMatch(/^HTTP\/1.1 408 .*"request timeout"}$/s)
})

test('LocalServer: an upgrade request can get a regular response', async () => {
  const { wire } = await connected(echo)
  wire.send(`${get('POST', 'Connection: upgrade\r\nUpgrade: h2c\r\nContent-Length: 2\r\n')}hi`)
  expect((await wire.message()).body.toString()).toBe('hi')
})

test('LocalServer: a streamed response respects backpressure, and is destroyed when the connection closes', async () => {
  const stream = new PassThrough()
  const { wire } = await connected(() => ({ status: 200, headers: {}, stream }))
  wire.socket.pause()
  wire.send(get())
  for (let i = 0; i < 1_000; i++) stream.write(Buffer.alloc(64 * 1024))
  await vi.waitFor(() => expect(wire.socket.readableLength).toBeGreaterThan(0))
  expect(stream.writableLength).toBeGreaterThan(32 * 1024 * 1024)
  wire.socket.destroy()
  await vi.waitFor(() => expect(stream.destroyed).toBe(true))
})

test('LocalServer: a streamed response that fails midway is aborted, not completed', async () => {
  const stream = new PassThrough()
  const { wire } = await connected(() => ({ status: 200, headers: {}, stream }))
  wire.send(get())
  stream.write('part')
  await once(wire.socket, 'data')
  stream.destroy()
  expect(await wire.rest()).toMatch(/part\r\n$/)
})

test('LocalServer: HEAD gets only the head of a streamed response, and the connection stays usable', async () => {
  const stream = new PassThrough()
  const { wire } = await connected(({ method }) =>
    method === 'HEAD' ? { status: 200, headers: {}, stream } : localReply(404),
  )
  wire.send(get('HEAD') + get('GET', 'Connection: close\r\n'))
  expect(await wire.rest()).toMatch(/^HTTP\/1.1 200 .*\r\n\r\nHTTP\/1.1 404 /s)
  expect(stream.destroyed).toBe(true)
})

test('LocalServer: a socket taken over by a handler stays open when the server closes its connections', async () => {
  const { server, wire } = await connected((request) => {
    const early = server.handOver(request)
    void server.close()
    request.socket.end(early)
    return undefined
  })
  wire.send(`${get('GET', 'Connection: upgrade\r\nUpgrade: x\r\n')}early`)
  expect(await wire.rest()).toBe('early')
})
