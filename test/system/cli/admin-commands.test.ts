import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { startCluster, startNodeProcess, type ClusterMember } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { ENDPOINT, startServer, type RunningServer } from '../../support/piko/piko.ts'
import { startListener } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

/** `piko admin` and the lists of `piko status`, against real nodes. */

const NOT_DURABLE =
  'piko: warning: the node has not saved this change to disk, so it may be lost if all nodes ' +
  'stop; set state_dir, or check that it is writable\n'
const NEVER_SEEN = 'piko: warning: endpoint "shop" has never been seen; see "piko endpoint list"\n'

/** Runs `piko` with the admin port of a node. */
async function piko(node: RunningServer, line: string) {
  const { code, stdout, stderr } = await runPiko(`${line} ${atNode(node)} --output json`)
  return { code, stderr, result: stdout === '' ? undefined : (JSON.parse(stdout) as unknown) }
}

test('piko admin commands act on any node of a cluster, and piko status shows the result', async () => {
  const [first, second] = (await startCluster(2, {
    flags: ['--cluster.secret', 'a-secret-of-at-least-thirty-two-bytes'],
  })) as [ClusterMember, ClusterMember]
  const upstream = `http://127.0.0.1:${second.addresses.upstream.port}`
  await startListener(upstream, { name: 'vm1', tunnels: 1 })
  const done = async (line: string) => {
    const { code, stderr, result } = await piko(first, line)
    const warning = (result as { durable?: boolean }).durable === false ? NOT_DURABLE : ''
    expect({ line, code, stderr }).toEqual({ line, code: 0, stderr: warning })
    return result
  }

  const online = { endpoints: [{ id: ENDPOINT, nodes: ['n2'] }] }
  await expect.poll(async () => done('status endpoints')).toMatchObject(online)
  expect(await done('status endpoints --search other')).toEqual({ endpoints: [] })
  expect(await done('admin rebalance n2')).toEqual({ id: 'n2', moving: 0 })
  expect(await done('admin drain n2')).toMatchObject({ id: 'n2', draining: true })
  expect(await done('admin undrain n2')).toMatchObject({ id: 'n2', draining: false })

  await expect.poll(async () => done('status tunnels')).toMatchObject({ tunnels: [{}] })
  const { tunnels } = (await done('status tunnels --search vm1')) as { tunnels: { id: string }[] }
  const { id } = tunnels[0] as { id: string }
  expect(await done(`admin disconnect ${id}`)).toMatchObject({ id })

  const block = await done(`admin block ${ENDPOINT} --for 90m --reason abuse`)
  expect(block).toMatchObject({ durable: false })
  expect(await done('status blocks')).toMatchObject({
    blocks: [{ endpoint_id: ENDPOINT, reason: 'abuse' }],
  })
  expect(await done(`admin unblock ${ENDPOINT}`)).toEqual({ durable: false })

  expect(await piko(first, 'admin capture shop --for 5m')).toMatchObject({
    stderr: NEVER_SEEN,
    result: { running: true },
  })
  await send(first.addresses.proxy, { path: '/a', headers: { 'x-piko-endpoint': 'shop' } })
  const recorded = { requests: [{ path: '/a', node_id: 'n1' }] }
  const read = async () => done('status capture shop')
  await expect.poll(read).toMatchObject(recorded)
  expect(await done('admin stop-capture shop')).toMatchObject({ running: false })
  expect(await done('status captures')).toMatchObject({ captures: [{ endpoint_id: 'shop' }] })
  expect(await done('admin delete-capture shop')).toEqual({ durable: false })

  expect(await piko(first, 'admin revoke --sub a/b')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('no open tunnel or connection matches "a/b"'),
    result: { id: 'sub:a/b' },
  })
  expect(await done('status revocations')).toMatchObject({ revocations: [{ id: 'sub:a/b' }] })
  expect(await done('admin unrevoke sub:a/b')).toEqual({ durable: false })
})

test('piko admin prints no durability warning for a change that was persisted', async () => {
  const node = await startServer(['--state-dir', makeStateDir()])
  const blocked = { code: 0, stderr: NEVER_SEEN, result: { durable: true } }
  expect(await piko(node, 'admin block shop')).toMatchObject(blocked)
})

test('piko admin warns about nodes that have not received a change', async () => {
  const secret = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
  const n1 = await startServer([secret, '--state-dir', makeStateDir()])
  const join = `--cluster.join=${formatHostPort(n1.addresses.gossip)}`
  const victim = await startNodeProcess('victim', [secret, join])
  await n1.log.entry('node advertised an address', (fields) => fields['node-id'] === 'victim')
  await victim.program.stop('SIGKILL')
  expect(await piko(n1, 'admin block shop')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(
      /^piko: warning: node victim has not applied this change yet: .+\n/m,
    ),
    result: { missing_nodes: [{ id: 'victim' }] },
  })
})

test('piko admin explains why an action failed', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer([`--admin.auth.hmac-secret-key=${key.verifier}`])
  const failure = async (line: string) => {
    const { code, stderr } = await piko(node, line)
    return [code, stderr]
  }
  expect(await failure('admin unblock shop')).toEqual([
    1,
    'piko: failed to unblock endpoint "shop": missing authorization; set PIKO_ADMIN_TOKEN, ' +
      'or pass a token with --token-file\n',
  ])
  const reader = await signToken(key, { piko: { admin: 'read' } })
  expect(await failure(`admin unblock shop --token ${reader}`)).toEqual([
    1,
    'piko: failed to unblock endpoint "shop": this token is read-only or not an admin token; ' +
      'changes need a token from "piko token create --admin write"\n',
  ])
  const token = await signToken(key, { piko: { admin: 'write' } })
  expect(await failure(`admin drain n9 --token ${token}`)).toEqual([
    1,
    'piko: failed to drain node "n9": no node "n9" is in the cluster; see "piko node list"\n',
  ])
  expect(await failure('admin revoke')).toEqual([
    2,
    'piko: specify exactly one of --jti and --sub\n',
  ])
})

test('piko admin explains when --server.url points at a port other than the admin port', async () => {
  const { addresses, ...node } = await startServer()
  const proxy = { ...node, addresses: { ...addresses, admin: addresses.upstream } }
  const { stderr } = await piko(proxy, 'admin drain local')
  expect(stderr).toContain('is the upstream port of a Piko node; set --server.url to its admin')
})
