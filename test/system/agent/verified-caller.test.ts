import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:http2'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { encodeCallerHeader } from '#io/mux/caller-header.ts'
import { dial } from '#sdk/index.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { freeAddress, startCluster } from '../../support/piko/cluster.ts'
import { ENDPOINT, startAgent, startNetworkAgent, startTcpAgent } from '../../support/piko/piko.ts'

const SECRET = 'a-secret-of-at-least-thirty-two-bytes'
/** Strict mode would refuse the raw TCP connections to HTTP listeners. */
const FLAGS = [
  `--cluster.secret=${SECRET}`,
  `--proxy.auth.hmac-secret-key=${SECRET}`,
  '--proxy.forwarded=replace',
]
const REQUEST = 'GET /raw HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n'

const encode = (value) => Buffer.from(JSON.stringify(value)).toString('base64url')

function sign(sub) {
  const signed = `${encode({ alg: 'HS256', typ: 'JWT' })}.${encode({ sub })}`
  return `${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}`
}

const toHeaders = (id, sub) => ({ 'x-piko-endpoint': id, authorization: `Bearer ${sign(sub)}` })

const findLine = async ({ log }, message, caller) =>
  log.entry(message, (fields) => fields['verified-caller'] === caller)

/** Starts agents of each kind at the first node. Clients connect to the last. */
async function startSite(count, nodeFlags = [], flags = []) {
  const nodes = await startCluster(count, { flags: [...FLAGS, ...nodeFlags] })
  const [{ upstream }, { proxy }] = [nodes[0].addresses, nodes.at(-1).addresses]
  const web = await HttpService.start((_, response) => response.end('hello'))
  onTestFinished(async () => web.close())
  new WebSocketServer({ server: web.server }).on('connection', (socket) => socket.close())
  const [target, down] = [web, await freeAddress()].map(({ port }) => `127.0.0.1:${port}`)
  const denied = `127.0.0.2:${web.port}`
  for (const [id, address] of Object.entries({ denied, down, orders: target })) {
    const body = { via: ENDPOINT, target: address, protocol: 'http' }
    await new ApiClient(nodes[0]).get('putService', { params: { id }, body })
  }
  const http = await startAgent(upstream, web, { endpointId: 'web', flags })
  const tcp = await startTcpAgent(upstream, web, { endpointId: 'db', flags })
  const network = await startNetworkAgent(upstream, [target, down], { flags })
  const url = `http://127.0.0.1:${proxy.port}`
  const get = async (id, sub, path = '/', headers = {}) =>
    (await send(proxy, { path, headers: { ...toHeaders(id, sub), ...headers } })).status
  const sendRaw = async (id, sub, { bytes = REQUEST, ...options } = {}) => {
    const socket = await dial(id, { url, token: sign(sub), ...options })
    socket.write(bytes)
    return text(socket)
  }
  for (const id of ['web', 'db', 'orders'])
    await expect.poll(async () => get(id, 'probe')).toBe(200)
  return { web, http, tcp, network, target, down, denied, url, get, sendRaw }
}

test.each([
  ['local node', 1, []],
  ['relayed, with workers', 2, ['--workers=2']],
])('agents log the caller, target and result of all traffic (%s)', async (_, count, flags) => {
  const { web, http, tcp, network, target, down, denied, url, get, sendRaw } = await startSite(
    count,
    flags,
  )
  const session = connect(url)
  onTestFinished(() => session.destroy())
  for (const [id, agent] of Object.entries({ web: http, orders: network })) {
    await get(id, 'alice', '/a?key=hidden')
    expect((await findLine(agent, 'request', 'alice')).request).toMatchObject({
      path: '/a',
      status: 200,
    })
    expect(JSON.stringify(web.requests.at(-1).headers)).not.toContain('alice')
    expect(JSON.stringify(agent.log.everything())).not.toMatch(/hidden|Bearer/)
    expect(await text(session.request(toHeaders(id, 'h2')))).toBe('hello')
    await findLine(agent, 'request', 'h2')
    await once(new WebSocket(url, { headers: toHeaders(id, 'ws') }), 'close')
    expect((await findLine(agent, 'request', 'ws')).request.status).toBe(101)
    const oddName = 'é"\r\n\u001b[0m} 😀'
    await get(id, oddName)
    await findLine(agent, 'request', oddName)
  }
  for (const [id, address, status] of [
    ['denied', denied, 403],
    ['down', down, 502],
  ]) {
    expect(await get(id, id)).toBe(status)
    expect(await findLine(network, 'request', id)).toMatchObject({
      target: address,
      request: { endpoint: id, status },
    })
  }
  for (const [id, agent, options, fields] of [
    ['db', tcp, {}, { addr: target }],
    ['orders', network, {}, { target, caller: 'service orders' }],
    [ENDPOINT, network, { target }, { target, caller: `127.0.0.1 as ${ENDPOINT}` }],
  ]) {
    expect(await sendRaw(id, id, options)).toMatch(/hello$/)
    for (const message of ['connection opened', 'connection closed'])
      expect(await findLine(agent, message, id)).toMatchObject(fields)
  }
  for (const [message, address] of [
    ['target not allowed', denied],
    ['service unreachable', down],
  ]) {
    await expect(sendRaw(ENDPOINT, 'bob', { target: address })).rejects.toThrow(/^(403|502)/)
    expect(await findLine(network, message, 'bob')).toMatchObject({ target: address })
  }
})

test('a client cannot set verified-caller with headers or TCP data', async () => {
  const { http, tcp, network, get, sendRaw } = await startSite(1)
  const bytes = Buffer.concat([encodeCallerHeader('root'), Buffer.from(REQUEST)])
  for (const [id, agent] of Object.entries({ web: http, db: tcp, orders: network })) {
    for (const sub of [undefined, 'eve']) {
      await get(id, sub, '/', { 'verified-caller': 'root', 'x-forwarded-user': 'root' })
      expect(await sendRaw(id, sub, { bytes })).toMatch(/^HTTP\/1.1 400/)
    }
    const callers = agent.log.everything().map(({ fields }) => fields['verified-caller'])
    expect(new Set(callers)).toEqual(new Set([undefined, 'probe', 'eve']))
  }
  expect(http.log.fieldsOf('request').at(-1)).toMatchObject({
    'verified-caller': 'eve',
    request: { status: 400 },
  })
})

test('access_log.disable applies to the requests of network services', async () => {
  const { network } = await startSite(1, [], ['--access-log.disable=true'])
  expect(network.log.count('request')).toBe(0)
})
