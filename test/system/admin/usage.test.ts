import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import {
  startBalancer,
  startMember,
  startNodeProcess,
  type ClusterMember,
} from '../../support/piko/cluster.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { ENDPOINT, startAgent } from '../../support/piko/piko.ts'

/** The usage of the cluster, held against the access logs of its nodes. */

interface Counts {
  readonly requests: number
  readonly received_bytes: number
  readonly sent_bytes: number
}

/** What the access logs of these nodes add up to. */
function loggedBy(nodes: readonly ClusterMember[]): Counts {
  const lines = nodes.flatMap(({ log }) =>
    log.fieldsOf('request').map(({ request }) => request as Record<string, number>),
  )
  const sum = (field: string) => lines.reduce((total, line) => total + (line[field] ?? 0), 0)
  return { requests: lines.length, received_bytes: sum('bytes_in'), sent_bytes: sum('bytes_out') }
}

test('usage totals match the access logs to the byte, even when nodes leave and restart', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'piko-usage-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const flags = ['--cluster.secret=a-secret-of-at-least-thirty-two-bytes', '--grace-period=20s']
  const n1 = await startMember('n1', flags)
  flags.push(`--cluster.join=${formatHostPort(n1.addresses.gossip)}`)
  const withDisk = [...flags, `--state-dir=${folder}`]
  const [n2, n3] = await Promise.all([startMember('n2', flags), startMember('n3', withDisk)])
  let serving = [n1, n2, n3]
  const all = [...serving]

  const service = await HttpService.start((request, response) => {
    request.resume().on('end', () => response.end('x'.repeat(Number(request.url?.slice(1)))))
  })
  onTestFinished(async () => service.close())
  const echo = new WebSocketServer({ server: service.server })
  echo.on('connection', (socket) => socket.on('message', (data) => socket.send(data)))
  const upstreams = await startBalancer(() => serving.map(({ addresses }) => addresses.upstream))
  await startAgent(upstreams, service, { flags: ['--connect.tunnels=2'] })
  const api = new ApiClient(n1)
  await api.get('getEndpoint', { params: { id: ENDPOINT }, query: { wait: 'online' } })

  let count = 0
  const load = { isRunning: true }
  onTestFinished(() => void (load.isRunning = false))
  const client = async (): Promise<void> => {
    while (load.isRunning) {
      count += 1
      const { proxy } = (serving[count % serving.length] as ClusterMember).addresses
      // One in ten asks for an endpoint that does not exist.
      const headers = { 'x-piko-endpoint': count % 10 === 0 ? 'nothing' : ENDPOINT }
      const path = `/${(count * 997) % 50_000}`
      // A port that closes resets connections that it has not accepted: nothing counts those.
      await send(proxy, { method: 'POST', path, headers }, 'y'.repeat((count * 31) % 5_000)).catch(
        () => {},
      )
    }
  }
  const clients = [client(), client(), client()]
  const usage = async () => api.get<{ total: Counts; endpoints: Counts[] }>('getUsage')
  const passed = async (requests: number) => {
    const end = count + requests
    await expect.poll(() => count).toBeGreaterThan(end)
  }

  await passed(50)

  // Without a disk, and for good.
  serving = [n1, n3]
  await n2.stop()
  await passed(50)
  // With a disk: what it counted is known twice.
  serving = [n1]
  await n3.stop()
  const again = await startMember('n3', withDisk)
  all.push(again)
  serving = [n1, again]
  await passed(50)

  const socket = new WebSocket(`ws://127.0.0.1:${n1.addresses.proxy.port}/`, {
    headers: { 'x-piko-endpoint': ENDPOINT },
  })
  await once(socket, 'open')
  socket.send('z'.repeat(100_000))
  await once(socket, 'message')
  load.isRunning = false
  await Promise.all(clients)
  // A client has its response before a worker has handed over the line of the access log.
  const { logged, open } = await eventually(async () => {
    const counts = { open: (await usage()).total, logged: loggedBy(all) }
    expect(counts.logged.requests).toBe(counts.open.requests)
    return counts
  })
  expect(logged.requests).toBeGreaterThan(140)
  // The connection is counted before its end, but for the request itself.
  expect(open.sent_bytes - logged.sent_bytes).toBeGreaterThan(100_000)
  socket.close()
  await once(socket, 'close')
  await expect.poll(() => loggedBy(all).requests).toBe(logged.requests + 1)
  const { total, endpoints } = await usage()
  expect(total).toMatchObject(loggedBy(all))
  expect(endpoints).toMatchObject([{ endpoint_id: ENDPOINT }])
  expect(await new ApiClient(again).get('getUsage')).toMatchObject({
    total: loggedBy(all),
    gaps: [],
  })
})

test("a killed node's usage totals are kept by a peer, which reports that they may be incomplete", async () => {
  const first = await startNodeProcess('n1')
  await send(first.proxy)
  const second = await startMember('n2', [`--cluster.join=${formatHostPort(first.gossip)}`])
  await first.program.stop('SIGKILL')
  expect(await new ApiClient(second).get('getUsage')).toMatchObject({
    total: { requests: 1 },
    gaps: [{ node_id: 'n1' }],
  })
})
