import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { RedialBackoff } from '#sdk/tunnels/redial-backoff.ts'
import { formatHostPort } from '#std/host-port.ts'
import { startBalancer, startCluster, startMember } from '../../support/piko/cluster.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { startAgentOf, startServer } from '../../support/piko/piko.ts'
import { fetchEndpoint, startServing } from '../../support/piko/sdk.ts'

const respond = () => new Response('here')

test("a node caps a listener's keep-alive interval, and the listener logs that", async () => {
  const node = await startServer(['--upstream.limits.max-keep-alive', '45s'])
  const url = `http://${formatHostPort(node.addresses.upstream)}`
  const logger = new LogWatch()
  await startServing(url, respond, { keepAliveMs: 45_000, logger })
  expect(logger.count('notice of a node')).toBe(0)
  await startServing(url, respond, { keepAliveMs: 120_000, logger })
  await logger.entry('notice of a node', ({ notice }) => /max_keep_alive.* 45s$/.test(notice))
  expect((await fetchEndpoint(node)).status).toBe(200)
})

test.each([0, 4_999, 3_600_001, Number.NaN, '1m'])('keepAliveMs %s is rejected', async (value) => {
  const listening = startServing('http://127.0.0.1:1', respond, { keepAliveMs: value })
  await expect(listening).rejects.toThrow('keepAliveMs: must be between')
})

test('a spare tunnel in a long backoff reconnects as soon as a node joins', async () => {
  // Skip ahead to the longest backoff.
  const poll = vi.spyOn(RedialBackoff.prototype, 'nextPollDelayMs').mockReturnValue(3_600_000)
  onTestFinished(() => poll.mockRestore())
  const nodes = await startCluster(2)
  const { port } = await startBalancer(() => nodes.map(({ addresses }) => addresses.upstream))
  await startServing(`http://127.0.0.1:${port}`, respond, { ready: 'cluster' })
  await nodes.pop().stop()
  await expect.poll(() => poll.mock.calls.length).toBeGreaterThan(0)
  nodes.push(await startMember('n3', ['--cluster.join', formatHostPort(nodes[0].addresses.gossip)]))
  await nodes[1].log.logged('upstream connected')
})

test('an agent that reaches only one of two nodes runs one search for all its listeners', async () => {
  const [reachable, other] = await startCluster(2)
  const targets = [reachable.addresses.upstream]
  const balancer = await startBalancer(() => targets)
  const endpointIds = Array.from({ length: 10 }, (_, i) => `e${i}`)
  const flags = ['--connect.tunnels', '2']
  const { log } = await startAgentOf(balancer, { port: 1 }, { endpointIds, flags })
  await log.logged('disconnected', endpointIds.length + 5)
  const misses = log.fieldsOf('disconnected').map((fields) => fields['endpoint-id'])
  const redialled = new Set(misses.filter((id, i) => misses.indexOf(id) < i))
  expect(redialled.size).toBe(1)

  targets.push(other.addresses.upstream)
  await other.log.logged('upstream connected', endpointIds.length)
})

test('a dial that hangs does not hold up the search of the other listeners', async () => {
  const [reachable, other] = await startCluster(2)
  let target = reachable.addresses.upstream
  const hung = createServer((socket) => {
    socket.on('error', () => {}).resume()
    target = other.addresses.upstream
  })
  await once(hung.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void hung.close())
  const balancer = await startBalancer(() => [target])
  const endpointIds = ['e1', 'e2', 'e3']
  const flags = ['--connect.tunnels', '2', '--connect.timeout', '1h']
  const { log } = await startAgentOf(balancer, { port: 1 }, { endpointIds, flags })
  await log.logged('disconnected', endpointIds.length + 5)

  target = { host: '127.0.0.1', port: hung.address().port }
  await other.log.logged('upstream connected', endpointIds.length - 1)
  // The remaining listener still waits for its dial.
  expect(other.log.count('upstream connected')).toBe(endpointIds.length - 1)
})
