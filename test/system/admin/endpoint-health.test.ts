import { expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { startCluster } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { dialPort, ENDPOINT, startAgent, startTcpAgent } from '../../support/piko/piko.ts'

test('health follows relayed requests and TCP connections without endpoint metrics', async () => {
  const [owner, edge] = await startCluster(2, {
    flags: ['--proxy.endpoint-metrics=0', '--proxy.public-url=https://*.piko.test'],
  })
  const service = await HttpService.start(({ url }, response) => {
    response.writeHead(Number(url.slice(1))).end()
  })
  onTestFinished(async () => service.close())
  const { upstream } = owner.addresses
  await startAgent(upstream, service)
  await startTcpAgent(upstream, service, { endpointId: 'db' })
  const idleAgent = await startAgent(upstream, service, { endpointId: 'idle' })
  for (const id of [ENDPOINT, 'db', 'idle']) {
    await new ApiClient(edge).get('getEndpoint', { params: { id }, query: { wait: 'online' } })
  }
  const read = async (id = ENDPOINT, headers = {}) => {
    const { health } = await new ApiClient(owner, headers).get('getEndpointTraffic')
    return health.find(({ endpoint_id }) => endpoint_id === id)
  }
  const request = async (path, id = ENDPOINT) =>
    send(edge.addresses.proxy, { path, headers: { 'x-piko-endpoint': id } })
  const connect = async () => {
    const client = await dialPort(edge.addresses.proxy)
    client.send(
      'GET /_piko/v1/tcp/db HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n' +
        'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
        'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n',
    )
    await client.head()
    return client.socket
  }

  const getUrls = async (id) =>
    (await new ApiClient(owner).get('getEndpoint', { params: { id } })).urls
  expect(await getUrls('idle')).toEqual(['https://idle.piko.test'])
  expect(await getUrls('db')).toEqual([])

  await request('/200', 'made-up')
  await request('/503')
  const answered = { status: 503, reason: 'the service responded with 503' }
  await expect.poll(read).toMatchObject({ failing: true, last_error: answered })
  await request('/200')
  await expect.poll(read).toMatchObject({ requests: 2, errors: 1, failing: false })
  const socket = await connect()
  expect(await read('db')).toMatchObject({ requests: 1, errors: 0 })
  socket.destroy()

  await service.close()
  await request('/200')
  ;(await connect()).destroy()
  const refused = { status: 502, reason: expect.stringContaining('connection refused') }
  await expect.poll(read).toMatchObject({ failing: true, last_error: refused })
  await expect.poll(async () => read('db')).toMatchObject({ requests: 2, last_error: refused })
  const remoteView = await read(ENDPOINT, { 'x-forwarded-for': '192.0.2.1' })
  expect(remoteView.last_error.reason).toBe('service unreachable')

  await idleAgent.stop()
  await expect
    .poll(async () => new ApiClient(edge).get('getEndpoint', { params: { id: 'idle' } }))
    .toMatchObject({ state: 'gone' })
  await request('/200', 'idle')
  await expect.poll(async () => read('idle')).toMatchObject({ failing: true })
  expect(await read('made-up')).toBeUndefined()
})

test('an agent whose service is down is reported even though a replica hides the failure', async () => {
  const [node, other] = await startCluster(2)
  const service = await HttpService.start((_, response) => void response.end())
  const dead = await HttpService.start(() => {})
  await startAgent(node.addresses.upstream, service, { flags: ['--connect.name=alive'] })
  await startAgent(node.addresses.upstream, dead, { flags: ['--connect.name=dead'] })
  await dead.close()
  for (let i = 0; i < 4; i++) expect((await send(node.addresses.proxy)).status).toBe(200)
  const list = async () =>
    (await new ApiClient(other).get('listAgents')).agents.map(
      (agent) => agent.unreachable_endpoints,
    )
  await expect.poll(list).toEqual([undefined, [ENDPOINT]])
})
