import { once } from 'node:events'
import { createServer, get } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { createServer as createHttpsServer, get as getHttps } from 'node:https'
import { createServer as createTcpServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import { Agent, fetch } from 'undici'
import { expect, onTestFinished, test } from 'vitest'
import { dial, EndpointAgent, endpointConnector } from '#sdk/index.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { ENDPOINT, pikoWithHttpService } from '../../support/piko/piko.ts'
import { startListener, startNode } from '../../support/piko/sdk.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** Connections of the SDK to endpoints, and what HTTP clients make of them. */

test('a dialled connection carries data in both directions, and supports half-close', async () => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url, { allowHalfOpen: true })
  const socket = await dial(ENDPOINT, { url: dialUrl, allowHalfOpen: true })
  socket.end('question')
  const [connection] = await once(listener, 'connection')
  connection.setEncoding('utf8')
  let question = ''
  connection.on('data', (chunk: string) => {
    question += chunk
  })
  await once(connection, 'end')
  expect(question).toBe('question')
  connection.end('answer')
  expect(await text(socket)).toBe('answer')
})

test('destroying one end of a connection raises a reset error at the other end', async () => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url)
  const socket = await dial(ENDPOINT, { url: dialUrl })
  socket.write('x')
  const [connection] = await once(listener, 'connection')
  const failed = once(socket, 'error')
  connection.destroy()
  expect((await failed)[0]).toMatchObject({ name: 'PikoError', code: 'reset' })
})

test('4 MiB of echoed data arrive intact', async () => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url)
  listener.on('connection', (connection) => connection.pipe(connection))
  const socket = await dial(ENDPOINT, { url: dialUrl, allowHalfOpen: true })
  const sent = Buffer.alloc(4 * 1024 * 1024)
  for (let i = 0; i < sent.length; i += 4) sent.writeUInt32LE((i * 2_654_435_761) >>> 0, i)
  socket.end(sent)
  const received: Buffer[] = []
  for await (const chunk of socket) received.push(chunk as Buffer)
  expect(Buffer.concat(received).equals(sent)).toBe(true)
})

test('dialling an endpoint without upstreams fails with a retryable error', async () => {
  const { dialUrl } = await startNode()
  await expect(dial('unserved', { url: dialUrl })).rejects.toMatchObject({
    code: 'no-upstream',
    retryable: true,
    status: 502,
    message: '502: no available upstreams',
  })
})

test('aborting the signal cancels a pending dial', async () => {
  const { dialUrl } = await startNode()
  const program = new AbortController()
  const dialled = dial('unserved', { url: dialUrl, signal: program.signal })
  program.abort()
  await expect(dialled).rejects.toMatchObject({ code: 'aborted', retryable: false })
})

test("aborting the dial's signal also resets the established connection", async () => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url)
  const program = new AbortController()
  const socket = await dial(ENDPOINT, { url: dialUrl, signal: program.signal })
  const [connection] = await once(listener, 'connection')
  const broken = [once(socket, 'error'), once(connection, 'error')]
  program.abort()
  const [[own], [other]] = (await Promise.all(broken)) as [[unknown], [unknown]]
  expect(own).toMatchObject({ code: 'aborted', cause: program.signal.reason as unknown })
  expect(other).toMatchObject({ code: 'reset' })
})

test('every dial is logged, without the token', async () => {
  const { url, dialUrl } = await startNode()
  await startListener(url)
  const logger = new LogWatch()
  const options = { url: dialUrl, token: 'c2VjcmV0', logger }
  const socket = await dial(ENDPOINT, options)
  await expect(dial('unserved', options)).rejects.toMatchObject({ code: 'no-upstream' })
  socket.destroy()
  expect(logger.fieldsOf('dialled')).toEqual([{ 'endpoint-id': ENDPOINT, url: dialUrl }])
  expect(logger.fieldsOf('failed to dial')).toEqual([
    {
      'endpoint-id': 'unserved',
      url: dialUrl,
      reason: '502: no available upstreams',
      code: 'no-upstream',
    },
  ])
  expect(JSON.stringify(logger.everything())).not.toContain('c2VjcmV0')
})

test("listen and dial reach a tenant's endpoint with the tenantId option", async () => {
  const key = makeSigningKey('HS256')
  const tenant = `{ id: acme, auth: { hmac_secret_key: ${key.verifier} } }`
  const { url, dialUrl } = await startNode([], `upstream: { tenants: [${tenant}] }`)
  const token = await signToken(key)
  const listener = await startListener(url, { tenantId: 'acme', token })
  listener.on('connection', (connection) => connection.end('acme'))
  expect(await text(await dial(ENDPOINT, { url: dialUrl, tenantId: 'acme' }))).toBe('acme')
  await expect(dial(ENDPOINT, { url: dialUrl })).rejects.toMatchObject({ code: 'no-upstream' })
})

test.each([
  ['', {}, 'endpoint: must not be empty'],
  [ENDPOINT, { url: 'piko' }, 'url: piko is not an http or https URL'],
  [ENDPOINT, { proxyUrl: 'x' }, 'proxyUrl: must be an http or https URL'],
])('dial(%j, %j) is rejected: %s', async (endpoint, options, message) => {
  await expect(dial(endpoint, options)).rejects.toMatchObject({ code: 'invalid-option', message })
})

test('forwardTo forwards connections to a service, and logs when the service is unreachable', async () => {
  const { url, dialUrl } = await startNode()
  const service = createTcpServer((socket) => socket.pipe(socket))
  service.listen(0, 'localhost')
  onTestFinished(() => void service.close())
  await once(service, 'listening')
  const { port } = service.address() as AddressInfo
  const logger = new LogWatch()
  const listener = (await startListener(url, { logger })).forwardTo(`localhost:${port}`)
  const socket = await dial(ENDPOINT, { url: dialUrl, allowHalfOpen: true })
  socket.end('hello')
  expect(await text(socket)).toBe('hello')

  listener.forwardTo(1)
  await expect(dial(ENDPOINT, { url: dialUrl })).rejects.toMatchObject({
    status: 502,
    message: '502: upstream unreachable',
  })
  await logger.logged('service unreachable')
  expect(() => listener.forwardTo('nowhere')).toThrow('address: nowhere is')
})

test('listener.serve: a TLS server sends all of its reply to a client that has half-closed', async () => {
  const { url, dialUrl } = await startNode()
  const authority = new TestCa()
  const server = createTlsServer(readCertificate(authority.issue()), (tls) => tls.pipe(tls))
  const listener = (await startListener(url)).serve(server)
  const socket = await dial(ENDPOINT, { url: dialUrl, allowHalfOpen: true })
  const client = connectTls({ socket, ca: authority.pem, servername: 'localhost' })
  await once(client, 'secureConnect')
  expect((await buffer(client.end(Buffer.alloc(5_000_000)))).length).toBe(5_000_000)
  await expect.poll(() => listener.connectionCount).toBe(0)
})

test('forwardTo forwards connections to a TLS service', async () => {
  const { url, dialUrl } = await startNode()
  const authority = new TestCa()
  const certificate = readCertificate(authority.issue())
  const service = createTlsServer({ ...certificate, allowHalfOpen: true }, (socket) =>
    socket.pipe(socket),
  )
  service.listen(0, 'localhost')
  onTestFinished(() => void service.close())
  await once(service, 'listening')
  const address = `https://localhost:${(service.address() as AddressInfo).port}`
  const listener = await startListener(url, { allowHalfOpen: true })
  const waiting = await dial(ENDPOINT, { url: dialUrl, allowHalfOpen: true })
  listener.forwardTo(address, { rootCas: authority.pem })
  const later = await dial(ENDPOINT, { url: dialUrl, allowHalfOpen: true })
  for (const socket of [waiting, later]) {
    socket.end('hello')
    expect(await text(socket)).toBe('hello')
  }
  expect(() => listener.forwardTo(address, { cert: 'x' })).toThrow(
    'serviceTls: invalid TLS settings',
  )
})

test('a queued connection is reset and logged when forwardTo points at an unreachable service', async () => {
  const { url, dialUrl } = await startNode()
  const logger = new LogWatch()
  const listener = await startListener(url, { logger })
  const socket = await dial(ENDPOINT, { url: dialUrl })
  const failed = once(socket, 'error')
  listener.forwardTo(1)
  expect((await failed)[0]).toMatchObject({ code: 'reset' })
  expect(logger.fieldsOf('service unreachable')).toHaveLength(1)
})

test('a connection whose service is unreachable is retried on another listener', async () => {
  const { url, dialUrl } = await startNode()
  const logger = new LogWatch()
  const live = await startListener(url)
  live.on('connection', (connection) => connection.pipe(connection))
  // The listener with the fewest connections in flight is asked first: sooner or later this one.
  const dead = (await startListener(url, { logger })).forwardTo(1)
  for (let dials = 0; dials < 2; dials += 1) {
    const socket = await dial(ENDPOINT, { url: dialUrl })
    socket.write('hello')
    expect(String((await once(socket, 'data'))[0])).toBe('hello')
    onTestFinished(() => void socket.destroy())
  }
  expect(logger.fieldsOf('service unreachable')).not.toEqual([])
  expect([live.connectionCount, dead.connectionCount]).toEqual([2, 0])
})

/** What an agent in front of this HTTP service, and a listener of the SDK, answer with. */
const UPSTREAMS = ['agent', 'listener'] as const

async function startUpstream(kind: (typeof UPSTREAMS)[number]): Promise<string> {
  const answer = async (request: IncomingMessage) => `${request.url} ${await text(request)}`
  if (kind === 'agent') {
    const { piko } = await pikoWithHttpService(async (request, response) => {
      response.end(await answer(request))
    })
    return `http://127.0.0.1:${piko.proxy.port}`
  }
  const { url, dialUrl } = await startNode()
  const server = createServer((request, response) => {
    void answer(request).then((body) => response.end(body))
  })
  const listener = await startListener(url)
  listener.serve(server)
  return dialUrl
}

test.each(UPSTREAMS)(
  'node:http reaches an endpoint through EndpointAgent (upstream: %s)',
  async (kind) => {
    const agent = new EndpointAgent({ url: await startUpstream(kind) })
    for (const path of ['/one', '/two']) {
      const [response] = (await once(get(`http://${ENDPOINT}${path}`, { agent }), 'response')) as [
        IncomingMessage,
      ]
      expect(await text(response)).toBe(`${path} `)
    }
  },
)

test.each(UPSTREAMS)(
  'fetch reaches an endpoint through endpointConnector (upstream: %s)',
  async (kind) => {
    const url = await startUpstream(kind)
    const dispatcher = new Agent({ connect: endpointConnector({ url }), pipelining: 0 })
    onTestFinished(async () => dispatcher.close())
    const bodies = Array.from({ length: 20 }, async (_, i) => {
      const init = { method: 'POST', body: `body ${i}`, dispatcher }
      return (await fetch(`http://${ENDPOINT}.example/${i}`, init)).text()
    })
    expect(await Promise.all(bodies)).toEqual(bodies.map((_, i) => `/${i} body ${i}`))
  },
)

test('HTTP clients get the Piko error code when an endpoint is unreachable', async () => {
  const { dialUrl: url } = await startNode()
  const sent = get('http://unserved/', { agent: new EndpointAgent({ url }) })
  expect((await once(sent, 'error'))[0]).toMatchObject({ code: 'no-upstream' })
  const dispatcher = new Agent({ connect: endpointConnector({ url }), pipelining: 0 })
  await expect(fetch('http://unserved/', { dispatcher })).rejects.toMatchObject({
    cause: { code: 'no-upstream' },
  })
  await expect(fetch('https://unserved/', { dispatcher })).rejects.toMatchObject({
    cause: { code: 'invalid-option' },
  })
})

async function startHttps() {
  const { url, dialUrl } = await startNode()
  const authority = new TestCa()
  const server = createHttpsServer(readCertificate(authority.issue()), (_, response) =>
    response.end(Buffer.alloc(100_000)),
  )
  const listener = (await startListener(url)).serve(server)
  return { listener, url: dialUrl, rootCas: authority.pem }
}

test.each(['end', 'destroySoon'])(
  'serviceTls: a late reader gets the reply before `%s`',
  async (close) => {
    const { url, dialUrl } = await startNode()
    const authority = new TestCa()
    const server = createTlsServer(readCertificate(authority.issue()), (tls) => {
      tls.write('reply')
      tls[close]()
    })
    const listener = (await startListener(url)).serve(server)
    const serviceTls = { rootCas: authority.pem, serverName: 'localhost' }
    const socket = await dial(ENDPOINT, { url: dialUrl, serviceTls })
    const connection = socket._handle._parentWrap.stream
    await eventually(() => expect(connection.readableEnded).toBe(true))
    if (close === 'destroySoon')
      await eventually(() => expect(connection.stream.isClosed).toBe(true))
    await new Promise(setImmediate)
    let reply = ''
    await once(
      socket.on('data', (chunk) => (reply += chunk)),
      'close',
    )
    expect(reply).toBe('reply')
    await eventually(() => expect(listener.connectionCount).toBe(0))
  },
)

test('serviceTls: EndpointAgent sends HTTPS requests', async () => {
  const { listener, url, rootCas } = await startHttps()
  const agent = new EndpointAgent({ url, endpoint: ENDPOINT, serviceTls: { rootCas } })
  const [response] = await once(getHttps('https://localhost/', { agent }), 'response')
  expect((await buffer(response)).length).toBe(100_000)
  await eventually(() => expect(listener.connectionCount).toBe(0))
})

test("serviceTls: the dial fails unless the service's certificate matches", async () => {
  const { listener, url, rootCas } = await startHttps()
  await expect(dial(ENDPOINT, { url, serviceTls: { rootCas } })).rejects.toMatchObject({
    code: 'unreachable',
    cause: { code: 'ERR_TLS_CERT_ALTNAME_INVALID' },
  })
  await eventually(() => expect(listener.connectionCount).toBe(0))
})

test.each([
  ['after `connect` and `end`', 'ECONNRESET', (socket) => socket.connect().end('x')],
  ['after only `connect`', 'reset', (socket) => socket.connect().write('x')],
  ['after only `end`', 'reset', (socket) => socket.end('x')],
])('a reset %s has the code %s', async (_, code, step) => {
  const { url, dialUrl } = await startNode()
  const listener = await startListener(url)
  listener.on('connection', (connection) => connection.once('data', () => connection.destroy()))
  const socket = await dial(ENDPOINT, { url: dialUrl })
  step(socket)
  expect((await once(socket, 'error'))[0].code).toBe(code)
})
