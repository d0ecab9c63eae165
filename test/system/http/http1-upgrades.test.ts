import { expect, onTestFinished, test } from 'vitest'
import { waitForEndpoint, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import {
  opened,
  dialPort,
  ENDPOINT,
  pikoWithHttpService,
  pikoWithRawService,
  startAgent,
} from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import { lineNames, lineValue } from '../../support/http/wire.ts'

/** Only in HTTP/1: upgrades to any protocol, with a body or pipelined, and their connections. */

const TO = `Host: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n`
const ASK = `GET /chat HTTP/1.1\r\n${TO}Connection: keep-alive, Upgrade\r\nUpgrade: chat\r\n`
const SWITCH = 'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n'

test('when the service ignores an upgrade, bytes sent after the request are not forwarded, and the connection closes', async () => {
  const { piko, service } = await pikoWithRawService()
  const early = `GET /smuggled HTTP/1.1\r\n${TO}\r\n`
  const { client, peer } = await opened(piko, service, `${ASK}\r\n${early}`)
  peer.send('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nno')
  expect((await client.message()).body.toString()).toBe('no')
  expect(await client.ending()).toBe('end')
  expect([peer.pending, service.accepted]).toEqual(['', 1])
})

test('a service can half-close an upgraded connection and keep reading', async () => {
  const { piko, service } = await pikoWithRawService()
  const { client, peer } = await opened(piko, service, `${ASK}\r\n`)
  peer.send(SWITCH)
  await client.head()
  peer.send('last of the service')
  peer.finish()
  expect(await client.rest()).toBe('last of the service')
  client.send('still listening?')
  expect(await peer.until('?')).toBe('still listening?')
})

test('a client FIN ends an upgrade request that is still unanswered or got an error response', async () => {
  const { piko, service } = await pikoWithRawService()
  const waiting = await opened(piko, service, `${ASK}\r\n`)
  waiting.client.finish()
  expect(await waiting.peer.rest()).toBe('')
  for (const rest of ['Content-Length: 0\r\n', 'Transfer-Encoding: chunked\r\n\r\n0\r\n', '']) {
    const { client, peer } = await opened(piko, service, `${ASK}\r\n`)
    peer.send(`HTTP/1.1 401 Unauthorized\r\n${rest}\r\n`)
    peer.finish()
    await client.message()
    client.finish()
    expect(await client.ending()).toBe('end')
  }
  await expect.poll(async () => piko.metric('piko_proxy_requests_in_flight')).toBe(0)
})

const WITH_BODY = [
  ['with Content-Length', 'Content-Length: 4\r\n\r\nbo', 'dy'],
  ['chunked', 'Transfer-Encoding: chunked\r\n\r\n4\r\nbo', 'dy\r\n0\r\n\r\n'],
] as const

test.each(WITH_BODY)('an upgrade request can have a body (%s)', async (_name, start, rest) => {
  const { piko, service } = await pikoWithRawService()
  const client = await piko.dial()
  client.send(ASK.replace('GET', 'POST') + start)
  client.send(`${rest}early`)
  const peer = await service.connection()
  const seen = await peer.message()
  expect([lineValue(seen.lines, 'upgrade'), seen.body.toString()]).toEqual(['chat', 'body'])
  expect(peer.pending).toBe('')
  peer.send(`${SWITCH}hello`)
  expect((await client.head()).start).toContain(' 101 ')
  expect(await client.until('hello')).toBe('hello')
  client.send(' and late')
  expect(await peer.until('late')).toBe('early and late')
})

/** A frame of Docker's stream: the number of the output, and the length of the text. */
const dockerOutput = (output: 1 | 2, text: string) =>
  `${String.fromCharCode(output)}\0\0\0\0\0\0${String.fromCharCode(text.length)}${text}`

test('a Docker exec attach that half-closes stdin works directly and through a relay', async () => {
  const [owner, edge] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  await startAgent(owner.addresses.upstream, service)
  await waitForEndpoint(edge, 'n1')
  for (const { addresses } of [owner, edge]) {
    const client = await dialPort(addresses.proxy)
    client.send(
      `POST /exec/1/start HTTP/1.1\r\n${TO}Connection: Upgrade\r\nUpgrade: tcp\r\n` +
        'Content-Type: application/json\r\nContent-Length: 13\r\n\r\n{"Tty":false}',
    )
    const peer = await service.connection()
    expect((await peer.message()).body.toString()).toBe('{"Tty":false}')
    const prompt = dockerOutput(1, 'name?')
    peer.send(`HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n${prompt}`)
    expect((await client.head()).start).toContain(' 101 ')
    expect(await client.until('name?')).toBe(prompt)
    client.send('piko\n')
    client.finish()
    expect(await peer.rest()).toBe('piko\n')
    const output = dockerOutput(1, 'hello piko') + dockerOutput(2, 'bye')
    peer.send(output)
    peer.finish()
    expect(await client.rest()).toBe(output)
  }
})

test('an upgrade request with a truncated or malformed body gets a 400 and never reaches the service', async () => {
  const { piko, service } = await pikoWithRawService()
  for (const [, start] of WITH_BODY) {
    const client = await piko.dial()
    client.send(ASK.replace('GET', 'POST') + start)
    client.finish()
    expect((await client.message()).status).toBe(400)
  }
  const client = await piko.dial()
  client.send(`${ASK.replace('GET', 'POST')}Transfer-Encoding: chunked\r\n\r\nzz\r\n`)
  expect((await client.message()).status).toBe(400)
  expect(service.accepted).toBe(0)
})

test('an upgrade request with a large body is forwarded as an ordinary request', async () => {
  const { piko, service } = await pikoWithRawService()
  const client = await piko.dial()
  const body = 'x'.repeat(200_000)
  client.send(`${ASK.replace('GET', 'POST')}Content-Length: ${body.length}\r\n\r\n${body}`)
  const peer = await service.connection()
  const seen = await peer.message()
  expect(lineNames(seen.lines)).not.toContain('upgrade')
  expect(seen.body.toString() === body).toBe(true)
})

test.each(['h2c', 'websocket', 'TLS/1.0'])(
  "the client's connection stays usable when the service ignores an upgrade to %s",
  { tags: 'slow' },
  async (protocol) => {
    const { piko, service } = await pikoWithHttpService((request, response) => {
      response.end(request.url)
    })
    service.server.removeAllListeners('upgrade')
    const client = await piko.dial()
    for (let i = 0; i < 50; i++) {
      const connection = `Connection: Upgrade, HTTP2-Settings\r\nUpgrade: ${protocol}\r\n`
      client.send(`GET /${i} HTTP/1.1\r\n${TO}${connection}HTTP2-Settings: AAMAAABk\r\n\r\n`)
      expect((await client.message()).body.toString()).toBe(`/${i}`)
    }
    client.send(`GET /last HTTP/1.1\r\n${TO}Connection: close\r\n\r\n`)
    expect((await client.message()).body.toString()).toBe('/last')
    expect(await client.ending()).toBe('end')
    expect(client.socket.listenerCount('error')).toBeLessThan(5)
    expect(await piko.metric('piko_proxy_requests_total{status="200",method="GET"}')).toBe(51)
  },
)

test('an upgrade to an unreachable service gets a 502, and the connection closes', async () => {
  const { piko, service } = await pikoWithRawService()
  await service.close()
  const client = await piko.dial()
  client.send(`${ASK}\r\n`)
  expect((await client.message()).status).toBe(502)
  expect(await client.ending()).toBe('end')
})

test('a pipelined upgrade waits for the previous response', async () => {
  const { piko, service } = await pikoWithRawService()
  const { client, peer } = await opened(piko, service, `GET / HTTP/1.1\r\n${TO}\r\n`)
  client.send(`${ASK}\r\nearly`)
  client.send(' bytes')
  const large = Buffer.alloc(8_000_000, 'x')
  peer.send(`HTTP/1.1 200 OK\r\nContent-Length: ${large.length}\r\n\r\n`)
  peer.send(large)
  expect(service.accepted).toBe(1)
  expect((await client.message()).body.length).toBe(large.length)
  const next = await service.connection()
  expect((await next.head()).start).toBe('GET /chat HTTP/1.1')
  next.send(`${SWITCH}hello`)
  await client.head()
  expect(await client.until('hello')).toBe('hello')
  expect(await next.until('bytes')).toBe('early bytes')
})

test('a pipelined upgrade with a body waits for the previous response', async () => {
  const { piko, service } = await pikoWithRawService()
  const { client, peer } = await opened(piko, service, `GET / HTTP/1.1\r\n${TO}\r\n`)
  client.send(`${ASK.replace('GET', 'POST')}Content-Length: 4\r\n\r\nbody`)
  client.send(`GET /next HTTP/1.1\r\n${TO}\r\n`)
  const answer = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi'
  peer.send(answer)
  expect((await client.message()).body.toString()).toBe('hi')
  const next = await service.connection()
  expect((await next.message()).body.toString()).toBe('body')
  next.send(answer)
  expect((await client.message()).body.toString()).toBe('hi')
  // What came behind it may have been meant for the other protocol.
  expect(await client.ending()).toBe('end')
})

test('an upgrade request with Expect: 100-continue is forwarded as an ordinary request', async () => {
  const { piko, service } = await pikoWithRawService()
  const expecting = `${ASK.replace('GET', 'POST')}Content-Length: 4\r\nExpect: 100-continue\r\n\r\n`
  const { client, peer } = await opened(piko, service, expecting)
  peer.send('HTTP/1.1 100 Continue\r\n\r\n')
  expect((await client.head()).start).toBe('HTTP/1.1 100 Continue')
  client.send('body')
  expect(await peer.until('body')).toBe('body')
  peer.send('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi')
  expect((await client.message()).body.toString()).toBe('hi')
})

test(
  'the write timeout applies to a client that does not read the response to a declined upgrade',
  { tags: 'slow' },
  async () => {
    const serverFlags = ['--proxy.http.write-timeout', '100ms']
    const { piko, service } = await pikoWithRawService({ serverFlags })
    const { client, peer } = await opened(piko, service, `${ASK}\r\n`)
    client.socket.pause()
    peer.send('HTTP/1.1 200 OK\r\nContent-Length: 40000000\r\n\r\n')
    peer.send(Buffer.alloc(40_000_000))
    const exceeded = 'piko_limits_exceeded_total{limit="proxy.http.write_timeout"}'
    await expect.poll(async () => piko.metric(exceeded)).toBe(1)
  },
)

test('a service connection on which an upgrade was rejected is not reused for another client', async () => {
  const { piko, service } = await pikoWithRawService()
  const { client, peer } = await opened(piko, service, `${ASK}\r\n`)
  peer.send('HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n')
  await client.message()
  const other = await piko.dial()
  other.send(`GET /other HTTP/1.1\r\n${TO}\r\n`)
  await expect.poll(() => service.accepted).toBe(2)
  expect(await peer.rest()).toBe('')
})
