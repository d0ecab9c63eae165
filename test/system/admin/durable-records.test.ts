import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { type ClusterMember, startMember } from '../../support/piko/cluster.ts'

/** What operators change at run time outlives every node that holds it. */

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'

function stateFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-state-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

const joining = (member: ClusterMember) => [
  `--cluster.join=${formatHostPort(member.addresses.gossip)}`,
]

async function blockedOn(node: ClusterMember): Promise<string[]> {
  const { blocks } = await new ApiClient(node).get<{ blocks: { endpoint_id: string }[] }>(
    'listBlocks',
  )
  return blocks.map(({ endpoint_id: id }) => id).sort()
}

test('records survive the loss of any one node, and with state_dir also a full cluster restart', async () => {
  const folder = stateFolder()
  const first = await startMember('n1', [SECRET])
  const second = await startMember('n2', [SECRET, `--state-dir=${folder}`, ...joining(first)])
  const block = async (node: ClusterMember, id: string) =>
    new ApiClient(node).get('blockEndpoint', { params: { id } })

  expect(await block(first, 'a')).toMatchObject({ durable: false })
  expect(await block(second, 'b')).toMatchObject({ durable: true })
  const both = ['a', 'b']
  await expect.poll(async () => blockedOn(first)).toEqual(both)
  await expect.poll(async () => blockedOn(second)).toEqual(both)

  await first.stop()
  const third = await startMember('n3', [SECRET, ...joining(second)])
  // A node has the records before it is ready.
  expect(await blockedOn(third)).toEqual(both)

  await Promise.all([second.stop(), third.stop()])
  const again = await startMember('n2', [SECRET, `--state-dir=${folder}`])
  expect(await blockedOn(again)).toEqual(both)
})
