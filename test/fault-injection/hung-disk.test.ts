import { execFileSync } from 'node:child_process'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { startNodeProcess } from '../support/piko/cluster.ts'
import { ENROLLING, makeJoinKey, race, startEnrollingNode } from '../support/piko/enrollment.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Opening a FIFO that has no reader blocks, like any I/O on a hung disk. */
function hangWrites(directory) {
  for (const name of ['members.json.new', 'records.json.new', 'records.log', 'probe']) {
    execFileSync('mkfifo', [join(directory, 'fifo')])
    renameSync(join(directory, 'fifo'), join(directory, name))
  }
}

test("healthy nodes keep enrolling while the oldest node's disk hangs, and that node reports it", async () => {
  const directory = makeStateDir()
  // Blocked I/O occupies libuv's threads, so this node needs its own process.
  const oldest = await startNodeProcess('n1', [...ENROLLING, `--state-dir=${directory}`])
  const flags = [`--cluster.join=${formatHostPort(oldest.gossip)}`]
  const healthy = [await startEnrollingNode('n2', flags), await startEnrollingNode('n3', flags)]
  const { api } = healthy[0]
  await expect.poll(async () => (await api.get('listMembers')).members).toHaveLength(3)
  const joinKey = await makeJoinKey(healthy[0], { uses: 2 })

  hangWrites(directory)

  expect(await race(healthy, joinKey, ['pump-1', 'pump-2'])).toEqual({ enrolled: 2 })
  await expect
    .poll(async () => (await api.get('listProblems')).problems, { interval: 250 })
    .toContainEqual(expect.objectContaining({ code: 'disk-unwritable', node_id: 'n1' }))
})
