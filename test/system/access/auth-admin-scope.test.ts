import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { startCluster, startMember } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { KeyServer } from '../../support/auth/key-server.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { startServer } from '../../support/piko/piko.ts'
import type { RunningServer } from '../../support/piko/piko.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

/** A key that other ports have, too, opens the admin port with a claim of its own only. */

const shared = makeSigningKey('HS256')
const own = makeSigningKey('RS256')
const HMAC = (port: string) => `--${port}.auth.hmac-secret-key=${shared.verifier}`
const READ_REQUIRED = '403 {"error":"admin scope required: piko.admin must be read or write"}'
const WRITE_REQUIRED = '403 {"error":"admin scope required: piko.admin must be write"}'
const STATUS = '/status/upstream/endpoints'
const WARNING = 'admin keys are shared; tokens need the claim piko.admin on the admin port'

const tokens = {
  endpoints: await signToken(shared, { piko: { endpoints: ['orders'] } }),
  everything: await signToken(shared),
  read: await signToken(shared, { piko: { admin: 'read' } }),
  write: await signToken(shared, { piko: { admin: 'write' } }),
  own: await signToken(own),
}

/** What the admin port says to a token. */
async function answerTo(
  node: RunningServer,
  token: keyof typeof tokens,
  { path = STATUS, method = 'GET' } = {},
): Promise<string> {
  const url = `http://127.0.0.1:${node.addresses.admin.port}${path}`
  const headers = { authorization: `Bearer ${tokens[token]}` }
  const response = await fetch(url, { method, headers })
  const body = await response.text()
  return response.status === 200 ? '200' : `${response.status} ${body}`.trim()
}

const TENANT_YAML = `
upstream:
  tenants: [{ id: acme, auth: { hmac_secret_key: ${shared.verifier} } }]
`

describe.each([
  ['proxy', 'proxy', [HMAC('proxy')], ''],
  ['upstream', 'upstream', [HMAC('upstream')], ''],
  ['a tenant', 'tenant acme', [], TENANT_YAML],
])('when the admin port shares its key with %s', (_, name, flags, yaml) => {
  test('the admin port requires the piko.admin claim, and logs a warning at startup', async () => {
    const node = await startServer([HMAC('admin'), ...flags], yaml)
    expect(await answerTo(node, 'endpoints')).toBe(READ_REQUIRED)
    expect(await answerTo(node, 'everything', { path: '/metrics' })).toBe(READ_REQUIRED)
    expect(await answerTo(node, 'read')).toBe('200')
    expect(await answerTo(node, 'write')).toBe('200')
    expect(node.log.fieldsOf(WARNING)).toEqual([{ 'shared-with': name }])
    expect((await tryAccess(node.addresses.admin, { path: '/health' })).status).toBe(200)
  })
})

test('with a key used only by the admin port, reads need no claim, but writes need piko.admin=write', async () => {
  const node = await startServer([HMAC('admin')])
  expect(await answerTo(node, 'everything')).toBe('200')
  for (const path of [STATUS, '/metrics', '/nothing', `${STATUS}?forward=local`]) {
    for (const method of ['POST', 'PUT', 'DELETE', 'PATCH']) {
      expect(await answerTo(node, 'everything', { path, method })).toBe(WRITE_REQUIRED)
      expect(await answerTo(node, 'read', { path, method })).toBe(WRITE_REQUIRED)
    }
  }
  // There is nothing to write yet.
  expect(await answerTo(node, 'write', { method: 'POST' })).toBe('405')
  expect(node.log.count(WARNING)).toBe(0)
})

test('with two admin keys, only the key shared with another port requires the piko.admin claim', async () => {
  const rsa = `--admin.auth.rsa-public-key=${own.verifier}`
  const node = await startServer([HMAC('admin'), rsa, HMAC('upstream')])
  expect(await answerTo(node, 'own')).toBe('200')
  expect(await answerTo(node, 'everything')).toBe(READ_REQUIRED)
})

test('the piko.admin claim is also required for requests forwarded to another node', async () => {
  const flags = [HMAC('admin'), HMAC('proxy')]
  const [n1] = (await startCluster(2, { flags })) as [ClusterMember, ClusterMember]
  const path = `${STATUS}?forward=n2`
  expect(await answerTo(n1, 'endpoints', { path })).toBe(READ_REQUIRED)
  expect(await answerTo(n1, 'read', { path })).toBe('200')
})

test('a node with a shared admin key rejects a forwarded request that the first node accepted', async () => {
  const n1 = await startMember('n1', [HMAC('admin')])
  const { host, port } = n1.addresses.gossip
  const n2 = await startMember('n2', [
    HMAC('admin'),
    HMAC('upstream'),
    `--cluster.join=${host}:${port}`,
  ])
  await n1.log.logged('node advertised an address', 2)
  expect(await answerTo(n1, 'endpoints')).toBe('200')
  expect(await answerTo(n1, 'endpoints', { path: `${STATUS}?forward=n2` })).toBe(READ_REQUIRED)
  expect(await answerTo(n2, 'endpoints')).toBe(READ_REQUIRED)
})

test('a JWKS used by two ports counts as shared, unless the ports have different audiences', async () => {
  const server = await KeyServer.start()
  server.serve({ a: own })
  const jwks = (port: string) => `--${port}.auth.jwks.endpoint=${server.url.href}`
  const other = '--proxy.auth.jwks.cache-ttl=17m'
  const node = await startServer([jwks('admin'), jwks('proxy'), other])
  expect(await answerTo(node, 'own')).toBe(READ_REQUIRED)
  const apart = ['--admin.auth.audience=operators', '--proxy.auth.audience=clients']
  const second = await startServer([jwks('admin'), jwks('proxy'), ...apart])
  const token = await signToken(own, { aud: 'operators' }, 'a')
  const fields = { authorization: `Bearer ${token}` }
  expect((await tryAccess(second.addresses.admin, { path: STATUS, fields })).status).toBe(200)
  expect(second.log.count(WARNING)).toBe(0)
})

async function status(node: RunningServer, token: readonly string[]): Promise<string> {
  return (await runPiko(['status', 'upstream', 'endpoints', atNode(node), ...token])).stderr
}

test('piko status explains a missing token or a missing admin scope', async () => {
  const node = await startServer([HMAC('admin'), HMAC('upstream')])
  expect(await status(node, [])).toContain(
    '401 (missing authorization; set PIKO_ADMIN_TOKEN, or pass a token with --token-file)',
  )
  expect(await status(node, ['--token', tokens.endpoints])).toContain(
    '403 (admin scope required: piko.admin must be read or write)',
  )
  expect(await status(node, ['--token', tokens.read])).toBe('')
})

test('token create --admin read creates a token that can read the admin API but not reach endpoints', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'piko-admin-token-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const keyFile = join(folder, 'admin.key')
  writeFileSync(keyFile, shared.verifier)
  const argv = ['token', 'create', '--key-file', keyFile, '--admin', 'read']
  const { stdout: minted } = await runPiko(argv)
  const node = await startServer([HMAC('admin'), HMAC('proxy')])
  const fields = { authorization: `Bearer ${minted.trim()}`, 'x-piko-endpoint': 'orders' }
  expect((await tryAccess(node.addresses.admin, { path: STATUS, fields })).status).toBe(200)
  expect((await tryAccess(node.addresses.proxy, { fields })).body).toContain(
    'endpoint not permitted',
  )
})

test("an event stream is closed when its reader's token is revoked", async () => {
  const node = await startServer([HMAC('admin')])
  const clientOf = (token) => new ApiClient(node, { authorization: `Bearer ${token}` })
  const reader = clientOf(await signToken(shared, { sub: 'eve', piko: { admin: 'read' } }))
  const operator = clientOf(tokens.write)
  await operator.get('revokeTokens', { body: { sub: 'other' } })
  const events = reader.events('followEvents', { query: { types: 'token.revoked', last: '1' } })
  await events.next()
  await operator.get('revokeTokens', { body: { sub: 'eve' } })
  const readAll = async () => {
    for await (const { type } of events) expect(type).toBe('token.revoked')
  }
  await expect(readAll()).rejects.toThrow('terminated')
})
