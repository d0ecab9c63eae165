import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { startCluster, startNodeProcess, type ClusterMember } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { ENDPOINT, startServer, type RunningServer } from '../../support/piko/piko.ts'
import { startListener } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

/** Commands that change a cluster, and the lists that show the change, against real nodes. */

const NOT_DURABLE =
  'piko: warning: the node has not saved this change to disk, so it may be lost if all nodes ' +
  'stop; set state_dir, or check that it is writable\n'
const NEVER_SEEN = 'piko: warning: endpoint "shop" has never been seen; see "piko endpoint list"\n'

/** Runs `piko` with the admin port of a node. */
async function piko(node: RunningServer, line: string) {
  const { code, stdout, stderr } = await runPiko(`${line} ${atNode(node)} --output json`)
  return { code, stderr, result: stdout === '' ? undefined : (JSON.parse(stdout) as unknown) }
}

test('commands act on any node of a cluster, and the lists show the result', async () => {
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

  const online = [{ id: ENDPOINT, nodes: ['n2'] }]
  await expect.poll(async () => done('endpoint list')).toMatchObject(online)
  expect(await done('endpoint list --search other')).toEqual([])
  expect(await done('node rebalance n2')).toEqual({ id: 'n2', moving: 0 })
  expect(await done('node drain n2')).toMatchObject({ id: 'n2', draining: true })
  expect(await done('node undrain n2')).toMatchObject({ id: 'n2', draining: false })

  await expect.poll(async () => done('tunnel list')).toMatchObject([{}])
  const [{ id }] = await done('tunnel list --search vm1')
  expect(await done(`tunnel disconnect ${id}`)).toMatchObject({ id })

  const block = await done(`endpoint block ${ENDPOINT} --for 90m --reason abuse`)
  expect(block).toMatchObject({ durable: false })
  expect(await done('endpoint list --blocked')).toMatchObject([
    { endpoint_id: ENDPOINT, reason: 'abuse' },
  ])
  expect(await done(`endpoint unblock ${ENDPOINT}`)).toEqual({
    durable: false,
    changes: expect.any(Array),
  })

  expect(await piko(first, 'capture start shop --for 5m')).toMatchObject({
    stderr: NEVER_SEEN,
    result: { running: true },
  })
  await send(first.addresses.proxy, { path: '/a', headers: { 'x-piko-endpoint': 'shop' } })
  const recorded = [{ path: '/a', node_id: 'n1' }]
  const read = async () => done('capture get shop')
  await expect.poll(read).toMatchObject(recorded)
  expect(await done('capture stop shop')).toMatchObject({ running: false })
  expect(await done('capture list')).toMatchObject([{ endpoint_id: 'shop' }])
  expect(await done('capture delete shop')).toEqual({
    durable: false,
    changes: expect.any(Array),
  })

  expect(await piko(first, 'token revoke --sub a/b')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('no open tunnel or connection matches "a/b"'),
    result: { id: 'sub:a/b' },
  })
  expect(await done('token list')).toMatchObject([{ id: 'sub:a/b' }])
  expect(await done('token restore sub:a/b')).toEqual({
    durable: false,
    changes: expect.any(Array),
  })
})

test('a command prints no durability warning for a change that was persisted', async () => {
  const node = await startServer(['--state-dir', makeStateDir()])
  const blocked = { code: 0, stderr: NEVER_SEEN, result: { durable: true } }
  expect(await piko(node, 'endpoint block shop')).toMatchObject(blocked)
})

test('a command warns about nodes that have not received a change', async () => {
  const secret = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
  const n1 = await startServer([secret, '--state-dir', makeStateDir()])
  const join = `--cluster.join=${formatHostPort(n1.addresses.gossip)}`
  const victim = await startNodeProcess('victim', [secret, join])
  await n1.log.entry('node advertised an address', (fields) => fields['node-id'] === 'victim')
  await victim.program.stop('SIGKILL')
  expect(await piko(n1, 'endpoint block shop')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(
      /^piko: warning: node victim has not applied this change yet: .+\n/m,
    ),
    result: { missing_nodes: [{ id: 'victim' }] },
  })
})

test('a command explains why an action failed', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer([`--admin.auth.hmac-secret-key=${key.verifier}`])
  const failure = async (line: string) => {
    const { code, stderr } = await piko(node, line)
    return [code, stderr]
  }
  expect(await failure('endpoint unblock shop')).toEqual([
    1,
    'piko: failed to unblock endpoint "shop": missing authorization; set PIKO_ADMIN_TOKEN, ' +
      'or pass a token with --token-file; "piko login" saves a token\n',
  ])
  const reader = await signToken(key, { piko: { admin: 'read' } })
  expect(await failure(`endpoint unblock shop --token ${reader}`)).toEqual([
    1,
    'piko: failed to unblock endpoint "shop": this token is read-only or not an admin token; ' +
      'changes need a token from "piko token create --admin write"\n',
  ])
  const token = await signToken(key, { piko: { admin: 'write' } })
  expect(await failure(`node drain n9 --token ${token}`)).toEqual([
    1,
    'piko: failed to drain node "n9": no node "n9" is in the cluster; see "piko node list"\n',
  ])
  expect(await failure('token revoke')).toEqual([
    2,
    'piko: specify exactly one of --jti and --sub\n',
  ])
})

test('a command explains when --server.url points at a port other than the admin port', async () => {
  const { addresses, ...node } = await startServer()
  const proxy = { ...node, addresses: { ...addresses, admin: addresses.upstream } }
  const { stderr } = await piko(proxy, 'node drain local')
  expect(stderr).toContain('is the upstream port of a Piko node; set --server.url to its admin')
})
