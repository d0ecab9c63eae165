import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { type ClientHttp2Session, connect, type OutgoingHttpHeaders } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { describe, expect, onTestFinished, test } from 'vitest'
import { TestCa } from '../support/tls/certificates.ts'
import { send } from '../support/http/http-client.ts'
import { startHaproxy, startNginx, whyNoProgram } from '../support/servers/other-proxies.ts'
import { ENDPOINT, startAgent, startServer } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** One client's requests to a real HTTP/2 server do not affect other clients. */

const authority = new TestCa()
const { cert, key } = authority.issue()

const SERVERS = {
  nginx: async (port: number, more = '') =>
    startNginx('ssl http2', [
      `ssl_certificate ${cert}; ssl_certificate_key ${key}; client_body_buffer_size 1m; ${more}`,
      `location / { proxy_pass http://127.0.0.1:${port}; proxy_buffering off; }`,
      'location /discard { return 200; }',
    ]),
  haproxy: async (port: number) => {
    writeFileSync(`${cert}.both`, Buffer.concat([readFileSync(cert), readFileSync(key)]))
    return startHaproxy(`ssl crt ${cert}.both alpn h2,http/1.1`, [
      'mode http',
      'http-request return status 200 if { path /discard }',
      `server origin 127.0.0.1:${port}`,
    ])
  },
}

/** The server is in front of an origin that holds its response to `/held`. */
async function start(startService) {
  const origin = createServer((request, response) => {
    if (request.url === '/held') origin.emit('held', response)
    else request.resume().on('end', () => response.end())
  })
  const held = once(origin, 'held')
  await once(origin.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => origin.close().closeAllConnections())
  const service = await startService((origin.address() as AddressInfo).port)
  const node = await startServer()
  const flags = ['--tls.root-cas', authority.cert]
  await startAgent(node.addresses.upstream, service, { scheme: 'https://', flags })
  await node.log.logged('upstream connected')
  const { proxy } = node.addresses
  const session = connect(`http://127.0.0.1:${proxy.port}`)
  onTestFinished(() => session.destroy())
  return { proxy, held, session }
}

/** A POST that insists on HTTP/2 at the service. Resolves with its status. */
async function post(
  session: ClientHttp2Session,
  headers: OutgoingHttpHeaders,
  { bytes = 2, trailers = undefined as OutgoingHttpHeaders | undefined } = {},
) {
  const head = { ':method': 'POST', 'x-piko-endpoint': ENDPOINT, te: 'trailers', ...headers }
  const stream = session.request(head, { waitForTrailers: trailers !== undefined })
  let status
  stream.on('response', (response) => (status = response[':status'])).on('error', () => {})
  stream.on('wantTrailers', () => stream.sendTrailers(trailers ?? {}))
  await new Promise((resolve) => stream.end(Buffer.alloc(bytes)).resume().on('close', resolve))
  return status
}

const SHORT = { 'content-length': '2' }
const GRPC = { 'content-type': 'application/grpc' }
const MANY = Object.fromEntries(Array.from({ length: 250 }, (_, i) => [`x-${i}`, 'a']))
const TRAILERS = { trailers: { 'x-sum': '7' } }

const DISRUPTIVE_REQUESTS = {
  'a cookie of 20 kB': async (session) => post(session, { ...SHORT, cookie: 'Zq7X'.repeat(5_000) }),
  '250 headers': async (session) => post(session, { ...SHORT, ...MANY }),
  trailers: async (session) => post(session, SHORT, TRAILERS),
  'trailers in a gRPC call': async (session) => post(session, GRPC, TRAILERS),
  '12 MB of short bodies that are discarded': async (session) => {
    for (let i = 0; i < 400; i++) {
      await post(session, { ':path': '/discard', 'content-length': '30000' }, { bytes: 30_000 })
    }
  },
}

describe.each(['nginx', 'haproxy'] as const)('shared HTTP/2 connection to %s', (program) => {
  skipTestsIf(whyNoProgram(program))

  test.each(Object.keys(DISRUPTIVE_REQUESTS))(
    'an in-flight request still completes when another client sends %s',
    async (name) => {
      const { proxy, held, session } = await start(SERVERS[program])
      // A POST, because the agent would send a GET again.
      const other = send(proxy, { method: 'POST', path: '/held', headers: { te: 'trailers' } })
      const [response] = await held
      await DISRUPTIVE_REQUESTS[name](session)
      response.end('whole')
      expect(String((await other).body)).toBe('whole')
    },
  )
})

describe('nginx with a low keepalive_requests limit', () => {
  skipTestsIf(whyNoProgram('nginx'))

  test('uploads that are too large to retry do not fail when nginx recycles its connections', async () => {
    const { session } = await start(async (port) => SERVERS.nginx(port, 'keepalive_requests 3;'))
    const upload = async () => post(session, { 'content-length': '200000' }, { bytes: 200_000 })
    for (let round = 0; round < 5; round++) {
      const statuses = await Promise.all(Array.from({ length: 8 }, upload))
      expect(new Set(statuses)).toEqual(new Set([200]))
    }
  })
})
