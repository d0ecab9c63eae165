import { expect, onTestFinished, test } from 'vitest'
import { waitForEndpoint, metricOf, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { KeyServer } from '../../support/auth/key-server.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { ENDPOINT, startAgent } from '../../support/piko/piko.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

/** Nodes whose keys come from a server that rotates them, fails and lies. */

const keys = { a: makeSigningKey('ES256'), b: makeSigningKey('RS256'), c: makeSigningKey('ES384') }
type KeyId = keyof typeof keys

async function tokenOf(id: KeyId): Promise<string> {
  const claims = { exp: secondsFromNow(300), jti: crypto.randomUUID() }
  // All ports share the key set, so that admin wants a claim of its own.
  const piko = { endpoints: ['*'], admin: 'read' }
  return signToken(keys[id], { ...claims, piko }, id)
}

/** What a new token of the key gets at each port, and through the other node. */
async function statusesOf([owner, other]: readonly ClusterMember[], id: KeyId) {
  const fields = { authorization: `Bearer ${await tokenOf(id)}`, 'x-piko-endpoint': ENDPOINT }
  const register = { fields, upgrade: true, path: '/piko/v1/upstream/another' }
  const status = { fields, path: '/status/upstream/endpoints' }
  const answers = [
    await tryAccess(owner!.addresses.proxy, { fields }),
    await tryAccess(other!.addresses.proxy, { fields }),
    await tryAccess(owner!.addresses.upstream, register),
    await tryAccess(owner!.addresses.admin, status),
  ]
  return answers.map((answer) => answer.status)
}

const IN = [200, 200, 101, 200]
const all = (status: number) => IN.map(() => status)
/** A 401 after a look for the key, a 503 during the pause between two looks. */
const REFUSED = IN.map(() => expect.toBeOneOf([401, 503]))

/** Two nodes that ask `server` every moment, and a service behind the first. */
async function cluster(server: KeyServer): Promise<readonly ClusterMember[]> {
  const flags = ['proxy', 'upstream', 'admin'].flatMap((port) => [
    `--${port}.auth.jwks.endpoint=${server.url.href}`,
    `--${port}.auth.jwks.cache-ttl=50ms`,
  ])
  const nodes = await startCluster(2, { flags: [...flags, '--admin.open-metrics=true'] })
  const [owner, other] = nodes as [ClusterMember, ClusterMember]
  const service = await HttpService.start((_request, response) => void response.end())
  onTestFinished(async () => service.close())
  await startAgent(owner.addresses.upstream, service, {
    flags: ['--connect.token', await tokenOf('a')],
  })
  await waitForEndpoint(other, owner.id)
  return nodes
}

/** Resolves when every node has tried to load the keys again since, and how that went. */
async function tried(nodes: readonly ClusterMember[], result: 'loaded' | 'failed'): Promise<void> {
  const metric = `piko_auth_key_set_loads_total{result="${result}"}`
  for (const node of nodes) {
    const before = await metricOf(node, metric)
    // The first may have been in flight.
    await expect.poll(async () => metricOf(node, metric)).toBeGreaterThan(before + 1)
  }
}

test('after a JWKS rotation, every port accepts only tokens signed by the current keys', async () => {
  const server = await KeyServer.start()
  server.serve({ a: keys.a })
  const nodes = await cluster(server)
  expect(await statusesOf(nodes, 'a')).toEqual(IN)
  server.serve({ a: keys.a, b: keys.b })
  await tried(nodes, 'loaded')
  expect(await statusesOf(nodes, 'a')).toEqual(IN)
  expect(await statusesOf(nodes, 'b')).toEqual(IN)
  server.serve({ b: keys.b })
  await tried(nodes, 'loaded')
  expect(await statusesOf(nodes, 'a')).toEqual(REFUSED)
  expect(await statusesOf(nodes, 'b')).toEqual(IN)
})

test.each([
  ['fails', 503, ''],
  ['returns HTML', 200, '<html>sign in</html>'],
  ['returns invalid keys', 200, '{"keys":[{}]}'],
])(
  'while the JWKS server %s, cached keys keep working and tokens with unknown keys get 503',
  async (_how, ...said) => {
    const [status, body] = said
    const server = await KeyServer.start()
    server.serve({ a: keys.a })
    const nodes = await cluster(server)
    server.say(body, status)
    await tried(nodes, 'failed')
    expect(await statusesOf(nodes, 'a')).toEqual(IN)
    // The token may be valid: agents retry after a 503, and give up after a 401.
    expect(await statusesOf(nodes, 'b')).toEqual(all(503))
    server.serve({ a: keys.a, b: keys.b })
    await tried(nodes, 'loaded')
    expect(await statusesOf(nodes, 'b')).toEqual(IN)
    expect(await statusesOf(nodes, 'c')).toEqual(REFUSED)
  },
)
