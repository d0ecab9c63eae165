import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, test, vi } from 'vitest'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { adminPage, freeAddress, metricOf, startMember } from '../../support/piko/cluster.ts'
import { cleanUp } from '../../support/runner/clean-up.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { beginServer, ENDPOINT } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** When a starting node opens its ports, in a cluster that shares records. */

const key = makeSigningKey('HS256')
const SHARED = [
  '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
  `--upstream.auth.hmac-secret-key=${key.verifier}`,
]

/** The timeout is longer than a test may take, unless the test sets it. */
function flagsOf(own: HostPort, list: readonly HostPort[], timeout = '5m'): string[] {
  return [
    ...SHARED,
    '--cluster.gossip.bind-addr',
    formatHostPort(own),
    `--cluster.join=${list.map(formatHostPort).join(',')}`,
    `--cluster.join-timeout=${timeout}`,
  ]
}

/** An address that neither refuses connections nor answers. */
async function silentAddress(): Promise<HostPort & { close(): void }> {
  const address = await freeAddress()
  const server = createServer((socket) => socket.destroy()).listen(address.port, address.host)
  cleanUp(async () => void server.close())
  await once(server, 'listening')
  return { ...address, close: () => void server.close() }
}

test('nodes that start simultaneously reject a revoked token as soon as they serve requests', async () => {
  const old = await startMember('old', SHARED)
  await new ApiClient(old).get('revokeTokens', { body: { sub: 'lost' } })
  const fields = { authorization: `Bearer ${await signToken(key, { sub: 'lost' })}` }
  const young = await Promise.all([1, 2, 3].map(freeAddress))
  const list = [...young, old.addresses.gossip, await silentAddress()]
  const statuses = young.map(async (own, i) => {
    const { upstream } = (await startMember(`n${i}`, flagsOf(own, list))).addresses
    const path = `/piko/v1/upstream/${ENDPOINT}`
    return (await tryAccess(upstream, { path, upgrade: true, fields })).status
  })
  expect(await Promise.all(statuses)).toEqual([401, 401, 401])
})

test('a cold start does not wait for addresses that refuse connections, or for nodes that are also starting', async () => {
  const list = await Promise.all([1, 2, 3, 4].map(freeAddress))
  const starts = list.slice(1).map(async (own, i) => startMember(`n${i}`, flagsOf(own, list)))
  for (const node of await Promise.all(starts)) {
    expect((await adminPage(node, '/metrics')).text).toContain('piko_node_uninformed 0')
  }
})

const OTHER_SECRET = '--cluster.secret=another-secret-of-at-least-thirty-two-bytes'

test('a node whose secret is rejected says so, and is not ready until that peer stops', async () => {
  const old = await startMember('old', [OTHER_SECRET])
  const [own, admin] = await Promise.all([freeAddress(), freeAddress()])
  const url = `http://${formatHostPort(admin)}`
  const { log, started } = beginServer([
    ...flagsOf(own, [own, old.addresses.gossip]),
    `--admin.bind-addr=${formatHostPort(admin)}`,
  ])
  await log.logged('not ready: the cluster secret differs from that of the other nodes')
  const response = await fetch(`${url}/ready`)
  expect(response.status).toBe(503)
  expect(await response.text()).toContain('the cluster secret differs')
  expect((await runPiko(`server doctor --server.url ${url}`)).stdout).toContain('secret-mismatch')

  const peers = [own, old.addresses.gossip].map(formatHostPort).join(',')
  const restarted = await startMember('restarted', [OTHER_SECRET, `--cluster.join=${peers}`])
  expect((await adminPage(old, '/ready')).status).toBe(200)
  await Promise.all([old.stop(), restarted.stop()])
  await started
  expect((await fetch(`${url}/ready`)).status).toBe(200)
})

test('a node that serves beside a peer with another secret reports it until the peer stops', async () => {
  const [other, same] = [
    await startMember('other', [OTHER_SECRET]),
    await startMember('same', SHARED),
  ]
  const peers = [other, same].map(({ addresses }) => formatHostPort(addresses.gossip))
  const node = await startMember('node', [...SHARED, `--cluster.join=${peers.join(',')}`])
  const problems = async () => JSON.stringify(await new ApiClient(node).get('listProblems'))
  await expect.poll(problems).toContain('secret-split')
  await other.stop()
  await expect.poll(problems).not.toContain('secret-split')
})

test.each([
  ['has a cluster.secret, but this node has none', [OTHER_SECRET], []],
  ['has no cluster.secret, but this node has one', [], [OTHER_SECRET]],
])('a joining node logs that its peer %s', async (reason, theirs, ours) => {
  const { addresses } = await startMember('old', theirs)
  const { log } = beginServer([...ours, `--cluster.join=${formatHostPort(addresses.gossip)}`])
  await expect(log.mentions(reason)).resolves.toBeUndefined()
})

test('a node that is waiting for an unresponsive join address is not ready, and its upstream port is closed', async () => {
  const [own, admin, upstream] = await Promise.all([freeAddress(), freeAddress(), freeAddress()])
  const { log } = beginServer([
    ...flagsOf(own, [own, await silentAddress()]),
    '--admin.bind-addr',
    formatHostPort(admin),
    '--upstream.bind-addr',
    formatHostPort(upstream),
  ])
  await log.logged('waiting for the nodes to join')
  expect((await fetch(`http://${formatHostPort(admin)}/ready`)).status).toBe(503)
  await expect(fetch(`http://${formatHostPort(upstream)}`)).rejects.toMatchObject({
    cause: { code: 'ECONNREFUSED' },
  })
})

test('with wait_for_silent disabled, a single node does not wait for an unresponsive join address', async () => {
  const flags = flagsOf(await freeAddress(), [await silentAddress()])
  const alone = ['--no-cluster.wait-for-silent', '--no-cluster.abort-if-join-fails']
  const node = await startMember('n1', [...flags, ...alone])
  expect(await metricOf(node, 'piko_node_uninformed')).toBe(0)
})

test('after the join timeout a node starts anyway, and reports itself as unsynced while an address is unresponsive', async () => {
  const own = await freeAddress()
  const silent = await silentAddress()
  const node = await startMember('n1', flagsOf(own, [own, silent], '100ms'))
  expect(await metricOf(node, 'piko_node_uninformed')).toBe(1)
  expect(JSON.stringify(await new ApiClient(node).get('listEvents'))).toContain('node.uninformed')
  expect(await metricOf(node, 'piko_problem{code="uninformed"}')).toBe(1)

  silent.close()
  await node.log.logged('caught up with the cluster')
  expect(await metricOf(node, 'piko_node_uninformed')).toBe(0)
  expect(await metricOf(node, 'piko_problem{code="uninformed"}')).toBe(0)
})

const WRITES = ['token revoke --sub lost', 'tenant create acme']
const NOT_JOINED = 'in effect only on this node, which has not joined its cluster'

test.each(WRITES)('%s fails on a node that is still waiting for its peers', async (command) => {
  const [own, admin] = await Promise.all([freeAddress(), freeAddress()])
  const flags = flagsOf(own, [own, await silentAddress()])
  const { log } = beginServer([...flags, `--admin.bind-addr=${formatHostPort(admin)}`])
  await log.logged('waiting for the nodes to join')
  const { code, stderr } = await runPiko(`${command} ${atNode({ addresses: { admin } })}`)
  expect([code, stderr]).toEqual([1, expect.stringContaining(NOT_JOINED)])
})

test('a write fails on a node that started without its peers, until it stops looking for them', async () => {
  const [own, silent] = [await freeAddress(), await silentAddress()]
  const node = await startMember('n1', flagsOf(own, [own, silent], '100ms'))
  const revoke = async () => (await runPiko(`${WRITES[0]} ${atNode(node)}`)).stderr
  expect(await revoke()).toContain(NOT_JOINED)
  silent.close()
  await node.log.logged('caught up with the cluster')
  expect(await revoke()).not.toContain(NOT_JOINED)
})

test('a revocation applies but gets a 503 on a node whose only join address is wrong', async () => {
  const join = `--cluster.join=${formatHostPort(await freeAddress())}`
  const node = await startMember('n1', [...SHARED, join, '--cluster.abort-if-join-fails=false'])
  const api = new ApiClient(node)
  expect(await api.call('revokeTokens', { body: { sub: 'lost' } })).toMatchObject({
    status: 503,
    body: { code: 'not-joined' },
  })
  expect(JSON.stringify(await api.get('listRevocations'))).toContain('sub:lost')
})

test('a write succeeds on a single node, at a first start or in a ready cluster', async () => {
  const list = await Promise.all([1, 2].map(freeAddress))
  const starts = [SHARED, flagsOf(list[0], list), flagsOf(list[1], list)]
  for (const [i, flags] of starts.entries()) {
    const node = await startMember(`n${i}`, flags)
    const { code, stderr } = await runPiko(`${WRITES[0]} ${atNode(node)}`)
    expect([code, stderr]).toEqual([0, expect.not.stringContaining(NOT_JOINED)])
  }
})

test("an event stream that resumes on a starting node gets its peers' events", async () => {
  const old = await startMember('old', SHARED)
  const api = new ApiClient(old)
  for (const sub of ['before', 'during']) await api.get('revokeTokens', { body: { sub } })
  const { events } = await api.get('listEvents')
  const after = events.find(({ subject }) => subject === 'before').id
  const [own, admin] = await Promise.all([freeAddress(), freeAddress()])
  const flags = flagsOf(own, [old.addresses.gossip])
  const { server, started } = beginServer([...flags, `--admin.bind-addr=${formatHostPort(admin)}`])
  // Resume the stream at the moment when the admin port is open, but the gossip port is not.
  const url = `http://${formatHostPort(admin)}/api/v1/events?types=token.revoked`
  const recent = async () => new ApiClient({ addresses: { admin } }).get('listEvents')
  const { gossipPort } = server.components
  let stream
  vi.spyOn(gossipPort, 'listen').mockImplementationOnce(async (address) => {
    stream = await fetch(url, { headers: { 'last-event-id': after } })
    return gossipPort.listen(address)
  })
  await started
  await expect.poll(async () => JSON.stringify(await recent())).toContain('"during"')
  await api.get('revokeTokens', { body: { sub: 'later' } })
  let text = ''
  for await (const chunk of stream.body.pipeThrough(new TextDecoderStream())) {
    if ((text += chunk).includes('"later"')) break
  }
  expect(text).toContain('"during"')
})
