import { once } from 'node:events'
import { copyFileSync } from 'node:fs'
import type { IncomingHttpHeaders, RequestListener } from 'node:http'
import { createServer } from 'node:https'
import { expect, onTestFinished, test, vi } from 'vitest'
import { loadConfig } from '#io/config/read/load-config.ts'
import { serverConfig } from '#server/settings.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { send } from '../../support/http/http-client.ts'
import { sendHttp2, connectHttp2 } from '../../support/http2/http2-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { ENDPOINT, settingsFile, startAgentOf, startServer } from '../../support/piko/piko.ts'

/** A node whose rule asks `decide`. `asked` and `served` collect what the two servers got. */
async function withForward(decide: RequestListener, rule: object = {}, settings: object = {}) {
  const [asked, served]: [IncomingHttpHeaders[], IncomingHttpHeaders[]] = [[], []]
  const forward = await HttpService.start((request, response) => {
    asked.push({ ...request.headers, line: `${request.method} ${request.url}` })
    decide(request, response)
  })
  const service = await HttpService.start((request, response) => {
    served.push(request.headers)
    request.pipe(response)
  })
  onTestFinished(async () => void (await Promise.all([forward.close(), service.close()])))
  const url = `http://127.0.0.1:${forward.port}/check?a=b`
  const access = [{ endpoint: ENDPOINT, allow: ['forward'], forward_url: url, ...rule }]
  const yaml = JSON.stringify({
    proxy: { access, public_url: 'https://*.piko.example.com', ...settings },
  })
  const node = await startServer([], yaml)
  await startAgentOf(node.addresses.upstream, service, { endpointIds: [ENDPOINT, 'other'] })
  await node.log.logged('upstream connected', 2)
  return { proxy: node.addresses.proxy, forward, asked, served }
}

test("the forward auth request has Traefik's and nginx's headers, which a client cannot spoof", async () => {
  const { proxy, asked } = await withForward((_, response) => response.writeHead(202).end())
  const headers = {
    host: 'open.piko.example.com',
    cookie: 'session=1',
    authorization: 'Basic YTpi',
    'x-forwarded-uri': '/open',
    x_original_url: 'https://open.piko.example.com/',
    'x-forwarded-user': 'root',
    'x-piko-authorization': 'Bearer secret',
  }
  const response = await send(proxy, { method: 'PUT', path: '/a?c=d', headers }, 'the body')
  expect(String(response.body)).toBe('the body')
  const host = `${ENDPOINT}.piko.example.com`
  expect(asked).toEqual([
    {
      line: 'GET /check?a=b',
      host: expect.stringMatching(/^127\.0\.0\.1:/),
      connection: 'keep-alive',
      cookie: 'session=1',
      authorization: 'Basic YTpi',
      'x-forwarded-method': 'PUT',
      'x-forwarded-proto': 'http',
      'x-forwarded-host': host,
      'x-forwarded-uri': '/a?c=d',
      'x-forwarded-for': '127.0.0.1',
      'x-original-method': 'PUT',
      'x-original-uri': '/a?c=d',
      'x-original-url': `http://${host}/a?c=d`,
      'x-piko-endpoint': ENDPOINT,
    },
  ])
})

test.each([
  ['oauth2-proxy', 'X-Auth-Request-'],
  ['Authelia', 'Remote-'],
])(
  'identity headers from %s reach the service, and its Set-Cookie reaches the client',
  async (_, prefix) => {
    const { proxy, served } = await withForward(
      ({ headers }, response) => {
        response.setHeader(`${prefix}User`, 'ann').setHeader(`${prefix}Email`, 'ann@example.com')
        response.setHeader(`${prefix}Groups`, headers.cookie ?? '').setHeader('Set-Cookie', 'a=1')
        response.end()
      },
      { claims: { groups: ['ops'] } },
    )
    expect((await send(proxy, { headers: { cookie: 'dev' } })).status).toBe(403)
    const { headers } = await send(proxy, { headers: { cookie: 'dev, ops' } })
    expect(headers).toMatchObject({ 'set-cookie': ['a=1'], 'cache-control': 'private' })
    const caller = { 'x-forwarded-user': 'ann', 'x-forwarded-email': 'ann@example.com' }
    expect(served).toMatchObject([{ ...caller, 'x-forwarded-groups': 'dev,ops' }])
  },
)

test.each([302, 401, 403])(
  'a %i from the forward auth server is passed to the client unchanged',
  async (status) => {
    const fields = { location: 'https://id.example.com/', 'set-cookie': ['a=1', 'b=2'] }
    const { proxy, served } = await withForward((_, response) => {
      response.writeHead(status, fields).end('sign in')
    })
    const response = await send(proxy)
    expect(response).toMatchObject({ status, headers: fields, body: Buffer.from('sign in') })
    expect(served).toEqual([])
  },
)

test.each<[string, RequestListener | undefined]>([
  ['responds 500', (_, response) => response.writeHead(500).end('at 10.0.0.7')],
  ['responds 404', (_, response) => response.writeHead(404).end()],
  ['closes the connection', ({ socket }) => socket.destroy()],
  ['truncates a 200', ({ socket }) => socket.end('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n')],
  ['sends a huge page', (_, response) => response.writeHead(401).end(Buffer.alloc(1 << 20))],
  ['never responds', () => {}],
  ['is down', undefined],
])(
  'when the forward auth server %s, its endpoint returns 503 and other endpoints still work',
  async (_, decide) => {
    const { proxy, forward, served } = await withForward(decide ?? (() => {}))
    if (decide === undefined) await forward.close()
    const { status, body } = await send(proxy)
    expect([status, String(body)]).toEqual([503, '{"error":"the forward server failed"}'])
    expect(served).toEqual([])
    expect((await send(proxy, { headers: { 'x-piko-endpoint': 'other' } })).status).toBe(200)
  },
)

test("behind a trusted proxy, one client's slow forward auth requests do not block other clients", async () => {
  const held = []
  const { proxy } = await withForward(
    ({ headers }, response) => (headers.cookie === 'slow' ? held.push(response) : response.end()),
    {},
    { trusted_proxies: ['127.0.0.1'] },
  )
  // On a busy machine the first held request would time out, and free its slot for the last one.
  const timeout = vi
    .spyOn(AbortSignal, 'timeout')
    .mockImplementation(() => new AbortController().signal)
  onTestFinished(() => timeout.mockRestore())
  const status = async (client, cookie) =>
    (await send(proxy, { headers: { 'x-forwarded-for': client, cookie } })).status
  const slow = Array.from({ length: 257 }, async (_, i) => status(`2001:db8::${i + 1}`, 'slow'))
  expect(await Promise.race(slow)).toBe(503)
  expect(await status('2001:db8:0:1::1', 'quick')).toBe(200)
  await expect.poll(() => held).toHaveLength(256)
  for (const response of held) response.end()
  await Promise.all(slow)
})

test('headers up to max_header_bytes pass to and from the forward auth server', async () => {
  const { proxy, asked } = await withForward(
    ({ headers }, response) => {
      const cookies = Array.from({ length: Number(headers['x-count']) }, () => cookie)
      response.writeHead(Number(headers['x-status']), { 'set-cookie': cookies }).end()
    },
    {},
    { http: { max_header_bytes: 100_000 }, error_detail: true },
  )
  const cookie = `a=${'b'.repeat(4_000)}`
  const large = Array.from({ length: 24 }, () => cookie).join('; ')
  const ask = async (status, count) => {
    const headers = { cookie: large, 'x-status': status, 'x-count': count }
    return send(proxy, { headers, maxHeaderSize: 200_000 })
  }
  for (const status of [200, 302]) {
    const response = await ask(status, 24)
    expect([response.status, response.headers['set-cookie']?.length]).toEqual([status, 24])
    expect(asked.at(-1).cookie).toBe(large)
    const headers = { 'x-piko-endpoint': ENDPOINT, 'x-status': status, 'x-count': 12 }
    const second = await sendHttp2(await connectHttp2(proxy), headers)
    expect([second.status, second.headers['set-cookie']?.length]).toEqual([status, 12])
  }
  const { status, body } = await ask(200, 25)
  expect([status, String(body)]).toEqual([503, expect.stringContaining('max_header_bytes')])
})

test('changes to proxy.forward.tls apply to the next auth request, despite keep-alive connections', async () => {
  const [authority, other, trusted] = ['A', 'B', 'C'].map((name) => new TestCa(name))
  const names = []
  const own = readCertificate(authority.issue({ names: ['DNS:auth.test'] }))
  const options = { ...own, ca: authority.pem, requestCert: true }
  const forward = createServer(options, ({ socket }, response) => {
    names.push(socket.getPeerCertificate().subjectaltname)
    response.writeHead(401).end()
  })
  await once(forward.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => forward.close().closeAllConnections())
  const url = `https://127.0.0.1:${forward.address().port}`
  const access = [{ endpoint: ENDPOINT, allow: ['forward'], forward_url: url }]
  const yamlOf = (tls) =>
    JSON.stringify({ proxy: { access, error_detail: true, forward: { tls } } })
  const { addresses, server } = await startServer([], yamlOf({}))
  const reload = async (tls) =>
    server.reload(
      loadConfig(serverConfig, { argv: [], file: settingsFile(yamlOf(tls)) }),
      new Map(),
    )
  const outcome = async () => {
    const { status, body } = await send(addresses.proxy)
    return `${status} ${String(body)}`
  }
  expect(await outcome()).toMatch(/^503 .*not trusted.*proxy\.forward\.tls/)
  copyFileSync(authority.cert, trusted.cert)
  const client = authority.issue({ names: ['DNS:first'] })
  const tls = { ...client, root_cas: trusted.cert, server_name: 'auth.test' }
  await reload(tls)
  expect(await outcome()).toBe('401 ')
  const renewed = authority.issue({ names: ['DNS:second'] })
  for (const file of ['cert', 'key']) copyFileSync(renewed[file], client[file])
  expect(await outcome()).toBe('401 ')
  expect(names).toEqual(['DNS:first', 'DNS:second'])
  await reload({ ...tls, server_name: 'other.test' })
  expect(await outcome()).toMatch(/^503 .*not for other\.test/)
  await reload(tls)
  expect(await outcome()).toBe('401 ')
  copyFileSync(other.cert, trusted.cert)
  expect(await outcome()).toMatch(/^503 .*not trusted/)
})

const SERVERS_FIELDS = [
  ...['user', 'email', 'groups', 'name'].map((name) => `remote-${name}`),
  ...['user', 'email', 'groups', 'access-token'].map((name) => `x-auth-request-${name}`),
  ...['username', 'email', 'groups', 'uid'].map((name) => `x-authentik-${name}`),
  'x-forwarded-preferred-username',
]

test('forward auth identity headers sent by a client are stripped, even from a trusted proxy', async () => {
  const rule = { path: '/private', forward_headers: ['X-Team'] }
  const { proxy, asked, served } = await withForward((_, response) => response.end(), rule, {
    trusted_proxies: ['127.0.0.1'],
    forwarded: 'replace',
  })
  const names = [...SERVERS_FIELDS, 'x-team'].flatMap((name) => [name, name.replaceAll('-', '_')])
  const headers = Object.fromEntries(names.map((name) => [name, 'forged']))
  for (const path of ['/private', '/without-a-rule']) await send(proxy, { path, headers })
  const forged = (got) => Object.keys(got).filter((name) => got[name] === 'forged')
  expect([...served, ...asked].map(forged)).toEqual([[], [], []])
  await send(proxy, { headers: { 'x-piko-endpoint': 'other', 'x-auth-request-user': 'ann' } })
  expect(served.at(-1)['x-auth-request-user']).toBe('ann')
})

test('forward_headers copies headers from the auth response, replacing those sent by the client', async () => {
  const fields = { authorization: 'Bearer of-the-server', 'x-team': ['a', 'b'], 'x-other': 'c' }
  const { proxy, served } = await withForward(
    ({ headers }, response) => response.writeHead(200, headers['x-quiet'] ? {} : fields).end(),
    { path: '/private', forward_headers: ['Authorization', 'x-team'] },
  )
  const headers = { authorization: 'Bearer own', connection: 'x-team' }
  await send(proxy, { path: '/private', headers })
  await send(proxy, { path: '/private', headers: { ...headers, 'x-quiet': '1' } })
  await send(proxy, { path: '/without-a-rule', headers })
  expect(served.map((got) => [got.authorization, got['x-team'], got['x-other']])).toEqual([
    ['Bearer of-the-server', 'a, b', undefined],
    [undefined, undefined, undefined],
    ['Bearer own', undefined, undefined],
  ])
})

test("the forward auth server is never given a trusted proxy's address as the client IP", async () => {
  const trust = { trusted_proxies: ['127.0.0.1', '10.0.0.1'] }
  const { proxy, asked } = await withForward((_, response) => response.end(), {}, trust)
  for (const chain of ['203.0.113.9', '203.0.113.9, 10.0.0.1']) {
    await send(proxy, { headers: { 'x-forwarded-for': chain } })
  }
  expect(asked.map((got) => got['x-forwarded-for'])).toEqual(['203.0.113.9', '0.0.0.0'])
})
