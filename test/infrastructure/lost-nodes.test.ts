import { afterAll, beforeAll, expect, test } from 'vitest'
import { DEFAULT_GOSSIP_CONFIG } from '#core/gossip/config.ts'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { startMember, startNodeProcess } from '../support/piko/cluster.ts'
import { atNode, runPiko } from '../support/piko/run-piko.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { eventually } from '../support/runner/eventually.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'

/** What a cluster says about nodes that gossip has removed. */

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const { removeAfterMs } = DEFAULT_GOSSIP_CONFIG

// The nodes in this process remove an absent peer after three seconds instead of a minute.
beforeAll(() => void Object.assign(DEFAULT_GOSSIP_CONFIG, { removeAfterMs: 3_000 }))
afterAll(() => void Object.assign(DEFAULT_GOSSIP_CONFIG, { removeAfterMs }))

const joining = ({ addresses }) => `--cluster.join=${formatHostPort(addresses.gossip)}`

async function waitForNodes(node, ids: readonly string[]): Promise<void> {
  await eventually(async () => {
    const { nodes } = await new ApiClient(node).get('listNodes')
    expect(nodes.map(({ id }) => id).toSorted()).toEqual(ids)
  }, 30_000)
}

/** Returns the nodes that a revocation names, and those that any node reports as lost. */
async function findNamedNodes(node) {
  const api = new ApiClient(node)
  const { missing_nodes: missing = [] } = await api.get('revokeTokens', { body: { jti: 'stolen' } })
  const { problems } = await api.get('listProblems')
  const lost = problems.filter(({ code }) => code === 'node-lost').map(({ subject }) => subject)
  return { missing: missing.map(({ id }) => id), lost }
}

test.for(['state_dir', 'PostgreSQL'])(
  'with %s, writes and the doctor name a node that vanished, until it is forgotten',
  async (store, { skip }) => {
    const whyNot = store === 'PostgreSQL' ? whyNoPostgres() : undefined
    skip(whyNot !== undefined, whyNot)
    const url = store === 'PostgreSQL' ? (await startPostgres()).url : undefined
    const flags = () => [SECRET, url ? `--state-url=${url}` : `--state-dir=${makeStateDir()}`]
    const n1 = await startMember('n1', flags())
    const others = ['n2', 'n3'].map(async (id) => startMember(id, [...flags(), joining(n1)]))
    const nodes = [n1, ...(await Promise.all(others))]
    const n4 = await startNodeProcess('n4', [...flags(), joining(n1)])
    for (const node of nodes) await waitForNodes(node, ['n1', 'n2', 'n3', 'n4'])
    await n4.program.stop('SIGKILL')
    for (const node of nodes) await waitForNodes(node, ['n1', 'n2', 'n3'])

    expect(await findNamedNodes(n1)).toEqual({ missing: ['n4'], lost: ['n4', 'n4', 'n4'] })
    const doctor = await runPiko(['server', 'doctor', atNode(n1)])
    expect(doctor.stdout).toContain('node n4 vanished')
    expect(await new ApiClient(nodes[1]).get('forgetMembers')).toMatchObject({ forgotten: ['n4'] })
    expect(await findNamedNodes(n1)).toEqual({ missing: [], lost: [] })
  },
)

test('a rolling restart and a scale-down leave no node named as missing', async () => {
  const dirs = new Map(['n1', 'n2', 'n3'].map((id) => [id, `--state-dir=${makeStateDir()}`]))
  const start = async (id: string, peer?) =>
    startMember(id, [
      SECRET,
      dirs.get(id) ?? `--state-dir=${makeStateDir()}`,
      ...(peer ? [joining(peer)] : []),
    ])
  const nodes = [await start('n1')]
  for (const id of ['n2', 'n3']) nodes.push(await start(id, nodes[0]))
  // Pods of a Deployment return under new IDs.
  for (const id of ['n1', 'n2', 'n4']) {
    await nodes.shift().stop()
    nodes.push(await start(id, nodes[0]))
  }
  await nodes.pop().stop()
  for (const node of nodes) await waitForNodes(node, ['n1', 'n2'])
  for (const node of nodes) expect(await findNamedNodes(node)).toEqual({ missing: [], lost: [] })
})
