import { expect, test } from 'vitest'
import { waitForEndpoint, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { startAgent } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

/**
 * `piko status` against real nodes prints what `piko server status` of Piko v0.9.0 (Go) prints,
 * apart from addresses, and from the entries of gossip that are this project's own.
 */

async function status(node: ClusterMember, line: string): Promise<string> {
  const { code, stdout, stderr } = await runPiko(`status ${line} ${atNode(node)}`)
  expect([code, stderr]).toEqual([0, ''])
  // Ports are any free ones; versions depend on how often a node told something.
  return stdout.replaceAll(/127\.0\.0\.1:\d+/g, 'ADDRESS').replaceAll(/version: \d+/g, 'version: N')
}

/** Two nodes, with an upstream on the first one. */
async function startShop(): Promise<[ClusterMember, ClusterMember]> {
  const [n1, n2] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  // Nothing is asked of the service.
  await startAgent(n1.addresses.upstream, { port: 9 }, { endpointId: 'shop' })
  await n1.log.logged('upstream connected')
  await waitForEndpoint(n2, 'n1', { endpointId: 'shop' })
  return [n1, n2]
}

const gossipNode = (id: string, rest: string): string =>
  `- id: ${id}\n  addr: ADDRESS\n  version: N\n${rest}`

const ALIVE = '  left: false\n  unreachable: false\n  expiry: 0001-01-01T00:00:00Z\n'

test('piko status prints upstream counts, and upstream addresses in the legacy proxy endpoints format', async () => {
  const [n1, n2] = await startShop()
  expect(await status(n1, 'upstream endpoints')).toBe('shop: 1\n')
  expect(await status(n2, 'upstream endpoints')).toBe('{}\n')
  expect(await status(n2, 'upstream endpoints --forward n1')).toBe('shop: 1\n')
  expect(await status(n1, 'proxy endpoints')).toBe('endpoints:\n  shop:\n  - ADDRESS\n')
  expect(await status(n2, 'proxy endpoints --forward n1')).toBe(
    'endpoints:\n  shop:\n  - ADDRESS\n',
  )
  expect(await status(n1, 'upstream endpoints --verbose')).toBe(
    'shop:\n- remote_addr: ADDRESS\n  affinity: none\n  share: 1\n',
  )
})

test("piko status cluster node prints a node's endpoints and upstream counts, from either node", async () => {
  const [n1, n2] = await startShop()
  const shown = (endpoints: string): string =>
    `status: active\nproxy_addr: ADDRESS\nadmin_addr: ADDRESS\nendpoints:${endpoints}\n`
  expect(await status(n1, 'cluster node local')).toBe(`id: n1\n${shown('\n  shop: 1')}`)
  expect(await status(n2, 'cluster node n1')).toBe(`id: n1\n${shown('\n  shop: 1')}`)
  expect(await status(n1, 'cluster node n2')).toBe(`id: n2\n${shown(' {}')}`)
})

test("piko status gossip node prints metadata and entries in Go Piko's format", async () => {
  const [n1, n2] = await startShop()
  for (const node of [n1, n2]) {
    const printed = await status(node, 'gossip node n1')
    expect(printed).toMatch(/^nodemetadata:\n/)
    expect(printed).toContain(`  id: n1\n  addr: ADDRESS\n  version: N\n${ALIVE}entries:\n`)
    const flags = '  version: N\n  internal: false\n  deleted: false\n'
    expect(printed).toContain(`- key: proxy_addr\n  value: ADDRESS\n${flags}`)
    expect(printed).toContain(`- key: endpoint:shop\n  value: "1"\n${flags}`)
    expect(printed.endsWith('\n\n')).toBe(true)
  }
})

test('piko status gossip nodes shows an expiry for a node that left, but not for an active one', async () => {
  const [n1, n2] = await startShop()
  expect(await status(n1, 'gossip nodes')).toBe(
    `nodes:\n${gossipNode('n1', ALIVE)}${gossipNode('n2', ALIVE)}\n`,
  )
  const before = Date.now()
  await n2.stop()
  await n1.log.logged('node left')
  const printed = await status(n1, 'gossip nodes')
  const [, expiry = ''] =
    /left: true\n {2}unreachable: false\n {2}expiry: (\S+)\n/.exec(printed) ?? []
  expect(expiry).toMatch(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/)
  // A minute, give or take what the clocks of the machine and of the process differ by.
  expect(Date.parse(expiry) - before).toBeGreaterThan(50_000)
  expect(Date.parse(expiry) - before).toBeLessThan(90_000)
})
