import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { dial } from '#sdk/index.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import {
  startAgent,
  startNetworkAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

/** Without `proxy.auth`, an anonymous client finds no way around a rule or an allowlist. */

const ELSEWHERE = '10.0.0.0/8'

async function start(settings = {}) {
  const service = await HttpService.start((_, response) => response.end())
  onTestFinished(async () => service.close())
  const node = await startServer([], JSON.stringify(settings))
  const url = `http://127.0.0.1:${node.addresses.proxy.port}`
  return {
    node,
    service,
    run: async (line) => runPiko(`${line} ${atNode(node)}`),
    get: async (headers, path = '/') =>
      (await send(node.addresses.proxy, { path, headers: { 'x-piko-endpoint': '', ...headers } }))
        .status,
    connect: async (endpointId, options = {}) =>
      dial(endpointId, { url, ...options }).then(
        (socket) => (socket.destroy(), 200),
        ({ status }) => status,
      ),
  }
}

test("a service's rule closes its network, until the network gets its own rule", async () => {
  const { node, service, run, get, connect } = await start()
  const target = `127.0.0.1:${service.port}`
  await startNetworkAgent(node.addresses.upstream, [target], { endpointId: 'site' })
  for (const name of ['wiki', 'www'])
    await run(`service create ${name} --via site --target ${target}`)
  await run('rule set www --endpoint www --allow public')
  expect(await connect('site', { target })).toBe(200)

  const { stderr } = await run(
    `rule set wiki --endpoint wiki --allow public --networks ${ELSEWHERE}`,
  )
  expect(stderr).toContain('the rule for its service wiki also restricts site')
  expect(await connect('site', { target })).toBe(403)
  expect(await get({ host: 'www.test' })).toBe(200)
  expect((await run('rule list')).stdout).toContain('nobody (implied by the rule for its service')
  expect((await run('endpoint public')).stdout).not.toContain('site')

  const open = 'rule set site --endpoint site --allow public --networks 127.0.0.1'
  expect(await run(open)).toMatchObject({ code: 1, stderr: expect.stringContaining('--yes') })
  await run(`${open} --yes`)
  expect(await connect('site', { target })).toBe(200)
})

test("a TCP port's allowlist also applies on the proxy port, until the port expires", async () => {
  const { port } = await freePorts('port')
  const { node, service, run, get, connect } = await start({
    proxy: { tcp_port_range: `${port}-${port}` },
  })
  await startTcpAgent(node.addresses.upstream, service, { endpointId: 'db' })
  const { stderr } = await run(`port open db --networks ${ELSEWHERE}`)
  expect(stderr).toContain(`the allowlist of TCP port ${port} also restricts db`)
  expect([await connect('db'), await get({ host: 'db.test' })]).toEqual([403, 403])

  const api = new ApiClient(node)
  const { records } = await api.get('exportRecords', { body: {} })
  for (const { value } of records) value.untilMs = Date.now() + 200
  await api.get('importRecords', { body: { records, overwrite: true } })
  await expect.poll(async () => connect('db')).toBe(200)
})

test('the allowlist of a configured port admits its own addresses on the proxy port', async () => {
  const port = { bind_addr: '127.0.0.1:0', networks: [ELSEWHERE] }
  const { node, service, connect } = await start({
    proxy: {
      tcp_ports: [
        { ...port, endpoint: 'far' },
        { ...port, endpoint: 'near', networks: ['127.0.0.1'] },
      ],
    },
  })
  for (const endpointId of ['far', 'near'])
    await startTcpAgent(node.addresses.upstream, service, { endpointId })
  expect([await connect('far'), await connect('near')]).toEqual([403, 200])
})

test('a port with an allowlist is refused if a rule makes its endpoint public', async () => {
  const { run } = await start({
    proxy: { tcp_port_range: '20000-20999', access: [{ endpoint: '*', allow: ['public'] }] },
  })
  expect(await run(`port open db --networks ${ELSEWHERE}`)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('give the endpoint a rule with the same --networks'),
  })
})

test('the rules for "*" also apply to tenants that have no rule of their own', async () => {
  const key = makeSigningKey('HS256')
  const access = [
    { endpoint: 'www', tenant: 'acme', allow: ['public'] },
    { endpoint: '*', path: '/health', allow: ['public'] },
    { endpoint: '*', allow: ['public'], networks: [ELSEWHERE] },
  ]
  const upstream = { auth: { hmac_secret_key: key.verifier } }
  const { node, service, run, get } = await start({ proxy: { access }, upstream })
  await run('tenant create acme')
  const flags = ['--connect.token', await signToken(key, { piko: { tenant_id: 'acme' } })]
  for (const endpointId of ['www', 'wiki'])
    await startAgent(node.addresses.upstream, service, { endpointId, flags })
  const acme = { 'x-piko-tenant-id': 'acme' }
  expect(await get({ ...acme, host: 'wiki.test' })).toBe(403)
  expect(await get({ ...acme, host: 'wiki.test' }, '/health')).toBe(200)
  expect(await get({ ...acme, host: 'www.test' })).toBe(200)
})

test('a node with proxy.auth implies no rules', async () => {
  const tcpPorts = [{ bind_addr: '127.0.0.1:0', endpoint: 'db', networks: [ELSEWHERE] }]
  const { node } = await start({
    proxy: { auth: { hmac_secret_key: 'k'.repeat(32) }, tcp_ports: tcpPorts },
  })
  expect(await new ApiClient(node).get('listAccessRules')).toEqual({ rules: [] })
})
