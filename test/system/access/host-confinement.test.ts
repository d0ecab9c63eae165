import { expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { reload, startAgentOf, startServer } from '../../support/piko/piko.ts'

const key = makeSigningKey('HS256')
const upstream = { auth: { hmac_secret_key: key.verifier } }
const CONFINED = { forwarded: 'strict', confine_host: true }
const PUBLIC = { ...CONFINED, public_url: 'https://*.piko.test' }

/** Starts a node, and a service that echoes the request headers and redirects to its own host. */
async function startEcho(settings) {
  const service = await HttpService.start(({ headers }, response) => {
    response.setHeader('Location', `http://${headers.host}/next`).end(JSON.stringify(headers))
  })
  onTestFinished(async () => service.close())
  const node = await startServer([], JSON.stringify(settings))
  let tunnelCount = 0
  return {
    node,
    expose: async (endpointIds, options = {}) => {
      await startAgentOf(node.addresses.upstream, service, { endpointIds, ...options })
      await node.log.logged('upstream connected', (tunnelCount += endpointIds.length))
    },
    call: async (url, endpoint = '', headers = {}) => {
      const [host, path = ''] = url.split('/')
      const response = await send(node.addresses.proxy, {
        path: `/${path}`,
        headers: { host, 'x-piko-endpoint': endpoint, ...headers },
      })
      return { ...JSON.parse(String(response.body)), location: response.headers.location }
    },
  }
}

test('a service receives only hosts that belong to its endpoint', async () => {
  const hosts = [
    { host: 'shop.test', endpoint: 'www' },
    { host: '*.old.test', endpoint: '{1}' },
    { host: 'taken.piko.test', endpoint: 'wiki' },
    { host: 'paths.test', endpoint: 'www' },
    { host: 'paths.test', path: '/wiki', endpoint: 'wiki' },
  ]
  const { expose, call } = await startEcho({ proxy: { ...PUBLIC, hosts }, upstream })
  const flags = ['--connect.token', await signToken(key, { piko: { hosts: ['*.claimed.test'] } })]
  await expose(['www', 'taken', 'no.label'], { flags })
  await expose(['wiki'], { flags, settings: { hosts: ['*.claimed.test'] } })
  for (const [url, endpoint, expected] of [
    ['www.piko.test', '', 'www.piko.test'],
    ['www.piko.test:443', '', 'www.piko.test:443'],
    ['WWW.piko.test.:8081', '', 'www.piko.test'],
    ['www.elsewhere.test', '', 'www.piko.test'],
    ['wiki.piko.test', 'www', 'www.piko.test'],
    ['[::1]:8000', 'www', 'www.piko.test'],
    ['shop.test', '', 'shop.test'],
    ['shop.test', 'www', 'shop.test'],
    ['shop.test', 'wiki', 'wiki.piko.test'],
    ['www.old.test', '', 'www.old.test'],
    ['wiki.old.test', 'www', 'www.piko.test'],
    ['a.claimed.test', '', 'a.claimed.test'],
    ['a.claimed.test', 'www', 'www.piko.test'],
    ['%61.claimed.test', '', 'wiki.piko.test'],
    ['paths.test/wiki', '', 'paths.test'],
    ['paths.test/wiki', 'www', 'www.piko.test'],
    ['taken.piko.test', 'taken', 'taken'],
    ['piko.test', 'no.label', 'no.label'],
  ]) {
    const { host, 'x-forwarded-host': forwarded } = await call(url, endpoint)
    expect([url, endpoint, host, forwarded]).toEqual([url, endpoint, expected, expected])
  }
})

test("a tenant's service never receives the host of another namespace", async () => {
  const { node, expose, call } = await startEcho({ proxy: PUBLIC, upstream })
  for (const body of [{ id: 'acme', domains: ['acme.test', 'acme.example'] }, { id: 'globex' }]) {
    await new ApiClient(node).get('createTenant', { body })
    const token = await signToken(key, { piko: { tenant_id: body.id } })
    await expose(['www'], { flags: ['--connect.token', token] })
  }
  const getHost = async (url, tenant) => (await call(url, '', { 'x-piko-tenant-id': tenant })).host
  expect(await getHost('www.acme.example', '')).toBe('www.acme.example')
  expect(await getHost('www.piko.test', 'acme')).toBe('www.acme.test')
  expect(await getHost('www.acme.test', 'globex')).toBe('www')
})

test("a trusted proxy cannot name a host, and an agent's host_header wins", async () => {
  const { expose, call } = await startEcho({ proxy: { ...PUBLIC, trusted_proxies: ['127.0.0.1'] } })
  await expose(['www'], { settings: { host_header: 'site.internal' } })
  const forged = { 'x-forwarded-host': 'wiki', forwarded: 'host=wiki', 'x-original-host': 'wiki' }
  const received = await call('wiki.piko.test', 'www', forged)
  expect(received).toMatchObject({ host: 'site.internal', 'x-forwarded-host': 'www.piko.test' })
  expect(JSON.stringify(received)).not.toContain('wiki')
})

test('without a public URL the host is the ID, and redirects and WebDAV still work', async () => {
  const { node, expose, call } = await startEcho({})
  await expose(['www'])
  expect(await call('piko:8000', 'www')).toMatchObject({ host: 'piko:8000' })
  await reload(node, { proxy: CONFINED })
  expect(await call('piko:8000', 'www', { destination: 'http://piko:8000/b' })).toMatchObject({
    host: 'www',
    destination: 'http://www/b',
    location: 'http://piko:8000/next',
  })
})

test('confine_host is refused without strict mode', async () => {
  await expect(startServer(['--proxy.confine-host', '--proxy.forwarded=append'])).rejects.toThrow(
    'forwarded: strict',
  )
})

const RULE = { endpoint: 'other', allow: [] }
const FORGED = { 'x-forwarded-user': 'admin' }

test.each([
  ['no access control', {}, 'billing.test', 'admin'],
  ['a rule', { access: [RULE] }, 'www', undefined],
  [
    'a rule and confine_host off',
    { access: [RULE], confine_host: false },
    'billing.test',
    undefined,
  ],
  ['a rule and another mode', { access: [RULE], forwarded: 'replace' }, 'billing.test', 'admin'],
  ['only confine_host', { confine_host: true }, 'www', undefined],
  ['proxy.auth', { auth: upstream.auth }, 'www', undefined],
])('the defaults for hosts and identity headers with %s', async (_, proxy, host, user) => {
  const { expose, call } = await startEcho({ proxy: { ...proxy, trusted_proxies: ['127.0.0.1'] } })
  await expose(['www'])
  const headers = { ...FORGED, authorization: `Bearer ${await signToken(key, {})}` }
  const received = await call('billing.test', 'www', headers)
  expect([received.host, received['x-forwarded-user']]).toEqual([host, user])
})

test('by default, a node without a public URL keeps a host that starts with the endpoint', async () => {
  const proxy = { access: [RULE], hosts: [{ host: 'www.taken.test', endpoint: 'wiki' }] }
  const { node, expose, call } = await startEcho({ proxy })
  await expose(['www'])
  for (const [url, expected] of [
    ['www.localhost:8000', 'www.localhost:8000'],
    ['WWW.example.com.', 'www.example.com'],
    ['wiki.example.com', 'www'],
    ['www.taken.test', 'www'],
    ['www.%61.test', 'www'],
  ])
    expect([url, (await call(url, 'www')).host]).toEqual([url, expected])
  await reload(node, { proxy: { ...proxy, confine_host: true } })
  expect(await call('www.localhost:8000')).toMatchObject({ host: 'www' })
})

test('by default, a node with a public URL keeps only its own hosts', async () => {
  const { expose, call } = await startEcho({
    proxy: { access: [RULE], public_url: PUBLIC.public_url },
  })
  await expose(['www'])
  expect(await call('www.elsewhere.test')).toMatchObject({ host: 'www.piko.test' })
})

test('the command or reload that adds the first rule says what else changes', async () => {
  const { node, expose, call } = await startEcho({})
  await expose(['www'])
  const api = new ApiClient(node)
  const put = async (name) =>
    api.get('putAccessRule', { params: { name }, body: { ...RULE, endpoint: name } })
  const { warnings: notices } = await put('a')
  expect(notices).toEqual([
    expect.stringContaining('proxy.forwarded defaults to strict'),
    expect.stringContaining('proxy.confine_host: false'),
  ])
  expect((await put('b')).warnings).toBeUndefined()
  expect(await call('billing.test', 'www')).toMatchObject({ host: 'www' })

  const other = await startServer()
  await reload(other, { proxy: { access: [RULE] } })
  await other.log.logged(notices[0])
})
