import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { releases } from '../releases/releases.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { send } from '../support/http/http-client.ts'
import { startMember, startNodeProcess } from '../support/piko/cluster.ts'
import { startAgent } from '../support/piko/piko.ts'
import { buildRelease, whyNoPreviousRelease } from '../support/piko/previous-release.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { eventually } from '../support/runner/eventually.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Real nodes of releases before 1.2.0 are refused as peers. */

skipTestsIf(whyNoPreviousRelease())

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const REFUSAL = 'node old runs a version older than 1.2.0; upgrade it to 1.2.3 first, or stop it'

const joining = (...addresses) => addresses.map((at) => `--cluster.join=${formatHostPort(at)}`)
const durable = () => [SECRET, `--state-dir=${makeStateDir()}`]

async function startRelease(version, flags) {
  const { program } = await buildRelease(releases().find((it) => it.version === version).commit)
  return startNodeProcess('old', flags, program)
}

const getProblems = async (api) =>
  (await api.get('listProblems')).problems.filter(({ code }) => code === 'node-too-old')
const getNodeIds = async (api) => (await api.get('listNodes')).nodes.map(({ id }) => id).sort()

test.each([
  ['1.1.0', 'with', [SECRET]],
  ['1.1.0', 'without', []],
  ['0.1.0', 'without', []],
])('a node does not join a %s cluster %s a secret', async (version, _, flags) => {
  const old = await startRelease(version, flags)
  const start = startMember('n1', [...flags, '--cluster.join-timeout=1h', ...joining(old.gossip)])
  await expect(start).rejects.toThrow(REFUSAL)
})

test('a 1.1.0 node that joins is excluded, cannot stop the cluster, and joins once upgraded', async () => {
  const n1 = await startMember('n1', durable())
  const n2Flags = [...durable(), ...joining(n1.addresses.gossip)]
  const n2 = await startMember('n2', n2Flags)
  const api = new ApiClient(n1)
  const getVoters = async () => (await api.get('listMembers')).members.map(({ id }) => id).sort()
  await expect.poll(getVoters).toEqual(['n1', 'n2'])

  const oldFlags = [...durable(), ...joining(n1.addresses.gossip)]
  const old = await startRelease('1.1.0', oldFlags)
  await eventually(async () =>
    expect(await getProblems(api)).toMatchObject(
      ['n1', 'n2'].map((id) => ({ node_id: id, subject: 'old', remedy: REFUSAL.split('; ')[1] })),
    ),
  )
  await n1.log.logged('refusing a node that runs a version older than 1.2.0')
  expect(await getNodeIds(api)).toEqual(['n1', 'n2'])

  // Its endpoints get no requests, and its writes are refused.
  await startAgent(old.upstream, { port: 1 }, { endpointId: 'stale' })
  const { cluster } = n1.server.components.membership.activeGossiper
  await expect.poll(() => cluster.node('old').state.get('endpoint:stale')).toBeDefined()
  const { body } = await send(n1.addresses.proxy, { headers: { 'x-piko-endpoint': 'stale' } })
  expect(String(body)).toContain('no available upstreams')
  const response = await fetch(`http://${formatHostPort(old.admin)}/api/v1/tokens/revoke`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ sub: 'eve' }),
  })
  expect((await response.json()).missing_nodes).toEqual(
    ['n1', 'n2'].map((id) => ({ id, error: REFUSAL })),
  )
  expect((await api.get('listRevocations')).revocations).toEqual([])

  // A node can restart, even if its join list names the old node first.
  await n2.stop()
  await startMember('n2', [...joining(old.gossip), ...n2Flags])
  await expect.poll(getVoters).toEqual(['n1', 'n2'])
  const service = { id: 'db', via: 'site', target: '192.0.2.1:5432', protocol: 'tcp' }
  expect(await api.get('createService', { body: service })).toEqual({ id: 'db', durable: true })

  await old.program.stop('SIGKILL')
  await startRelease('1.2.3', oldFlags)
  await expect.poll(async () => getProblems(api)).toEqual([])
  await expect.poll(getVoters).toEqual(['n1', 'n2', 'old'])
})
