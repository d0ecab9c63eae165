import { expect, test } from 'vitest'
import { adminPage, metricOf, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { startServer } from '../../support/piko/piko.ts'

/** The metrics of gossip that dashboards of the Go Piko ask for, with its labels. */

const COUNTERS = ['connections', 'stream_bytes', 'packet_bytes', 'digest_entries', 'delta_entries']
  .flatMap((what) => [`${what}_inbound`, `${what}_outbound`])
  .map((name) => `piko_gossip_${name}_total`)

test("a single node exposes all of Go Piko's gossip metrics", async () => {
  const { text } = await adminPage(await startServer(), '/metrics')
  for (const name of COUNTERS) expect(text).toContain(`\n# TYPE ${name} counter\n${name} 0\n`)
  expect(text).toContain('\n# TYPE piko_gossip_entries gauge\n')
})

test('gossip metrics count the packets and entries that nodes exchange', async () => {
  const nodes = (await startCluster(2)) as [ClusterMember, ClusterMember]
  for (const node of nodes) {
    for (const name of ['packet_bytes', 'digest_entries', 'delta_entries']) {
      expect(await metricOf(node, `piko_gossip_${name}_inbound_total`)).toBeGreaterThan(0)
      expect(await metricOf(node, `piko_gossip_${name}_outbound_total`)).toBeGreaterThan(0)
    }
    for (const { id } of nodes) {
      const entries = async (deleted: boolean, internal: boolean): Promise<number> =>
        metricOf(
          node,
          `piko_gossip_entries{node_id="${id}",deleted="${deleted}",internal="${internal}"}`,
        )
      // Its addresses, two lists of features and version of the relay; where gossip reaches it.
      expect(await entries(false, false)).toBe(5)
      expect(await entries(false, true)).toBe(1)
      expect(await entries(true, false)).toBe(0)
    }
  }
})
