import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { readDialError } from '#io/net/outbound/dial-error.ts'
import { fetchAccountInfo, fetchEndpointStatus, fetchLoginInfo } from '#sdk/connect/node-queries.ts'
import { dial, serve } from '#sdk/index.ts'
import { adminPage, waitForEndpoint } from '../../support/piko/cluster.ts'
import {
  enrollAt,
  makeJoinKey,
  startEnrollingNode,
  UPSTREAM_SECRET,
} from '../../support/piko/enrollment.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { reload, startAgent, startNetworkAgent, startTcpAgent } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { startNode } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { makeSigningKey, publicJwk, signToken } from '../../support/auth/token-keys.ts'

const AUTH = [`--proxy.auth.hmac-secret-key=${UPSTREAM_SECRET}`]
const SHARING = [...AUTH, '--sharing.enabled=true']
const RESERVED = '403: endpoint is reserved for an account'
const PUBLIC = 'public-ann--web'
const PRIVATE = 'private-ann--web'

async function createToken(flags) {
  const { stdout } = await runPiko(`token create --key ${UPSTREAM_SECRET} ${flags}`)
  return stdout.trim()
}

const ann = await createToken('--user ann')
const bob = await createToken('--user bob')
/** Has no endpoint list, like the Go Piko's tokens. */
const broad = await signToken(
  { algorithm: 'HS256', privateKey: Buffer.from(UPSTREAM_SECRET) },
  { sub: 'fleet', piko: { hosts: ['*'] } },
)

async function share({ url }, endpointId, token, options = {}) {
  const listener = await serve(endpointId, () => new Response(endpointId), {
    url,
    token,
    tunnels: 1,
    ...options,
  })
  onTestFinished(async () => listener.shutdown())
  return listener
}

async function visit(node, endpointId, { token, ...options } = {}) {
  const fields = {
    host: `${endpointId}.example.com`,
    ...(token && { authorization: `Bearer ${token}` }),
  }
  return tryAccess(node.addresses.proxy, { fields, ...options })
}

const getStatus = async (...args) => (await visit(...args)).status
const toTarget = ({ url }, token) => ({ url, token, connectTimeoutMs: 10_000 })
const setSharing = async (node, enabled) => reload(node, { sharing: { enabled } }, AUTH)

test('only an account can listen on its names, until it is revoked', async () => {
  const node = await startEnrollingNode('n1', SHARING)
  await expect(share(node, PUBLIC, bob)).rejects.toThrow('endpoint not permitted')
  const device = enrollAt(node.url, 'public-ann', await makeJoinKey(node, { names: '*' }))
  for (const [endpointId, token] of [
    [PUBLIC, device],
    [PUBLIC, broad],
    [PRIVATE, broad],
    ['PUBLIC-ann--web', broad],
    ['public---web', broad],
    [PUBLIC, await createToken(`--listen public-*,public-ann-*,${PUBLIC}`)],
    ['public-Ann--web', await createToken('--listen public-Ann--*')],
  ])
    await expect(share(node, endpointId, token)).rejects.toThrow(RESERVED)
  const service = await runPiko(`service create ${PUBLIC} --via lan --target db:80 ${atNode(node)}`)
  expect(service.stderr).toContain('is reserved for a user')

  await share(node, 'public-api', broad, { hosts: ['*.example.com', `${PUBLIC}.example.com`] })
  const listener = await share(node, PUBLIC, ann)
  await expect
    .poll(async () => (await visit(node, 'www', { token: broad })).body)
    .toBe('public-api')
  await expect.poll(async () => (await visit(node, PUBLIC.toUpperCase())).body).toBe(PUBLIC)

  const failed = once(listener, 'error')
  await runPiko(`token revoke --sub ann ${atNode(node)}`)
  expect(await failed).toMatchObject([{ message: '401: revoked token' }])
  await expect(fetchAccountInfo(toTarget(node, ann))).rejects.toThrow('401: revoked token')
})

test.each([true, false])(
  'a tenant cannot publish an account name (namespaces: %s)',
  async (isNamespaced) => {
    const tenants = [{ id: 'acme', auth: { hmac_secret_key: UPSTREAM_SECRET } }]
    const yaml = JSON.stringify({ upstream: { tenants, tenant_namespaces: isNamespaced } })
    const target = { ...toTarget(await startNode(SHARING, yaml), ann), tenantId: 'acme' }
    const outcome = await fetchEndpointStatus(target, PUBLIC).then(
      ({ access }) => access,
      ({ message }) => message,
    )
    expect(outcome).toBe(isNamespaced ? 'restricted' : RESERVED)
  },
)

test('private names need a token, API rules override the public rule, and the status says so', async () => {
  const tcpPorts = [{ bind_addr: '127.0.0.1:0', endpoint: 'private-ann--22', public: true }]
  const proxy = { public_url: 'http://*.example.com', tcp_ports: tcpPorts }
  const node = await startEnrollingNode('n1', SHARING, JSON.stringify({ proxy }))
  const query = async (endpointId) => fetchEndpointStatus(toTarget(node, ann), endpointId)
  expect(await query(PUBLIC)).toEqual({
    url: `http://${PUBLIC}.example.com`,
    access: 'public',
    access_description: 'anyone with the URL',
    listeners: 0,
    certificate: 'none',
    time_ms: expect.any(Number),
  })
  await expect(query('public-bob--web')).rejects.toThrow('endpoint not permitted')
  expect(await query('private-ann--22')).toMatchObject({ access: 'mixed' })
  await share(node, PUBLIC, ann)
  await share(node, PRIVATE, ann)
  await expect
    .poll(async () => query(PRIVATE))
    .toMatchObject({ access: 'restricted', listeners: 1 })
  for (const options of [
    {},
    { upgrade: true },
    { upgrade: true, path: `/_piko/v1/tcp/${PRIVATE}` },
  ]) {
    expect(await getStatus(node, PRIVATE, options)).toBe(401)
    expect(await getStatus(node, PRIVATE, { ...options, token: bob })).toBe(401)
  }
  await expect.poll(async () => getStatus(node, PRIVATE, { token: ann })).toBe(200)

  const piko = async (line) => runPiko(`${line} ${atNode(node)}`)
  expect((await piko('rule list')).stdout).toContain('public-*--*')
  expect((await piko(`rule explain http://${PUBLIC}.example.com`)).stdout).toContain(
    'sharing.enabled',
  )
  const setRule = `rule set zzz --endpoint ${PUBLIC} --allow token`
  for (const [line, access, status] of [
    [setRule, 'restricted', 401],
    [`${setRule} --path /admin`, 'mixed', 200],
    [`endpoint block ${PUBLIC}`, 'blocked', 403],
  ]) {
    expect(await piko(line)).toMatchObject({ code: 0 })
    await expect.poll(async () => query(PUBLIC)).toMatchObject({ access })
    await expect.poll(async () => getStatus(node, PUBLIC)).toBe(status)
  }
})

test('nothing is public until the operator opts in, which disconnects other listeners', async () => {
  const node = await startEnrollingNode('n1', AUTH)
  await share(node, PUBLIC, ann)
  const failed = once(await share(node, 'public-api--v2', broad), 'error')
  await runPiko(`service create public-db--1 --via lan --target db:80 ${atNode(node)}`)
  expect(await getStatus(node, PUBLIC)).toBe(401)
  await setSharing(node, true)
  await node.log.entry(
    'sharing.enabled matches existing endpoints: listeners without the account are ' +
      'disconnected, and the remaining public-*--* endpoints become public',
    ({ endpoints }) => endpoints === `${PUBLIC}, public-api--v2`,
  )
  expect(await failed).toMatchObject([{ message: RESERVED }])
  expect(await getStatus(node, PUBLIC)).toBe(200)
  expect(await getStatus(node, 'public-db--1')).toBe(403)
  await setSharing(node, false)
  expect(await getStatus(node, PUBLIC)).toBe(401)
})

test(
  'reserved names are not routed to a node that lacks the reservation',
  { tags: 'slow' },
  async () => {
    const first = await startEnrollingNode('n1', [...SHARING, '--proxy.hold=0'])
    const join = `--cluster.join=127.0.0.1:${first.addresses.gossip.port}`
    const second = await startEnrollingNode('n2', [...AUTH, join])
    for (const [endpointId, options] of [
      [PUBLIC, {}],
      ['public-ann--weighted', { weight: 5 }],
    ]) {
      await share(second, endpointId, ann, options)
      await waitForEndpoint(first, 'n2', { endpointId })
      expect(await getStatus(first, endpointId)).toBe(502)
    }
    await expect
      .poll(async () => JSON.stringify(await first.api.get('listProblems')))
      .toContain(PUBLIC)
    await setSharing(second, true)
    await expect.poll(async () => getStatus(first, PUBLIC)).toBe(200)
    await share(first, 'public-bob--web', bob)
    await expect.poll(async () => getStatus(second, 'public-bob--web')).toBe(200)
  },
)

test('the queries work through the shared proxy port', async () => {
  const provider = {
    issuer: 'http://127.0.0.1:1',
    audience: 'piko',
    client_id: 'cli',
    scopes: ['openid'],
  }
  const keys = `${makeStateDir()}/jwks.json`
  writeFileSync(keys, JSON.stringify({ keys: [publicJwk(makeSigningKey('ES256'))] }))
  const issuers = [
    {
      ...provider,
      jwks_url: `file://${keys}`,
      mappings: [{ claims: { sub: '*' }, account: 'email' }],
    },
  ]
  const upstream = { share_proxy_port: true, public_url: 'http://localhost', auth: { issuers } }
  const node = await startEnrollingNode('n1', SHARING, JSON.stringify({ upstream }))
  const target = toTarget({ url: `http://localhost:${node.addresses.proxy.port}` }, ann)
  expect(await fetchLoginInfo(target)).toEqual({ proxy_url: 'http://localhost', oidc: provider })
  expect(await fetchAccountInfo(target)).toEqual({
    subject: 'ann',
    authentication: true,
    sharing: true,
    public_prefix: 'public-ann--',
    private_prefix: 'private-ann--',
    shares: [],
    shares_total: 0,
  })
  expect(await fetchEndpointStatus(target, PUBLIC)).toMatchObject({ access: 'public' })
  expect(await fetchLoginInfo({ ...target, url: `${node.url}/unknown` })).toBeUndefined()
})

test('a node without authentication reports that private names are public', async () => {
  const target = toTarget(await startNode())
  expect(await fetchAccountInfo(target)).toEqual({ authentication: false, sharing: false })
  expect(await fetchEndpointStatus(target, PRIVATE)).toMatchObject({ access: 'public' })
})

test('an account name revokes its owner, and a write that misses leads with a warning', async () => {
  const node = await startEnrollingNode('n1', SHARING)
  const piko = async (line) => runPiko(`${line} ${atNode(node)}`)
  const account = 'ann-lee-popy644c25oakaoz'
  const token = await createToken('--user Ann.Lee@example.com')
  const failed = once(await share(node, `public-${account}--web`, token), 'error')
  await share(node, PUBLIC, await createToken('--user bob --listen public-ann--*'))
  await expect
    .poll(async () => JSON.parse((await piko('tunnel list -o json')).stdout))
    .toHaveLength(2)
  for (const [line, warning] of [
    ['token revoke --sub ann-lee', 'no open tunnel or connection matches "ann-lee"'],
    ['token revoke --jti 7', 'no open tunnel or connection matches "7"'],
    ['token revoke --sub public-bob--*', 'did you mean --sub bob?'],
    ['token revoke --sub ann', 'revoke these subjects: "bob"'],
    ['endpoint block public-ann--*', 'piko token revoke --sub ann'],
    ['endpoint block public-ann--typo', 'piko token revoke --sub ann'],
  ]) {
    const { code, stdout, stderr } = await piko(line)
    expect([code, stderr.split('\n')[0]]).toEqual([0, expect.stringContaining(warning)])
    expect(stdout).toMatch(/^(revocation|block) stored/)
  }
  expect(await getStatus(node, PUBLIC)).toBe(200)
  expect(await piko(`token revoke --sub ${account}`)).toMatchObject({
    stdout: expect.stringMatching(/^tokens revoked/),
    stderr: expect.stringContaining('does not cover'),
  })
  expect(await failed).toMatchObject([{ message: '401: revoked token' }])
})

test("a blocked endpoint's agent is told when the block expires", async () => {
  const node = await startEnrollingNode('n1', SHARING)
  await runPiko(`endpoint block ${PUBLIC} ${atNode(node)}`)
  const url = `${node.url}/piko/v1/upstream/${PUBLIC}`.replace('http', 'ws')
  const socket = new WebSocket(url, { headers: { authorization: `Bearer ${ann}` } })
  const [, response] = await once(
    socket.on('error', () => {}),
    'unexpected-response',
  )
  expect((await readDialError(response)).message).toMatch(/blocked \(until 2.*Z\)$/)
})

test('piko whoami shows only my shares, and piko account list shows all accounts', async () => {
  const node = await startEnrollingNode('n1', [...SHARING, '--proxy.public-url=http://*.a.test'])
  const env = { XDG_CONFIG_HOME: makeStateDir() }
  expect((await runPiko('whoami', { env })).stderr).toContain('not logged in')
  const tokenFile = `${env.XDG_CONFIG_HOME}.token`
  writeFileSync(tokenFile, ann)
  await runPiko(`login ${node.url} --token-file ${tokenFile}`, { env })
  await share(node, PUBLIC, ann, { tunnels: 2 })
  await share(node, PRIVATE, ann)
  await share(node, 'public-bob--web', bob)
  await share(node, 'pump--ssh', broad)
  const json = async (line, context) =>
    JSON.parse((await runPiko(`${line} -o json`, context)).stdout)
  await expect
    .poll(async () => json(`account list ${atNode(node)}`))
    .toEqual([
      { account: 'ann', subjects: ['ann'], shares: [PRIVATE, PUBLIC] },
      { account: 'bob', subjects: ['bob'], shares: ['public-bob--web'] },
    ])
  expect((await runPiko('whoami', { env, columns: 80 })).stdout).toMatch(
    /account: +ann\n.*in 24h.*private-ann--web.a.test\n +http:..public-ann--web.a.test\n$/s,
  )
  expect(await json('whoami', { env: { PIKO_URL: node.url, PIKO_TOKEN: bob } })).toMatchObject({
    account: 'bob',
    shares: [{ endpoint_id: 'public-bob--web' }],
  })
  const tcpShare = { endpointId: 'private-ann--db', flags: [`--connect.token=${ann}`] }
  await startTcpAgent(node.addresses.upstream, node.addresses.admin, tcpShare)
  await expect
    .poll(async () => (await runPiko('whoami', { env })).stdout)
    .toContain('piko forward private-ann--db <port>')
  expect(
    await runPiko('whoami', { env: { PIKO_URL: node.url, PIKO_TOKEN: 'a.b.c' } }),
  ).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/rejected your login.*invalid token/),
  })
})

test('sharing.http_only keeps HTTP and WebSockets, and rejects TCP, TLS and networks', async () => {
  const flags = [...SHARING, '--proxy.tls.passthrough=unauthenticated']
  const node = await startEnrollingNode('n1', flags)
  const { proxy, upstream } = node.addresses
  const service = await HttpService.start((_, response) => response.end())
  onTestFinished(async () => service.close())
  new WebSocketServer({ server: service.server }).on('connection', (socket) =>
    socket.on('error', () => {}),
  )
  const target = `127.0.0.1:${service.port}`
  const [tcp, tls, lan] = ['tcp', 'tls', 'lan'].map((name) => `public-ann--${name}`)
  const asAnn = (endpointId) => ({ endpointId, flags: [`--connect.token=${ann}`] })
  await startAgent(upstream, service, asAnn(PUBLIC))
  await startTcpAgent(upstream, service, asAnn(tcp))
  await startTcpAgent(upstream, service, asAnn(PRIVATE))
  await startTcpAgent(upstream, service, { ...asAnn(tls), protocol: 'tls' })
  await startTcpAgent(upstream, service, { ...asAnn('private-ann--tls'), protocol: 'tls' })
  await startNetworkAgent(upstream, [target], asAnn(lan))
  const url = `http://127.0.0.1:${proxy.port}`
  const opens = async (id, options) =>
    dial(id, { url, ...options }).then(
      (connection) => Boolean(connection.destroy()),
      () => false,
    )
  // The service reports a ClientHello as an invalid request.
  const passesTls = async (id = tls) => {
    let hasArrived = false
    service.server.once('clientError', (error, socket) => {
      hasArrived = error.code === 'HPE_INVALID_METHOD'
      socket.destroy()
    })
    await once(connect({ ...proxy, servername: `${id}.example.com` }), 'error')
    return hasArrived
  }
  const tryAll = async () => [await passesTls(), await opens(tcp), await opens(lan, { target })]
  const getWarnings = async () =>
    JSON.parse((await adminPage(node, '/status/node')).text).rule_warnings
  await expect.poll(tryAll).toEqual([true, true, true])
  expect(await getWarnings()).toEqual([expect.stringContaining('set sharing.http_only')])

  await reload(node, { sharing: { http_only: true } }, [
    ...flags,
    `--upstream.auth.hmac-secret-key=${UPSTREAM_SECRET}`,
  ])
  await expect.poll(tryAll).toEqual([false, false, false])
  expect(await getWarnings()).toEqual([])
  expect(await getStatus(node, PUBLIC)).toBe(200)
  expect(await getStatus(node, PUBLIC, { upgrade: true })).toBe(101)
  expect(await opens(PRIVATE, { token: ann })).toBe(true)

  expect(await fetchEndpointStatus(toTarget(node, ann), 'private-ann--tls')).toMatchObject({
    access: 'restricted',
    listeners: expect.toSatisfy(Boolean),
  })
  expect(await passesTls('private-ann--tls')).toBe(false)
  await runPiko(`rule set tls --endpoint private-ann--tls --allow public ${atNode(node)}`)
  await expect.poll(async () => passesTls('private-ann--tls')).toBe(true)
  expect(await getWarnings()).toEqual([])

  const rate = `rule set rate --endpoint public-*--* --allow public --rate 100/s ${atNode(node)}`
  expect((await runPiko(`${rate} --yes`)).stderr).toMatch(/WARNING.*sharing.http_only.*--path.\n/s)
  expect(await getWarnings()).toEqual([expect.stringContaining('sharing.http_only does not apply')])
  expect((await adminPage(node, '/status/node')).text).not.toContain('rule-unreachable')
})
