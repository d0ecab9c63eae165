import type { IncomingHttpHeaders, RequestListener } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { send } from '../support/http-client.ts'
import { HttpService } from '../support/http-service.ts'
import { ENDPOINT, startAgentOf, startServer } from '../support/piko.ts'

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

test('the server is asked as by Traefik and nginx, and no client speaks for Piko', async () => {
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
])('the caller that %s names reaches the service, and its cookie the client', async (_, prefix) => {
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
})

test.each([302, 401, 403])('the client gets a %i as the server sent it', async (status) => {
  const fields = { location: 'https://id.example.com/', 'set-cookie': ['a=1', 'b=2'] }
  const { proxy, served } = await withForward((_, response) => {
    response.writeHead(status, fields).end('sign in')
  })
  const response = await send(proxy)
  expect(response).toMatchObject({ status, headers: fields, body: Buffer.from('sign in') })
  expect(served).toEqual([])
})

test.each<[string, RequestListener | undefined]>([
  ['responds 500', (_, response) => response.writeHead(500).end('at 10.0.0.7')],
  ['responds 404', (_, response) => response.writeHead(404).end()],
  ['closes the connection', ({ socket }) => socket.destroy()],
  ['breaks off a 200', ({ socket }) => socket.end('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n')],
  ['sends a huge page', (_, response) => response.writeHead(401).end(Buffer.alloc(1 << 20))],
  ['never responds', () => {}],
  ['is down', undefined],
])('while the server %s, its endpoint is closed and others go on', async (_, decide) => {
  const { proxy, forward, served } = await withForward(decide ?? (() => {}))
  if (decide === undefined) await forward.close()
  const { status, body } = await send(proxy)
  expect([status, String(body)]).toEqual([503, '{"error":"the forward server failed"}'])
  expect(served).toEqual([])
  expect((await send(proxy, { headers: { 'x-piko-endpoint': 'other' } })).status).toBe(200)
})

test('behind a trusted proxy, the slow questions of one client keep no other out', async () => {
  const held = []
  const { proxy } = await withForward(
    ({ headers }, response) => (headers.cookie === 'slow' ? held.push(response) : response.end()),
    {},
    { trusted_proxies: ['127.0.0.1'] },
  )
  const status = async (client, cookie) =>
    (await send(proxy, { headers: { 'x-forwarded-for': client, cookie } })).status
  const slow = Array.from({ length: 257 }, async (_, i) => status(`2001:db8::${i + 1}`, 'slow'))
  expect(await Promise.race(slow)).toBe(503)
  expect(await status('2001:db8:0:1::1', 'quick')).toBe(200)
  await expect.poll(() => held).toHaveLength(256)
  for (const response of held) response.end()
  await Promise.all(slow)
})
