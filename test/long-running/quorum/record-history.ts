import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { randomBelow, seededRandom } from '#std/prng.ts'
import type { ServerNode } from '../cluster/process-cluster.ts'
import { QuorumCluster } from './quorum-cluster.ts'
import { ServiceClients } from './service-clients.ts'

/**
 * The child process of `quorum:faults`, which runs in the clients' network namespace. It starts a
 * node on each host, injects faults and writes `history.json`.
 */
const { hosts, program, directory, seed, minutes } = JSON.parse(process.argv[2])
const random = seededRandom(seed)
const cluster = new QuorumCluster(program, directory)
const clients = new ServiceClients(cluster)
const { nodes, ticker } = cluster

/** Each function injects a fault, and returns the function that repairs it. */
const FAULTS = {
  'kill -9': async (node: ServerNode) => {
    await node.stop('SIGKILL')
    return () => node.spawn()
  },
  'lost state_dir': async (node: ServerNode) => {
    await node.stop('SIGKILL')
    rmSync(node.stateDir, { recursive: true })
    return () => node.spawn()
  },
  SIGSTOP: (node: ServerNode) => {
    node.signal('SIGSTOP')
    return () => node.signal('SIGCONT')
  },
  partition: (node: ServerNode) => dropPackets(node, getPeers(node), 'both'),
  'partial partition': (node: ServerNode) => dropPackets(node, [take(getPeers(node))], 'both'),
  'one-way partition': (node: ServerNode) => dropPackets(node, getPeers(node), 'inbound'),
}

const getPeers = (node: ServerNode) => nodes.filter((peer) => peer !== node)

/** Removes a random item and returns it. */
function take<Item>(items: Item[]): Item {
  return items.splice(randomBelow(random, items.length), 1)[0]
}

function dropPackets({ host }: ServerNode, peers: ServerNode[], direction: 'inbound' | 'both') {
  const nft = (input: string) =>
    void execFileSync('ip', ['netns', 'exec', host.namespace, 'nft', '-f', '-'], { input })
  const drop = `{ ${peers.map((peer) => peer.host.address).join()} } drop;`
  const outbound = direction === 'both' ? `ip daddr ${drop}` : ''
  nft(`table ip partition {
    chain input { type filter hook input priority 0; ip saddr ${drop} }
    chain output { type filter hook output priority 0; ${outbound} }
  }\n`)
  return () => nft('delete table ip partition\n')
}

/** Overlaps different faults on up to three nodes, so a round loses at most one `state_dir`. */
async function runRound(): Promise<void> {
  // A node that lost its disk must vote again before the cluster can survive another such loss.
  await cluster.waitForVoters()
  const [healthy, faults, repairs] = [[...nodes], Object.entries(FAULTS), []]
  for (let count = take([1, 1, 2, 2, 3]); count > 0 && healthy.length > 0; count--) {
    const [node, [name, inject]] = [take(healthy), take(faults)]
    cluster.log(`${node.name}: ${name}`)
    repairs.push(await inject(node))
    // The longer faults outlast failure detection, so that another node becomes the coordinator.
    await ticker.after(take([0, 1_000, 4_000, 10_000]) + randomBelow(random, 1_000))
  }
  while (repairs.length > 0) {
    take(repairs)()
    await ticker.after(randomBelow(random, 3_000))
  }
  cluster.log(`repaired; every node writes after ${await waitForWrites()}`)
}

async function waitForWrites(): Promise<string> {
  return cluster.waitUntil('every node writes', async () => clients.canWriteAtEveryNode())
}

process.once('SIGINT', () => process.exit(1))
const hasPassed = await cluster.run(async () => {
  for (const host of hosts) await cluster.add({ host })
  await waitForWrites()
  clients.start()
  try {
    const endMs = performance.now() + minutes * 60_000
    while (performance.now() < endMs) await runRound()
  } finally {
    await clients.stop()
  }
  await waitForWrites()
  await clients.readAll()
})
writeFileSync(join(directory, 'history.json'), JSON.stringify(clients.history))
process.exit(hasPassed ? 0 : 1)
