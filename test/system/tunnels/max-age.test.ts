import { expect, test } from 'vitest'
import { startBalancer, startCluster } from '../../support/piko/cluster.ts'
import { LogWatch } from '../../support/piko/log-watch.ts'
import { WORKERS } from '../../support/piko/piko.ts'
import { fetchEndpoint, startServing } from '../../support/piko/sdk.ts'

const LIMIT = ['--upstream.limits.max-tunnels', String(WORKERS)]

test.each([
  ['on a single node', 1, []],
  ['between nodes', 2, []],
  ['at the tunnel limit', 1, LIMIT],
])('a tunnel rotates %s, and a request on the old tunnel finishes', async (_, count, flags) => {
  const nodes = await startCluster(count, { flags })
  const { port } = await startBalancer(() => nodes.map(({ addresses }) => addresses.upstream))
  const events = new Map()
  for (const { server } of nodes)
    server.components.events.subscribe(({ id, type }) => events.set(id, type))
  const countLines = (message) => nodes.reduce((sum, { log }) => sum + log.count(message), 0)
  const logger = new LogWatch()
  let finish
  const response = new Promise((resolve) => (finish = resolve))
  await startServing(`http://127.0.0.1:${port}`, async () => new Response(await response), {
    maxAgeMs: 1_000,
    tunnels: 1,
    logger,
  })
  const owner = await Promise.any(
    nodes.map(async (node) => node.log.logged('upstream connected').then(() => node)),
  )
  const pending = fetchEndpoint(owner, '/', { method: 'POST', body: 'once' })
  await expect.poll(() => countLines('upstream connected')).toBeGreaterThan(1)
  // A second retired tunnel would not free its slot, so the listener keeps the current one.
  if (flags === LIMIT && WORKERS === 1)
    await logger.logged('cannot replace the tunnel before connect.max_age')
  finish('done')
  expect((await pending).status).toBe(200)
  await owner.log.logged('upstream disconnected')
  expect((await fetchEndpoint(owner)).status).toBe(200)
  expect(logger.count('disconnected')).toBe(0)
  if (flags !== LIMIT)
    expect([...events.values()].filter((type) => type.startsWith('tunnel.'))).toEqual([
      'tunnel.connected',
    ])
})
