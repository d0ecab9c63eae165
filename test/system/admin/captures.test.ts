import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { gzipSync } from 'node:zlib'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import {
  type ClusterMember,
  startCluster,
  startMember,
  waitForEndpoint,
} from '../../support/piko/cluster.ts'
import { bodyOf, send } from '../../support/http/http-client.ts'
import { sendHttp2, connectHttp2 } from '../../support/http2/http2-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { ENDPOINT, startAgent, startServer } from '../../support/piko/piko.ts'

/** Captures: every request of one endpoint for a while, from all nodes. */

/** Nodes learn of a capture within 2 s, on a busy machine later. */

const SECRET = ['--cluster.secret=a-secret-of-at-least-thirty-two-bytes']
const PLANTED = 'planted-secret'
const params = { id: ENDPOINT }

interface Captured {
  readonly requests: readonly { readonly node_id: string; readonly path: string }[]
  readonly total: number
  readonly running: boolean
  readonly latest: string
}

/** Two nodes; the agent is connected to the second one. */
async function twoNodes(flags: readonly string[] = []) {
  const nodes = (await startCluster(2, { flags: [...SECRET, ...flags] })) as [
    ClusterMember,
    ClusterMember,
  ]
  const service = await HttpService.start(async (request, response) => {
    const body = await bodyOf(request)
    response.writeHead(200, {
      'content-type': 'text/plain',
      'content-encoding': 'gzip',
      'set-cookie': `sid=${PLANTED}`,
      'x-served-by': 'vm1',
    })
    response.end(gzipSync(`echo ${body.toString()}`))
  })
  onTestFinished(async () => service.close())
  await startAgent(nodes[1].addresses.upstream, service)
  await waitForEndpoint(nodes[0], 'n2')
  return nodes
}

/** What was captured, once all of it is there: a client has its response a moment before. */
async function captured(node: ClusterMember, total: number): Promise<Captured> {
  const read = async () => new ApiClient(node).get<Captured>('readCapture', { params })
  await expect.poll(async () => (await read()).total).toBe(total)
  return read()
}

/** Starts a capture, and waits until all nodes record. */
async function capture(nodes: readonly ClusterMember[], duration = '1m'): Promise<void> {
  await new ApiClient(nodes[0] as ClusterMember).get('startCapture', {
    params,
    body: { for: duration },
  })
  for (const node of nodes) {
    const listed = async () => new ApiClient(node).get('listCaptures')
    await expect.poll(listed).toMatchObject({ captures: [{ endpoint_id: ENDPOINT }] })
  }
}

test('a capture redacts credentials in any spelling, by their shape, and in the path', async () => {
  const nodes = await twoNodes()
  await capture(nodes)
  const headers = {
    api_key: PLANTED,
    'X-AuthToken': PLANTED,
    'X-Upstream': `Bearer ${PLANTED}`,
    'Sec-WebSocket-Protocol': `bearer, ${PLANTED}`,
  }
  await send(nodes[0].addresses.proxy, { path: `/cart;jsessionid=${PLANTED}`, headers })
  const { requests } = await captured(nodes[0], 1)
  expect(requests).toMatchObject([{ path: '/cart;jsessionid=[redacted]' }])
  expect(JSON.stringify(requests)).not.toContain(PLANTED)
})

test('a capture records every HTTP/1.1 and HTTP/2 request on all nodes, with secrets redacted', async () => {
  const nodes = await twoNodes()
  await capture(nodes)
  const headers = { authorization: `Bearer ${PLANTED}`, 'x-shop': 'berlin' }
  // More than the live requests would show.
  const paths = Array.from({ length: 55 }, (_, i) => `/${i}`)
  for (const { addresses } of nodes) {
    await Promise.all(
      paths.map(async (path) =>
        send(addresses.proxy, { path: `${path}?token=${PLANTED}`, headers }, 'hello'),
      ),
    )
    const session = await connectHttp2(addresses.proxy)
    await sendHttp2(session, { ':path': '/h2', ':method': 'POST', ...headers }, 'hello')
    await send(addresses.proxy, { headers: { 'x-piko-endpoint': 'another' } })
  }

  const { requests, latest, ...about } = await captured(nodes[0], 112)
  expect(about).toMatchObject({ running: true, bodies: false, missing_nodes: [] })
  const seen = requests.map(({ node_id: node, path }) => `${node} ${path}`)
  const asked = nodes.flatMap(({ id }) => [...paths, '/h2'].map((path) => `${id} ${path}`))
  expect(seen.toSorted()).toEqual(asked.toSorted())
  expect(requests.find(({ path }) => path === '/h2')).toMatchObject({
    protocol: 'HTTP/2.0',
    request_headers: { 'X-Shop': ['berlin'], Authorization: ['[redacted]'] },
    response_headers: { 'X-Served-By': ['vm1'], 'Set-Cookie': ['[redacted]'] },
  })
  const text = JSON.stringify(requests)
  expect(text).not.toContain(PLANTED)
  expect(text).not.toContain('hello')

  // A later reader of any node goes on from there.
  await send(nodes[1].addresses.proxy, { path: '/last' })
  const query = { cursor: latest }
  const later = async () => {
    return (await new ApiClient(nodes[1]).get<Captured>('readCapture', { params, query })).requests
  }
  await expect.poll(later).toMatchObject([{ path: '/last', node_id: 'n2' }])
})

test('with admin.inspector.bodies, a capture records bodies for HTTP/1.1 and HTTP/2', async () => {
  const nodes = await twoNodes(['--admin.inspector.bodies=true'])
  await capture(nodes)
  const [{ addresses }] = nodes
  await send(addresses.proxy, { path: '/h1', method: 'POST' }, 'hello')
  await sendHttp2(
    await connectHttp2(addresses.proxy),
    { ':path': '/h2', ':method': 'POST' },
    'x'.repeat(5_000),
  )
  await send(nodes[1].addresses.proxy, { path: '/own', method: 'POST' }, 'hello')
  const { requests } = await captured(nodes[1], 3)
  const hello = {
    request_body: { text: 'hello', truncated: false },
    response_body: { text: 'echo hello', truncated: false },
  }
  const byPath = requests.toSorted((a, b) => a.path.localeCompare(b.path))
  expect(byPath).toMatchObject([
    { path: '/h1', node_id: 'n1', ...hello },
    {
      path: '/h2',
      node_id: 'n1',
      request_body: { text: 'x'.repeat(4_096), truncated: true },
      response_body: { text: `echo ${'x'.repeat(4_091)}`, truncated: true },
    },
    { path: '/own', node_id: 'n2', ...hello },
  ])
})

test('a WebSocket is captured once, when it opens', async () => {
  const node = { id: 'n1', ...(await startServer()) }
  const service = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => service.close())
  await once(service, 'listening')
  await startAgent(node.addresses.upstream, service.address() as AddressInfo)
  await node.log.logged('upstream connected')
  await capture([node])
  const socket = new WebSocket(`ws://127.0.0.1:${node.addresses.proxy.port}/chat`, {
    headers: { 'x-piko-endpoint': ENDPOINT },
  })
  await once(socket, 'open')
  expect((await captured(node, 1)).requests).toMatchObject([{ path: '/chat', status: 101 }])
  socket.close()
  await once(socket, 'close')
  await send(node.addresses.proxy, { path: '/next' })
  expect((await captured(node, 2)).requests).toMatchObject([{ path: '/chat' }, { path: '/next' }])
})

test('a node that joins during a capture also records requests, and the capture continues after that node leaves', async () => {
  const [first, second] = await twoNodes()
  await capture([first, second])
  const join = `--cluster.join=${formatHostPort(first.addresses.gossip)}`
  const third = await startMember('n3', [join, ...SECRET])
  await send(third.addresses.proxy, { path: '/joined' })
  const api = new ApiClient(first)
  const seen = async () => {
    const { requests } = await api.get<Captured>('readCapture', { params })
    return requests.map(({ node_id: node, path }) => `${node} ${path}`)
  }
  await expect.poll(seen).toEqual(['n3 /joined'])
  await third.stop()
  await send(first.addresses.proxy, { path: '/after' })
  await expect.poll(seen).toEqual(['n1 /after'])
})

test('an expired or stopped capture keeps its recorded requests until the capture is deleted', async () => {
  const node = await startServer()
  const api = new ApiClient(node)
  const ask = async (path: string) => send(node.addresses.proxy, { path })
  const read = async () => api.get<Captured>('readCapture', { params })

  await api.get('startCapture', { params, body: { for: '1s' } })
  await ask('/during')
  await expect.poll(read).toMatchObject({ running: false })
  await ask('/later')
  // A failure of Piko itself is captured, too: there is no agent.
  const failed = { path: '/during', status: 502, cause: 'no_upstreams' }
  expect(await read()).toMatchObject({ requests: [failed], total: 1 })

  await api.get('startCapture', { params })
  expect(await read()).toMatchObject({ running: true, requests: [] })
  expect(await api.call('startCapture', { params })).toMatchObject({
    status: 409,
    body: { error: expect.stringContaining('a capture of this endpoint is already running') },
  })
  await ask('/again')
  await expect.poll(read).toMatchObject({ total: 1 })
  expect(await api.get('stopCapture', { params })).toMatchObject({ running: false })
  await ask('/later')
  expect(await read()).toMatchObject({ running: false, requests: [{ path: '/again' }] })

  expect(await api.get('deleteCapture', { params })).toEqual({ durable: false })
  for (const id of ['readCapture', 'stopCapture', 'deleteCapture']) {
    expect(await api.call(id, { params })).toMatchObject({ status: 404 })
  }
  for (const duration of ['6m', '0s', 'soon']) {
    const call = { params, body: { for: duration } }
    expect(await api.call('startCapture', call)).toMatchObject({ status: 400 })
  }
  expect(node.log.fieldsOf('admin action')[0]).toMatchObject({
    operation: 'startCapture',
    'target-id': ENDPOINT,
    duration: '1s',
    caller: 'local',
    outcome: 'done',
  })
})

test('a fifth capture is rejected until another is deleted', async () => {
  const api = new ApiClient(await startServer())
  const start = async (id: string) => api.call('startCapture', { params: { id } })
  for (const id of ['a', 'b', 'c', 'd']) expect(await start(id)).toMatchObject({ status: 200 })
  expect(await start('e')).toMatchObject({
    status: 409,
    body: { error: 'there are 4 captures already; delete one of "a", "b", "c", "d"' },
  })
  await api.get('deleteCapture', { params: { id: 'b' } })
  expect(await start('e')).toMatchObject({ status: 200 })
})
