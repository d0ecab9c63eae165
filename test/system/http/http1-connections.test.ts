import { expect, test } from 'vitest'
import { ENDPOINT, pikoWithRawService } from '../../support/piko/piko.ts'
import { lineValue } from '../../support/http/wire.ts'
import { addPeer } from '../../support/piko/cluster.ts'
import { collectProcessWarnings } from '../../support/runner/process-warnings.ts'

/** Only in HTTP/1: pipelining, clients of HTTP/1.0, and the last request of a connection. */

const TO = `Host: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const get = (path: string, version = '1.1') => `GET ${path} HTTP/${version}\r\n${TO}\r\n`
const ok = (body: string) => `HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`

test('pipelined requests are executed sequentially', async () => {
  const { piko, service } = await pikoWithRawService()
  const client = await piko.dial()
  client.send(get('/1') + get('/2') + get('/3'))
  const peer = await service.connection()
  for (const path of ['/1', '/2', '/3']) {
    expect((await peer.head()).start.split(' ')[1]).toBe(path)
    expect(peer.pending).toBe('')
    peer.send(ok(path))
    expect((await client.message()).body.toString()).toBe(path)
  }
  expect(service.accepted).toBe(1)
})

test('no pipelined request is executed after a truncated response', async () => {
  const { piko, service } = await pikoWithRawService()
  const client = await piko.dial()
  client.send(get('/1') + get('/2'))
  const peer = await service.connection()
  await peer.head()
  peer.send('HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nabc')
  peer.finish()
  expect(await client.rest()).toMatch(/\r\n\r\nabc$/)
  expect([service.accepted, await peer.rest()]).toEqual([1, ''])
})

test('a pipelined request with a body is forwarded after the previous response', async () => {
  const { piko, service } = await pikoWithRawService()
  const client = await piko.dial()
  const body = 'x'.repeat(300_000)
  const post = `POST /2 HTTP/1.1\r\n${TO}Content-Length: ${body.length}\r\n\r\n${body}`
  client.send(get('/1') + post + get('/3'))
  const peer = await service.connection()
  await peer.head()
  peer.send(ok('1'))
  expect((await peer.message()).body.toString()).toBe(body)
  peer.send(ok('2'))
  expect((await peer.head()).start).toBe('GET /3 HTTP/1.1')
  peer.send(ok('3'))
  for (const text of '123') expect((await client.message()).body.toString()).toBe(text)
})

/** More than fits into the buffers of a connection that is not read. */
const LARGE = 'x'.repeat(8_000_000)

test.each([
  ['garbage', '\x01garbage\r\n\r\n', 400],
  ['a malformed chunk', `POST / HTTP/1.1\r\n${TO}Transfer-Encoding: chunked\r\n\r\nx\r\n`, 400],
  ['an oversized header', `GET / HTTP/1.1\r\nX: ${'x'.repeat(100_000)}`, 431],
  ['CONNECT', 'CONNECT a:1 HTTP/1.1\r\nHost: a:1\r\n\r\n', 400],
  [
    'a malformed upgrade',
    'GET / HTTP/1.1\r\nHost: a,b\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n',
    400,
  ],
])(
  "%s pipelined after a slow request is rejected only after that request's full response",
  async (_name, bytes, status) => {
    const { piko, service } = await pikoWithRawService()
    const client = await piko.dial()
    client.send(get('/slow'))
    const peer = await service.connection()
    await peer.head()
    // The bytes are parsed before the answer to a request of another connection is there.
    client.send(bytes)
    client.send('x'.repeat(100_000))
    const other = await piko.dial()
    other.send(get('/other'))
    const second = await service.connection()
    await second.head()
    second.send(ok('other'))
    await other.message()
    expect(client.pending).toBe('')
    peer.send(ok(LARGE))
    expect((await client.message()).body.length).toBe(LARGE.length)
    expect((await client.message()).status).toBe(status)
    expect(await client.rest()).toBe('')
    expect(service.accepted).toBe(2)
  },
)

test('hundreds of pipelined requests cause no MaxListenersExceededWarning', async () => {
  const warnings = collectProcessWarnings('MaxListenersExceededWarning')
  const { piko, service } = await pikoWithRawService()
  await service.close()
  const client = await piko.dial()
  client.send(get('/').repeat(200))
  for (let i = 0; i < 200; i++) await client.message()
  expect(warnings).toEqual([])
})

test('an HTTP/1.0 client is served with or without Host, using a close-delimited body', async () => {
  const { piko, service } = await pikoWithRawService()
  for (const host of ['Host: a.example\r\n', '']) {
    const client = await piko.dial()
    client.send(`GET / HTTP/1.0\r\n${host}x-piko-endpoint: ${ENDPOINT}\r\n\r\n`)
    const peer = await service.connection()
    const { start, lines } = await peer.head()
    expect([start, lineValue(lines, 'host')]).toEqual(['GET / HTTP/1.1', host ? 'a.example' : ''])
    peer.send('HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n')
    peer.send('3\r\nabc\r\n0\r\n\r\n')
    const answer = await client.message()
    expect(answer.body.toString()).toBe('abc')
    expect(lineValue(answer.lines, 'transfer-encoding')).toBeUndefined()
  }
})

test('an HTTP/1.0 client can request keep-alive', async () => {
  const { piko, service } = await pikoWithRawService()
  const client = await piko.dial()
  const keep = `GET / HTTP/1.0\r\n${TO}Connection: keep-alive\r\n\r\n`
  client.send(keep)
  const peer = await service.connection()
  await peer.head()
  peer.send(ok('one'))
  expect((await client.message()).body.toString()).toBe('one')
  client.send(keep)
  await peer.head()
  peer.send(ok('two'))
  expect((await client.message()).body.toString()).toBe('two')
})

test('no pipelined request is executed after a 408 for a slow body', async () => {
  const serverFlags = ['--proxy.http.read-timeout', '100ms']
  const { piko, service } = await pikoWithRawService({ serverFlags })
  const client = await piko.dial()
  client.send(`POST / HTTP/1.1\r\n${TO}Content-Length: 10\r\n\r\nhalf`)
  const peer = await service.connection()
  expect((await client.message()).start).toBe('HTTP/1.1 408 Request Timeout')
  client.send(`a half${get('/behind')}`)
  expect(await client.rest()).toBe('')
  expect(await peer.rest()).not.toContain('behind')
  expect(service.accepted).toBe(1)
})

test('a draining node serves one more request per connection, with Connection: close', async () => {
  const { piko, service } = await pikoWithRawService({ serverFlags: ['--grace-period', '1m'] })
  await addPeer(piko.node)
  const client = await piko.dial()
  client.send(get('/1'))
  const peer = await service.connection()
  await peer.head()
  void piko.node.stop()
  await piko.node.log.logged('node leaving')
  client.send(get('/2') + get('/3'))
  peer.send(ok('1'))
  expect((await client.message()).body.toString()).toBe('1')
  await peer.head()
  peer.send(ok('2'))
  const { body, lines } = await client.message()
  expect([body.toString(), lineValue(lines, 'connection')]).toEqual(['2', 'close'])
  expect(await client.rest()).toBe('')
  expect([service.accepted, peer.pending]).toEqual([1, ''])
})

test('a draining node closes a busy connection once it becomes idle', async () => {
  const { piko, service } = await pikoWithRawService({ serverFlags: ['--grace-period', '1m'] })
  await addPeer(piko.node)
  const [idle, client] = [await piko.dial(), await piko.dial()]
  client.send(get('/slow'))
  const peer = await service.connection()
  await peer.head()
  const stopped = piko.node.stop()
  await idle.ending()
  peer.send(ok('late'))
  expect((await client.message()).body.toString()).toBe('late')
  expect(await client.ending()).toBe('end')
  await Promise.all([stopped, piko.agent.stop()])
})
