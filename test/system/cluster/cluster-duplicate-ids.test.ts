import { expect, onTestFinished, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import {
  waitForEndpoint,
  startCluster,
  startMember,
  startNodeProcess,
} from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { bodyOf, send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { beginServer, startAgent } from '../../support/piko/piko.ts'

/** Two nodes with one id: the established one keeps it while it lives. */

const WAITS = 'node ID is already in use; waiting for the other node to stop'
const KEEPS = "another node is using this node's ID; keeping the ID"
const YIELDS = 'node id belongs to an older node: leaving'

const joining = (node: ClusterMember): string[] => [
  '--cluster.join',
  formatHostPort(node.addresses.gossip),
]

async function echoService(): Promise<HttpService> {
  const service = await HttpService.start(async (request, response) => {
    response.end(await bodyOf(request))
  })
  onTestFinished(async () => service.close())
  return service
}

/** How many of 24 requests to `node` were answered. */
async function answered(node: ClusterMember): Promise<number> {
  let count = 0
  for (let i = 0; i < 24; i++) {
    if ((await send(node.addresses.proxy)).status === 200) count += 1
  }
  return count
}

async function ownerAndOther(): Promise<[owner: ClusterMember, other: ClusterMember]> {
  const [other, owner] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  await startAgent(owner.addresses.upstream, await echoService())
  await waitForEndpoint(other, owner.id)
  return [owner, other]
}

test('a second node with a duplicate id waits while the first keeps serving, and each logs the two conflicting addresses', async () => {
  const [owner, other] = await ownerAndOther()
  const double = beginServer(['--cluster.node-id', owner.id, ...joining(other)])
  await Promise.all([double.log.logged(WAITS), owner.log.logged(KEEPS)])
  expect(await answered(other)).toBe(24)
  const [waits] = double.log.fieldsOf(WAITS)
  const [keeps] = owner.log.fieldsOf(KEEPS)
  expect(waits).toMatchObject({
    'node-id': owner.id,
    other: formatHostPort(owner.addresses.gossip),
  })
  expect(keeps).toMatchObject({
    'node-id': owner.id,
    address: waits?.['other'],
    other: waits?.['address'],
  })
  await owner.stop()
  await double.started
  await other.log.entry('node joined', () => true)
})

test('a node whose id is already in use fails to start after the join timeout', async () => {
  const [owner, other] = await ownerAndOther()
  const flags = ['--cluster.node-id', owner.id, '--cluster.join-timeout', '1s', ...joining(other)]
  await expect(beginServer(flags).started).rejects.toThrow(
    `belongs to the node at ${formatHostPort(owner.addresses.gossip)}; ` +
      'give each node a unique ID',
  )
  expect(await answered(other)).toBe(24)
})

test("a replacement with a killed node's id starts at a new address once that node is declared dead", async () => {
  const [first] = await startCluster(1)
  const join = joining(first as ClusterMember)
  const old = await startNodeProcess('n2', join)
  await old.program.stop('SIGKILL')
  const fresh = await startMember('n2', join)
  await fresh.log.logged('node advertised an address', 2)
  expect(fresh.log.fieldsOf(WAITS)).toHaveLength(1)
})

test('when two running nodes with the same id discover each other, the newer one leaves the cluster', async () => {
  const [owner, other] = await ownerAndOther()
  const apart = await startMember('n3')
  const double = await startMember(owner.id, joining(apart))
  // They meet through a node that knows both sides.
  await startMember('n4', [
    '--cluster.join',
    [other, apart].map(({ addresses }) => formatHostPort(addresses.gossip)).join(','),
  ])
  // The older node may never see the younger one: a peer that has replaced it with the younger one
  // tells it only that it has left. Either way it answers with a new generation.
  await Promise.all([
    double.log.logged(YIELDS),
    owner.log.logged('node incremented its gossip incarnation'),
  ])
  expect(double.log.fieldsOf(YIELDS)).toMatchObject([
    {
      address: formatHostPort(double.addresses.gossip),
      other: formatHostPort(owner.addresses.gossip),
    },
  ])
  expect(owner.log.count(YIELDS)).toBe(0)
  while ((await send(other.addresses.proxy)).status !== 200);
  expect(await answered(other)).toBe(24)
})

test('a node that yields its id to an older node exits with code 1', async () => {
  const owner = await startMember('n1')
  const apart = await startMember('n2')
  const { program } = await startNodeProcess('n1', joining(apart))
  const meeting = [owner, apart].map(({ addresses }) => formatHostPort(addresses.gossip)).join(',')
  await startMember('n3', ['--cluster.join', meeting])
  const { code, stdout, stderr } = await program.ended
  expect(code).toBe(1)
  const log = stdout + stderr
  for (const text of [YIELDS, 'cannot continue', 'node stopped']) expect(log).toContain(text)
  expect(log).toContain(`belongs to the node at ${formatHostPort(owner.addresses.gossip)}`)
})
