import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect as connectTcp } from 'node:net'
import type { Socket } from 'node:net'
import { connect } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import type { HostPort } from '#std/host-port.ts'
import { dialPort, ENDPOINT, pikoWithRawService, startServer } from '../../support/piko/piko.ts'
import type { LogFields } from '#io/log/logger.ts'
import type { Piko } from '../../support/piko/piko.ts'
import type { RawService } from '../../support/http/raw-service.ts'
import { TlsSetup } from '../../support/tls/tls-setup.ts'
import { startRoute, ROUTES } from '../../support/piko/routes.ts'
import { lineValue, Wire } from '../../support/http/wire.ts'

/**
 * A client may end its side of the connection after its requests (`printf … | nc -N`): it gets
 * their responses, and then the connection closes.
 */

const TO = `Host: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const get = (path: string): string => `GET ${path} HTTP/1.1\r\n${TO}\r\n`
const ok = (body: string): string =>
  `HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`

/** Resolves when whatever a client has done before has reached the node. */
async function noticed(proxy: HostPort): Promise<void> {
  const other = await dialPort(proxy)
  other.send('GET / HTTP/1.1\r\nHost: nowhere.example\r\nConnection: close\r\n\r\n')
  await other.message()
}

/** Plays a service that answers each whole request with its path, on any connection. */
async function answerPaths(service: RawService, ready: () => Promise<void>): Promise<void> {
  const serve = async (peer: Wire): Promise<void> => {
    for (;;) {
      const { start } = await peer.message()
      await ready()
      peer.send(ok(start.split(' ')[1] as string))
    }
  }
  for (;;) void serve(await service.connection()).catch(() => {})
}

/** Ends of a chunked body that are malformed or miss bytes. */
const DAMAGED_ENDS = [
  '0\r\n\r\0',
  '0\r\n\0\n',
  '0\r\0\r\n',
  '0\r\n\r',
  '0\r\n',
  '5\r\nab',
  '5\r\nhello',
  '',
]

for (const [way, start] of ROUTES) {
  test(`${way}: a truncated chunked body gets a 400, as the first request or pipelined after another`, async () => {
    const { client: first, service, proxy } = await startRoute(start)
    void answerPaths(service, async () => {})
    const put = `PUT /cut HTTP/1.1\r\n${TO}Transfer-Encoding: chunked\r\n\r\n`
    for (const front of ['', get('/whole')]) {
      for (const end of DAMAGED_ENDS) {
        const client = await dialPort(proxy)
        client.send(front + put + end)
        client.finish()
        const text = await client.rest()
        const statuses = text.match(/(?<=HTTP\/1.1 )\d+/g)
        expect([end, statuses]).toEqual([end, front === '' ? ['400'] : ['200', '400']])
      }
    }
    first.finish()
  })

  test(`${way}: a client that half-closes after its request still gets the response`, async () => {
    const { client, service, proxy } = await startRoute(start)
    client.send(get('/'))
    client.finish()
    const peer = await service.connection()
    await peer.head()
    await noticed(proxy)
    peer.send(ok('late'))
    const { status, lines, body } = await client.message()
    expect([status, body.toString()]).toEqual([200, 'late'])
    expect(lineValue(lines, 'connection')).toBe('close')
    expect(await client.ending()).toBe('end')
  })

  test(`${way}: a client that half-closes after pipelining requests gets every response`, async () => {
    const { client, service, proxy } = await startRoute(start)
    void answerPaths(service, async () => noticed(proxy))
    client.send(['/1', '/2', '/3'].map(get).join(''))
    client.finish()
    for (const path of ['/1', '/2', '/3']) {
      const { lines, body } = await client.message()
      expect(body.toString()).toBe(path)
      expect(lineValue(lines, 'connection')).toBe(path === '/3' ? 'close' : 'keep-alive')
    }
    expect(await client.ending()).toBe('end')
  })

  test(`${way}: a response in progress continues when the client half-closes after its upload`, async () => {
    const { client, service, proxy } = await startRoute(start)
    client.send(`POST / HTTP/1.1\r\n${TO}Transfer-Encoding: chunked\r\n\r\n2\r\nup\r\n`)
    const peer = await service.connection()
    await peer.until('up')
    const size = 4 * 1024 * 1024
    peer.send(`HTTP/1.1 200 OK\r\nContent-Length: ${size}\r\n\r\n`)
    await client.head()
    client.send('0\r\n\r\n')
    client.finish()
    await peer.until('0\r\n\r\n')
    await noticed(proxy)
    peer.send(Buffer.alloc(size))
    expect((await client.rest()).length).toBe(size)
  })

  test(`${way}: a client reset after a half-close closes the service's connection`, async () => {
    const { client, service, proxy } = await startRoute(start)
    client.send(get('/'))
    client.finish()
    const peer = await service.connection()
    await peer.head()
    await noticed(proxy)
    client.reset()
    expect(await peer.rest()).toBe('')
  })

  test(`${way}: a client that fully closes before the response closes the service's connection`, async () => {
    const { client, service } = await startRoute(start)
    client.send(get('/'))
    const peer = await service.connection()
    await peer.head()
    client.finish()
    client.socket.destroy()
    expect(await peer.rest()).toBe('')
  })
}

test('a half-closed client is treated as disconnected after the half-close timeout', async () => {
  const serverFlags = ['--proxy.http.half-close-timeout', '100ms']
  const { piko, service } = await pikoWithRawService({ serverFlags })
  const { peer } = await halfClosed(piko, service)
  expect(await peer.rest()).toBe('')
  const { request } = await piko.node.log.entry('request', ({ request: line }) => {
    return (line as { status: number }).status === 499
  })
  expect(request).toMatchObject({ reason: 'client closed' })
})

test('a fully closed client is logged as 499, even with the half-close timeout disabled', async () => {
  const serverFlags = ['--proxy.http.half-close-timeout', '0']
  const { piko, service } = await pikoWithRawService({ serverFlags })
  const client = await piko.dial()
  client.send(get('/'))
  await (await service.connection()).head()
  client.socket.destroy()
  const { request } = await piko.node.log.entry('request', () => true)
  expect(request).toMatchObject({ status: 499, reason: 'client closed' })
})

test('the node checks that a half-closed client is still connected by sending the first bytes of the response early', async () => {
  const { piko, service } = await pikoWithRawService()
  const { client, peer } = await halfClosed(piko, service)
  expect((await client.bytes(2)).toString()).toBe('HT')
  peer.send(`HTTP/1.1 103 Early Hints\r\n\r\n${ok('late')}`)
  expect(await client.rest()).toMatch(
    /^TP\/1.1 103 Early Hints\r\n\r\nHTTP\/1.1 200 OK\r\n.*late$/s,
  )
})

/** A request whose client has ended its side, and the node knows. */
async function halfClosed(piko: Piko, service: RawService, request = get('/')) {
  const client = await piko.dial()
  client.send(request)
  client.finish()
  const peer = await service.connection()
  await peer.head()
  await noticed(piko.proxy)
  return { client, peer }
}

test("a half-closed client's request is logged with its response status, or as 499 after a reset", async () => {
  const { piko, service } = await pikoWithRawService()
  const first = await halfClosed(piko, service)
  first.client.reset()
  await first.peer.rest()
  const second = await halfClosed(piko, service)
  second.peer.send(ok('late'))
  await second.client.rest()
  const statusOf = ({ request }: LogFields) => (request as { status: number }).status
  await piko.node.log.entry('request', (fields) => statusOf(fields) === 200)
  const statuses = piko.node.log.fieldsOf('request').map(statusOf)
  // The others are those that only look at the node.
  expect(statuses.filter((status) => status !== 502)).toEqual([499, 200])
})

test.each([
  ['HTTP/1.0', `GET / HTTP/1.0\r\n${TO}\r\n`],
  ['Connection: close', `GET / HTTP/1.1\r\n${TO}Connection: close\r\n\r\n`],
  ['HEAD', `HEAD / HTTP/1.1\r\n${TO}\r\n`],
  ['a body', `POST / HTTP/1.1\r\n${TO}Content-Length: 2\r\n\r\nup`],
])('a half-closed client gets the response to a request with %s', async (name, request) => {
  const { piko, service } = await pikoWithRawService()
  const { client, peer } = await halfClosed(piko, service, request)
  peer.send(name === 'HEAD' ? ok('late').slice(0, -4) : ok('late'))
  expect((await client.rest()).split('\r\n\r\n')[1]).toBe(name === 'HEAD' ? '' : 'late')
})

test("a half-closed client's invalid pipelined request gets its 400 after the previous response", async () => {
  const { piko, service } = await pikoWithRawService()
  const { client, peer } = await halfClosed(piko, service, `${get('/')}no HTTP\r\n\r\n`)
  peer.send(ok('late'))
  expect((await client.message()).body.toString()).toBe('late')
  expect((await client.message()).status).toBe(400)
  expect(await client.ending()).toBe('end')
})

test('nothing is sent after a response that closes the connection, not even a 400', async () => {
  const { piko, service } = await pikoWithRawService()
  const nowhere = 'GET / HTTP/1.1\r\nHost: localhost\r\n\r\n'
  const { client, peer } = await halfClosed(piko, service, `${get('/')}${nowhere}no HTTP\r\n\r\n`)
  peer.send(ok('late'))
  expect((await client.message()).body.toString()).toBe('late')
  expect((await client.message()).body.toString()).toBe('{"error":"missing endpoint id"}')
  expect(await client.rest()).toBe('')
})

test('a half-closed client gets the 504 when its request times out', async () => {
  const { piko, service } = await pikoWithRawService({ serverFlags: ['--proxy.timeout', '50ms'] })
  const { client } = await halfClosed(piko, service)
  expect((await client.message()).status).toBe(504)
  expect(await client.ending()).toBe('end')
})

test('an idle connection is closed when the client half-closes', async () => {
  const { piko, service } = await pikoWithRawService()
  void answerPaths(service, async () => {})
  const client = await piko.dial()
  client.send(get('/1'))
  expect((await client.message()).body.toString()).toBe('/1')
  client.finish()
  expect(await client.rest()).toBe('')
})

test('a client that half-closes in the middle of its request line gets no response', async () => {
  const { piko } = await pikoWithRawService()
  const client = await piko.dial()
  client.send('GET / HT')
  client.finish()
  expect(await client.rest()).toBe('')
})

test('a stopping node still sends the response to a half-closed client', async () => {
  const serverFlags = ['--grace-period', '30s']
  const { piko, service } = await pikoWithRawService({ serverFlags })
  const { client, peer } = await halfClosed(piko, service)
  const stopped = piko.node.stop()
  await piko.node.log.logged('node leaving')
  peer.send(ok('late'))
  expect((await client.message()).body.toString()).toBe('late')
  await stopped
})

test('the write timeout disconnects a half-closed client that does not read its response', async () => {
  const { piko, service } = await pikoWithRawService({
    serverFlags: ['--proxy.http.write-timeout', '100ms'],
  })
  const { client, peer } = await halfClosed(piko, service)
  client.socket.pause()
  const size = 32 * 1024 * 1024
  peer.send(`HTTP/1.1 200 OK\r\nContent-Length: ${size}\r\n\r\n`)
  peer.send(Buffer.alloc(size))
  await piko.node.log.logged('request', 2)
  client.socket.resume()
  expect((await client.rest()).length).toBeLessThan(size)
})

test('a client can also half-close a TLS connection and still get its response', async () => {
  const { authority, server } = new TlsSetup('TLS')
  const serverFlags = [`--proxy.tls.cert=${server.cert}`, `--proxy.tls.key=${server.key}`]
  const { piko, service } = await pikoWithRawService({ serverFlags })
  const dialTls = async (): Promise<{ wire: Wire; below: Socket }> => {
    const below = connectTcp({ ...piko.proxy, allowHalfOpen: true })
    onTestFinished(() => void below.destroy())
    const options = { socket: below, allowHalfOpen: true, ca: readFileSync(authority.cert) }
    const socket = connect(options)
    await once(socket, 'secureConnect')
    return { wire: new Wire(socket), below }
  }
  const { wire: client } = await dialTls()
  client.send(get('/'))
  client.finish()
  const peer = await service.connection()
  await peer.head()
  const { wire: other } = await dialTls()
  other.send('GET / HTTP/1.1\r\nHost: nowhere.example\r\n\r\n')
  await other.message()
  peer.send(ok('late'))
  expect((await client.message()).body.toString()).toBe('late')
  expect(await client.ending()).toBe('end')

  const { wire: second, below } = await dialTls()
  second.send(get('/'))
  second.finish()
  await peer.head()
  below.resetAndDestroy()
  expect(await peer.rest()).toBe('')
})

test('the admin port responds to half-closed clients', async () => {
  const node = await startServer()
  const client = await dialPort(node.addresses.admin)
  client.send('GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n')
  client.finish()
  expect((await client.message()).status).toBe(200)
  expect(await client.ending()).toBe('end')
})
