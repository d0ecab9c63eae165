import { expect, test } from 'vitest'
import { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { PROXY_ADDRESS_KEY, RECORDS_DIGEST_KEY } from '#core/routing-table/node.ts'
import { ClusterState } from '#core/gossip/cluster-state.ts'
import { DEFAULT_GOSSIP_CONFIG } from '#core/gossip/config.ts'
import type { DigestEntry } from '#core/gossip/digest.ts'
import { ADDRESS_KEY } from '#core/gossip/entry.ts'
import { LocalNode } from '#core/gossip/local-node.ts'
import { InitialSync } from './initial-sync.ts'

const ADDRESS = '10.0.0.2:8003'
const SERVING = { [RECORDS_DIGEST_KEY]: 'digest 1', [PROXY_ADDRESS_KEY]: '10.0.0.2:8000' }

/** Sets up the local node and a peer `n2` that has gossiped these keys. */
class Scene {
  /** The probe response of the process at the address. */
  sender: DigestEntry = {
    id: 'n2',
    generation: 5,
    refutationCount: 0,
    heartbeat: 9,
    liveness: 'alive',
    version: 1,
  }
  others: DigestEntry[] = []
  catchUp = async (): Promise<void> => {}
  readonly table = new ClusterTable('n1', { random: Math.random, getInFlightCount: () => 0 })
  readonly cluster: ClusterState

  constructor(keys: Record<string, string>) {
    const config = { ...DEFAULT_GOSSIP_CONFIG, address: '10.0.0.1:8003', generation: 1, join: [] }
    this.cluster = new ClusterState(new LocalNode('n1', config, Math.random), config, () => {})
    this.gossip()
    this.table.addNode('n2', ADDRESS, 0)
    for (const [key, value] of Object.entries(keys)) this.table.upsertKey('n2', key, value, 0)
  }

  gossip(): void {
    const entries = [{ key: ADDRESS_KEY, value: ADDRESS, version: 1, deleted: false }]
    const delta = { fromVersion: 0, toVersion: 1, gcWatermark: 0, entries }
    this.cluster.applyNodeDelta({ digestEntry: this.sender, delta }, 0)
  }

  async visit(): Promise<string> {
    return new InitialSync({
      cluster: this.cluster,
      table: this.table,
      isOutdated: () => false,
      probe: async () => ({ sender: this.sender, nodes: [this.sender, ...this.others] }),
      catchUp: async () => this.catchUp(),
      sleep: async () => {},
    }).syncFrom(ADDRESS)
  }
}

test('InitialSync: treats a peer as serving traffic once it has published its proxy address', async () => {
  expect(await new Scene(SERVING).visit()).toBe('serving')
  expect(await new Scene({ [RECORDS_DIGEST_KEY]: 'digest 1' }).visit()).toBe('merged')
})

test('InitialSync: state counts as possibly incomplete if the peer only starts serving during the sync', async () => {
  const scene = new Scene({ [RECORDS_DIGEST_KEY]: 'digest 1' })
  scene.catchUp = async () => scene.table.upsertKey('n2', PROXY_ADDRESS_KEY, '10.0.0.2:8000', 0)
  expect(await scene.visit()).toBe('merged')
})

test('InitialSync: state counts as possibly incomplete if the peer does not replicate records', async () => {
  expect(await new Scene({ [PROXY_ADDRESS_KEY]: '10.0.0.2:8000' }).visit()).toBe('merged')
})

test('InitialSync: state counts as possibly incomplete if the peer may have copied it from the local node', async () => {
  const scene = new Scene(SERVING)
  scene.table.upsertKey('n1', PROXY_ADDRESS_KEY, '10.0.0.1:8000', 0)
  expect(await scene.visit()).toBe('merged')
})

test('InitialSync: waits for the gossip keys of the peer and of every node known to the peer', async () => {
  const [behind, unaware] = [new Scene(SERVING), new Scene(SERVING)]
  behind.sender = { ...behind.sender, version: 2 }
  unaware.others = [{ ...unaware.sender, id: 'n3' }]
  expect([await behind.visit(), await unaware.visit()]).toEqual(['pending', 'pending'])
})

test('InitialSync: a sync must be retried if fetching records from the peer fails', async () => {
  const scene = new Scene(SERVING)
  scene.catchUp = async () => Promise.reject(new Error('timeout'))
  expect(await scene.visit()).toBe('pending')
})

test('InitialSync: a sync must be retried if the peer restarts while its records are being pulled', async () => {
  const scene = new Scene(SERVING)
  scene.catchUp = async () => {
    scene.sender = { ...scene.sender, generation: 6 }
    scene.gossip()
  }
  expect(await scene.visit()).toBe('pending')
})
