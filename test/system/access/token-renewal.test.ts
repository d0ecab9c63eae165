import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { dial, type Listener } from '#sdk/index.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { ENDPOINT } from '../../support/piko/piko.ts'
import { startListener, startNode } from '../../support/piko/sdk.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** A listener of this project sends its next token on the tunnel that it has. */

const key = makeSigningKey('ES256')
const SERVER = ['--upstream.auth.ecdsa-public-key', key.verifier, '--grace-period', '100ms']
const HOSTS = ['app.customer.com']

async function tokenFor(seconds: number, claims = {}): Promise<string> {
  const exp = Math.floor(Date.now() / 1_000) + seconds
  return signToken(key, { exp, piko: { hosts: HOSTS }, ...claims })
}

/** A listener whose first token ends soon, and whose later ones have these claims. */
async function listenerWith(url: string, later: object): Promise<Listener> {
  let calls = 0
  const token = async () => (calls++ === 0 ? tokenFor(4, { sub: 'old' }) : tokenFor(600, later))
  return startListener(url, { token, hosts: HOSTS })
}

async function revoke(node, sub: string): Promise<void> {
  await new ApiClient(node).get('revokeTokens', { body: { sub } })
}

test("a connection survives the renewal of its tunnel's token, and the tunnel closes when the new token is revoked", async () => {
  const { node, url, dialUrl } = await startNode(SERVER)
  const listener = await listenerWith(url, { sub: 'new' })
  listener.on('connection', (connection) => connection.on('error', () => {}).pipe(connection))
  const client = await dial(ENDPOINT, { url: dialUrl })
  onTestFinished(() => void client.destroy())
  client.on('error', () => {})
  await node.log.logged('upstream token renewed')
  const { tunnels } = await new ApiClient(node).get('listTunnels')
  expect(tunnels).toMatchObject([{ token_subject: 'new' }])
  await revoke(node, 'old')
  client.write('still here')
  expect(String(await once(client, 'data'))).toBe('still here')
  expect([node.log.count('upstream connected'), node.log.count('upstream disconnected')]).toEqual([
    1, 0,
  ])
  await revoke(node, 'new')
  await node.log.logged('upstream disconnected')
})

test('a renewed token must pass the same checks as at the handshake, or the tunnel is closed', async () => {
  const { node, url } = await startNode(SERVER)
  await revoke(node, 'stolen')
  const refused = {
    'endpoint not permitted': { piko: { hosts: HOSTS, endpoints: ['other'] } },
    'host not permitted: app.customer.com': { piko: {} },
    'unknown tenant': { piko: { hosts: HOSTS, tenant_id: 'acme' } },
    'revoked token': { sub: 'stolen' },
    'expired token': { exp: 1 },
  }
  const claims = Object.values(refused)
  const listeners = await Promise.all(claims.map(async (later) => listenerWith(url, later)))
  for (const listener of listeners) listener.on('error', () => {})
  await node.log.logged('upstream disconnected', claims.length)
  const reasons = node.log.fieldsOf('upstream token not renewed').map(({ reason }) => reason)
  expect(new Set(reasons)).toEqual(new Set(Object.keys(refused)))
  expect(node.log.count('upstream token renewed')).toBe(0)
})
