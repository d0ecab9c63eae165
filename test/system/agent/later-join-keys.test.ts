import { expect, test } from 'vitest'
import { AGENT_RECORD } from '#server/features/agents/agent-record.ts'
import {
  enrollAt,
  makeJoinKey,
  outcomeOf,
  startEnrollingCluster,
  startEnrollingNode,
} from '../../support/piko/enrollment.ts'
import { listenOn } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

/** Join keys that are created when devices have already enrolled. */

const REPLICAS = { names: 'acme-*', uses: 2, shared: ['acme'] }

const createKey = async ({ api }, terms = {}) =>
  api.get('createJoinKey', { body: { ...REPLICAS, ...terms } })
const deleteKey = async ({ api }, { id }) => api.get('deleteJoinKey', { params: { id } })

async function expectRefused(node, terms, name, remedy) {
  const { key, warnings } = await createKey(node, terms)
  expect(warnings).toEqual([expect.stringContaining(remedy)])
  expect(await outcomeOf(enrollAt(node.url, name, key))).toMatch('409')
}

test('a later key adds replicas, and costs the running replicas no use', async () => {
  const [first, node] = await startEnrollingCluster(2)
  const [{ url }, stateDir, oldKey] = [node, makeStateDir(), await createKey(first)]
  await listenOn('acme', { url, token: enrollAt(url, 'acme-0', oldKey.key, stateDir) })
  await deleteKey(first, oldKey)
  const { key, warnings } = await createKey(node, { uses: 1 })
  expect(warnings).toBeUndefined()
  expect(await outcomeOf(enrollAt(url, 'acme-0', key, stateDir))).toBe('enrolled')
  await listenOn('acme', { url, token: enrollAt(url, 'acme-1', key) })
  expect(await outcomeOf(enrollAt(url, 'acme-2', key))).toMatch('used up')
})

test('an unrelated key warns when it is created, and enrolls nothing', async () => {
  const node = await startEnrollingNode('n1', ['--upstream.tenant-namespaces=false'])
  await node.api.get('createTenant', { body: { id: 'globex' } })
  const oldKey = await createKey(node)
  await enrollAt(node.url, 'acme-0', oldKey.key)()
  await deleteKey(node, oldKey)
  for (const names of ['*', 'acme*', 'acme-1'])
    await expectRefused(node, { names }, 'acme-1', "--names 'acme-*'")
  for (const terms of [
    { tenant: 'globex' },
    { shared: ['acme-0'] },
    { shared: [], listen: ['acme'], uses: 1 },
  ])
    await expectRefused(node, terms, 'acme-1', 'choose another endpoint')
  await expectRefused(node, { names: 'acme-0' }, 'acme-0', '--reenroll')
  const { key, warnings } = await createKey(node, { names: 'acme-0', reenroll: 'allow' })
  expect(warnings).toBeUndefined()
  expect(await outcomeOf(enrollAt(node.url, 'acme-0', key))).toBe('enrolled')
})

test("a replica that 0.5.0 enrolled is matched by its key's names, or else by its own", async () => {
  const node = await startEnrollingNode()
  const { records } = node.server.components
  const oldKey = await createKey(node)
  await enrollAt(node.url, 'acme-0', oldKey.key)()
  const { joinKeyNames: _, ...record } = records.get(AGENT_RECORD, 'acme-0').value
  await records.put(AGENT_RECORD, 'acme-0', record)
  await expectRefused(node, { names: '*' }, 'acme-1', "--names 'acme-*'")
  await deleteKey(node, oldKey)
  await expectRefused(node, { names: 'other-*' }, 'other-1', '--names')
  const key = await makeJoinKey(node, REPLICAS)
  expect(await outcomeOf(enrollAt(node.url, 'acme-1', key))).toBe('enrolled')
})

test('replicas of two keys can be approved after the cluster has lost their records', async () => {
  const [lost, node] = [await startEnrollingNode(), await startEnrollingNode()]
  await makeJoinKey(node)
  for (const name of ['acme-0', 'acme-1']) {
    const stateDir = makeStateDir()
    await enrollAt(lost.url, name, await makeJoinKey(lost, REPLICAS), stateDir)()
    const refusal = await enrollAt(node.url, name, '', stateDir)().catch(String)
    const query = { key_fingerprint: /[\da-f]{32}/.exec(refusal)[0] }
    await node.api.get('approveAgent', { params: { name }, query })
    expect(await outcomeOf(enrollAt(node.url, name, '', stateDir))).toBe('enrolled')
  }
})
