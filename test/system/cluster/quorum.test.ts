import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { freeAddress, startNodeProcess } from '../../support/piko/cluster.ts'
import {
  enrollAt,
  ENROLLING,
  makeJoinKey,
  outcomeOf,
  startEnrollingCluster,
  startEnrollingNode,
} from '../../support/piko/enrollment.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { BUNDLE, RunningProgram } from '../../support/piko/running-program.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** Who counts for a majority. Partitions are in test/long-running/sim and test/infrastructure. */

const PUMP = { params: { name: 'pump-1' } }
const NO_MAJORITY = { retryable: true, message: expect.stringContaining('no majority') }

test('a cluster that is scaled down from three nodes to one can still enroll agents', async () => {
  const [n1, n2, n3] = await startEnrollingCluster(3)
  const joinKey = await makeJoinKey(n3)
  await Promise.all([n1.stop(), n2.stop()])
  expect(await outcomeOf(enrollAt(n3.url, 'pump-1', joinKey))).toBe('enrolled')
  const members = [{ id: 'n3', present: true }]
  expect(await n3.api.get('listMembers')).toMatchObject({ has_majority: true, members })
})

test('a restarted node without quorum can renew tokens and remove agents, but cannot enroll agents until forget-members drops the absent voters', async () => {
  const first = await startNodeProcess('n1', [...ENROLLING, `--state-dir=${makeStateDir()}`])
  const stateDir = `--state-dir=${makeStateDir()}`
  const before = await startEnrollingNode('n2', [
    stateDir,
    `--cluster.join=${formatHostPort(first.gossip)}`,
  ])
  const [joinKey, agentDir] = [await makeJoinKey(before, { uses: 2 }), makeStateDir()]
  expect(await outcomeOf(enrollAt(before.url, 'pump-1', joinKey, agentDir))).toBe('enrolled')
  await first.program.stop('SIGKILL')
  await before.stop()

  const node = await startEnrollingNode('other-id', [stateDir])
  const piko = async (...words) => runPiko([...words, atNode(node)])
  expect(await piko('cluster', 'members', '--output=table')).toMatchObject({
    stdout: expect.stringMatching(/n1 +no\nn2 +yes/),
    stderr: expect.stringContaining('cannot reach a quorum'),
  })
  await expect(enrollAt(node.url, 'pump-2', joinKey)()).rejects.toMatchObject(NO_MAJORITY)
  const change = { ...PUMP, body: { labels: { site: 'a' } } }
  expect((await node.api.call('changeAgent', change)).body).toMatchObject({
    code: 'no-quorum',
    message: expect.stringMatching(/only 1 of the 2 voters .*"piko cluster members"/),
  })
  expect(await outcomeOf(enrollAt(node.url, 'pump-1', '', agentDir))).toBe('enrolled')
  expect(await node.api.get('removeAgent', PUMP)).toMatchObject({ missing_nodes: [{ id: 'n1' }] })
  expect(await node.api.call('clearAgent', PUMP)).toMatchObject({ status: 503 })

  const { stdout } = await piko('cluster', 'forget-members', '--output=json')
  expect(JSON.parse(stdout)).toEqual({ forgotten: ['n1'], members: ['other-id'] })
  expect((await piko('cluster', 'forget-members')).stdout).toContain('nothing was forgotten')
  expect(await outcomeOf(enrollAt(node.url, 'pump-2', joinKey))).toBe('enrolled')
  expect(await node.api.get('clearAgent', PUMP)).toEqual({ durable: true })
})

test('a node that replaces another at the same address also replaces it as a voter', async () => {
  const first = await startEnrollingNode('n1')
  const joining = `--cluster.join=${formatHostPort(first.addresses.gossip)}`
  const flags = [...ENROLLING, `--state-dir=${makeStateDir()}`, joining]
  const crashed = await startNodeProcess('n2', flags)
  await crashed.program.stop('SIGKILL')
  const address = `--cluster.gossip.bind-addr=${formatHostPort(crashed.gossip)}`
  await startEnrollingNode('n3', [joining, address])
  const ids = async () => (await first.api.get('listMembers')).members.map(({ id }) => id)
  await expect.poll(ids).toEqual(['n1', 'n3'])
})

test('a node with cluster.join has no quorum until it has reached a peer', async () => {
  const gossip = formatHostPort(await freeAddress())
  const joining = [`--cluster.join=${gossip}`, '--cluster.abort-if-join-fails=false']
  const node = await startEnrollingNode('n2', joining)
  // A node that has not joined applies a write, but does not return the new key.
  const other = await startEnrollingNode('other')
  const joinKey = await makeJoinKey(other)
  await node.server.components.records.restore(other.server.components.records.all(), false)
  await expect(enrollAt(node.url, 'pump-1', joinKey)()).rejects.toMatchObject(NO_MAJORITY)
  await startEnrollingNode('n1', [`--cluster.gossip.bind-addr=${gossip}`])
  expect(await outcomeOf(enrollAt(node.url, 'pump-1', joinKey))).toBe('enrolled')
})

test('a corrupt members.json fails startup with an error that names the file', async () => {
  const folder = makeStateDir()
  writeFileSync(join(folder, 'members.json'), '{"ids":[7]}')
  const ports = ['proxy', 'upstream', 'admin', 'cluster.gossip']
  const flags = ports.map((port) => `--${port}.bind-addr=127.0.0.1:0`)
  const program = new RunningProgram([BUNDLE, 'server', `--state-dir=${folder}`, ...flags])
  const [, remedy] = await program.line(/members\.json cannot be read; (.*)/)
  expect(remedy).toMatch(/another node of the cluster is running.*move it aside/)
})
