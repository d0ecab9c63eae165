import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import {
  startMember,
  startNodeProcess,
  workersOf,
  type NodeProcess,
} from '../support/piko/cluster.ts'
import { openRequest, responseTo, send, bodyOf } from '../support/http/http-client.ts'
import { startHeldService } from '../support/http/held-service.ts'
import { HttpService } from '../support/http/http-service.ts'
import { dialPort, ENDPOINT, startAgent } from '../support/piko/piko.ts'
import { isAlive } from '../support/piko/running-program.ts'
import { formatHostPort } from '#std/host-port.ts'
import { eventually } from '../support/runner/eventually.ts'

/** A node with worker processes, from outside: as one node, whatever happens to a worker. */

const TWO = ['--workers=2', '--log.level=debug']

async function metricOf({ admin }: NodeProcess, line: string): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${admin.port}/metrics`)
  const lines = (await response.text()).split('\n')
  return Number(
    lines
      .find((candidate) => candidate.startsWith(line))
      ?.split(' ')
      .at(-1),
  )
}

async function startTwo(flags: readonly string[] = []): Promise<NodeProcess> {
  return startNodeProcess('n1', [...TWO, ...flags])
}

/** Starts an agent, and resolves when every worker knows its endpoint. */
async function connectAgent(node: NodeProcess, service: HttpService, count = 1): Promise<void> {
  await startAgent(node.upstream, service)
  await eventually(async () => {
    const page = await fetch(`http://127.0.0.1:${node.admin.port}/status/upstream/endpoints`)
    expect(await page.json()).toEqual({ [ENDPOINT]: count })
  })
}

async function successorStarted(node: NodeProcess, known: readonly number[]): Promise<void> {
  await node.program.line(new RegExp(`"worker started".*"pid":(?!(?:${known.join('|')})\\b)\\d`))
}

test("workers: every worker serves every endpoint, and the node's metrics sum over all workers", async () => {
  const { service } = await startHeldService()
  const node = await startTwo()
  await connectAgent(node, service)
  const responses = await Promise.all(Array.from({ length: 20 }, async () => send(node.proxy)))
  expect(responses.map(({ status }) => status)).toEqual(responses.map(() => 200))
  expect(await metricOf(node, 'piko_proxy_requests_total{status="200"')).toBe(20)
  // The clients were spread over both workers, of which one has the only tunnel.
  const relayed = await metricOf(node, 'piko_workers_relayed_requests_total')
  expect(relayed).toBeGreaterThan(0)
  expect(relayed).toBeLessThan(20)
  expect(await metricOf(node, 'piko_node_info{node_id="n1"}')).toBe(1)
})

test('workers: a killed worker loses only its in-flight requests, and is replaced', async () => {
  const { service, release } = await startHeldService()
  const node = await startTwo()
  const [first, second] = await workersOf(node)
  // One tunnel to each worker.
  await connectAgent(node, service)
  await connectAgent(node, service, 2)
  const requests = [
    openRequest(node.proxy, { path: '/slow' }),
    openRequest(node.proxy, { path: '/slow' }),
  ]
  const outcomes = requests.map(async (request) => {
    request.end()
    return responseTo(request).then(
      ({ statusCode }) => statusCode,
      () => 'lost',
    )
  })
  await eventually(() => expect(service.requests).toHaveLength(2))
  process.kill(first, 'SIGKILL')
  await node.program.line(/"worker died".*"signal":"SIGKILL"/)
  release()
  expect(new Set(await Promise.all(outcomes))).toEqual(new Set([200, 'lost']))
  const responses = await Promise.all(Array.from({ length: 10 }, async () => send(node.proxy)))
  expect(responses.every(({ status }) => status === 200)).toBe(true)
  await successorStarted(node, [first, second])
  expect(isAlive(second)).toBe(true)
})

test('workers: rebalancing moves tunnels to a replacement worker', async () => {
  const { service } = await startHeldService()
  const settings = ['threshold=0.1', 'shed-rate=0.1', 'min-conns=1']
  const node = await startTwo(settings.map((setting) => `--upstream.rebalance.${setting}`))
  const [first, second] = await workersOf(node)
  // A worker that stands still gets one connection, and all others go to the second one.
  process.kill(first, 'SIGSTOP')
  await dialPort(node.upstream)
  await dialPort(node.upstream)
  for (let count = 1; count <= 6; count++) await connectAgent(node, service, count)
  process.kill(first, 'SIGKILL')
  await successorStarted(node, [first, second])
  // With a tunnel at each worker, none of them hands a request to the other.
  const relayed = async () => metricOf(node, 'piko_workers_relayed_requests_total')
  const statuses = new Set<number>()
  await eventually(async () => {
    const before = await relayed()
    const responses = await Promise.all(Array.from({ length: 10 }, async () => send(node.proxy)))
    for (const { status } of responses) statuses.add(status)
    expect(await relayed()).toBe(before)
  })
  expect(statuses).toEqual(new Set([200]))
})

test('workers: exit when their parent process is killed', async () => {
  const node = await startTwo()
  const pids = await workersOf(node)
  await node.program.stop('SIGKILL')
  await eventually(() => expect(pids.filter(isAlive)).toEqual([]))
})

test('workers: graceful shutdown completes the in-flight requests of every worker', async () => {
  const { service, release } = await startHeldService()
  const node = await startTwo()
  await connectAgent(node, service)
  const requests = Array.from({ length: 4 }, () => openRequest(node.proxy, { path: '/slow' }))
  const responses = requests.map(async (request) => {
    request.end()
    return (await bodyOf(await responseTo(request))).toString()
  })
  await eventually(() => expect(service.requests).toHaveLength(4))
  const ended = node.program.stop('SIGTERM')
  await node.program.line(/"node leaving"/)
  release()
  expect(await Promise.all(responses)).toEqual(requests.map(() => 'served'))
  expect(await ended).toMatchObject({ code: 0 })
})

test('workers: a request that one agent declines is retried on an agent connected to another worker', async () => {
  const { service } = await startHeldService()
  const closed = await HttpService.start(() => {})
  await closed.close()
  const node = await startTwo()
  // One tunnel to each worker.
  await connectAgent(node, closed)
  await connectAgent(node, service, 2)
  // Each relays to another worker.
  for (const id of ['n2', 'n3']) {
    const other = await startMember(id, ['--cluster.join', formatHostPort(node.gossip)])
    await other.log.entry('endpoint changed', ({ upstreams }) => upstreams === 2)
    const statuses: number[] = []
    for (let i = 0; i < 10; i++) {
      statuses.push((await send(other.addresses.proxy, { method: 'POST' })).status)
    }
    expect(statuses).toEqual(statuses.map(() => 200))
  }
})

test.each([[[]], [['--cluster.secret', 'a secret of the cluster, long enough']]])(
  'workers: peers see a single node, and relaying works in both directions (flags: %j)',
  async (flags) => {
    const { service } = await startHeldService()
    const node = await startTwo([...flags, '--grace-period=1s'])
    await connectAgent(node, service)
    const other = await startMember('n2', ['--cluster.join', formatHostPort(node.gossip), ...flags])
    await other.log.logged('endpoint changed')
    const responses = await Promise.all(
      Array.from({ length: 10 }, async () => send(other.addresses.proxy)),
    )
    expect(responses.map(({ status }) => status)).toEqual(responses.map(() => 200))
    const nodes = await fetch(`http://127.0.0.1:${other.addresses.admin.port}/api/v1/nodes`)
    expect(await nodes.json()).toMatchObject({
      nodes: [
        { id: 'n2', status: 'active', report: { relayed_out: 10, relayed_in: 0 } },
        { id: 'n1', status: 'active', tunnels: 1, report: { tunnels: 1, relayed_in: 10 } },
      ],
    })
    // The other way round: a client of any worker reaches an upstream of the other node.
    await startAgent(other.addresses.upstream, service, { endpointId: 'there' })
    await node.program.line(/"endpoint changed".*"there"/)
    const back = await Promise.all(
      Array.from({ length: 4 }, async () =>
        send(node.proxy, { headers: { 'x-piko-endpoint': 'there' } }),
      ),
    )
    expect(back.map(({ status }) => status)).toEqual([200, 200, 200, 200])
    // It ends although its workers took connections of the other node.
    expect(await node.program.stop('SIGTERM')).toMatchObject({ code: 0 })
  },
)

test('workers: a reloaded setting takes effect on every worker', async () => {
  const { service } = await startHeldService()
  const folder = mkdtempSync(join(tmpdir(), 'piko-workers-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'server.yaml')
  writeFileSync(file, 'proxy: { timeout: 30s }')
  const node = await startTwo([`--config.path=${file}`])
  await connectAgent(node, service)
  writeFileSync(file, 'proxy: { timeout: 50ms }')
  await node.program.line(/"configuration reloaded"/)
  const responses = await Promise.all(
    Array.from({ length: 4 }, async () => send(node.proxy, { path: '/slow' })),
  )
  expect(responses.map(({ status }) => status)).toEqual([504, 504, 504, 504])
})
