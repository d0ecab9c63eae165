import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { KeyServer } from '../../support/auth/key-server.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { startAgent, startServer } from '../../support/piko/piko.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

const FINAL = 'refused by the server; giving up'

test('a rejected listener is logged by both the node and the agent, without its token', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer(['--upstream.auth.hmac-secret-key', key.verifier])
  const token = await signToken(key, { piko: { endpoints: ['orders'] } })
  const options = { endpointId: 'shop', flags: ['--connect.token', token] }
  const agent = await startAgent(node.addresses.upstream, { port: 9 }, options)
  expect(await agent.log.entry(FINAL, () => true)).toMatchObject({
    reason: '401: endpoint not permitted',
    advice: 'connect.token does not permit "shop"; it permits ["orders"]',
  })
  expect(node.log.fieldsOf('listener refused')).toEqual([
    {
      'endpoint-id': 'shop',
      'client-ip': '127.0.0.1',
      status: 401,
      reason: 'endpoint not permitted',
    },
  ])
  const [, , signature = ''] = token.split('.')
  const logged = JSON.stringify([...node.log.everything(), ...agent.log.everything()])
  expect(logged).not.toContain(signature)
})

test('the node logs repeated listener rejections with the same IP and reason only once', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer(['--upstream.auth.hmac-secret-key', key.verifier])
  for (const endpointId of ['a', 'b', 'c']) {
    const agent = await startAgent(node.addresses.upstream, { port: 9 }, { endpointId })
    const { advice } = await agent.log.entry(FINAL, () => true)
    expect(advice).toBe('set connect.token or connect.token_file')
  }
  expect(node.log.count('listener refused')).toBe(1)
})

const signer = makeSigningKey('ES256')
const KEYED = ['--upstream.auth.ecdsa-public-key', signer.verifier]

test('an agent retries until its token becomes valid (nbf), but gives up if that time is far in the future', async () => {
  const { addresses, log } = await startServer(KEYED)
  const agentWith = async (nbf: number) => {
    const flags = ['--connect.token', await signToken(signer, { nbf })]
    return startAgent(addresses.upstream, { port: 9 }, { flags })
  }
  const far = await agentWith(secondsFromNow(3_600))
  expect((await far.log.entry(FINAL, () => true))['advice']).toMatch(/is not valid before 20/)
  const near = await agentWith(secondsFromNow(200))
  await near.log.logged('disconnected', 2)
  expect(near.log.count(FINAL)).toBe(0)
  await agentWith(secondsFromNow(2))
  await log.logged('upstream connected')
})

test('an agent with an expired token file keeps retrying until the file is replaced', async () => {
  const { addresses, log } = await startServer(KEYED)
  const file = join(mkdtempSync(join(tmpdir(), 'token-')), 'token')
  const expired = await signToken(signer, { exp: secondsFromNow(-60) })
  writeFileSync(file, expired)
  const agentWith = async (flags: string[]) =>
    startAgent(addresses.upstream, { port: 9 }, { flags })
  await (await agentWith(['--connect.token', expired])).log.logged(FINAL)
  const agent = await agentWith(['--connect.token-file', file])
  expect((await agent.log.entry('disconnected', () => true))['advice']).toMatch(/expired at/)
  writeFileSync(file, await signToken(signer))
  await log.logged('upstream connected')
})

test('an agent connects with a key that was published during the JWKS refetch cooldown', async () => {
  const keys = await KeyServer.start()
  keys.serve({ old: makeSigningKey('ES256') })
  const { addresses, log } = await startServer(['--upstream.auth.jwks.endpoint', keys.url.href])
  const flags = ['--connect.token', await signToken(signer, {}, 'new')]
  await (await startAgent(addresses.upstream, { port: 9 }, { flags })).log.logged(FINAL)
  const logged = { port: 'upstream', claim: 'kid', found: 'new', expected: '["old"]' }
  expect(log.fieldsOf('token refused')).toEqual([logged])
  keys.serve({ new: signer })
  await startAgent(addresses.upstream, { port: 9 }, { flags })
  await log.logged('upstream connected')
})

test("a token signed with the port's key is accepted while its tenant's JWKS is in the refetch cooldown", async () => {
  const keys = await KeyServer.start()
  keys.serve({ own: makeSigningKey('ES256') })
  const auth = { jwks: { endpoint: keys.url.href } }
  const yaml = JSON.stringify({ upstream: { tenants: [{ id: 'acme', auth }] } })
  const { addresses } = await startServer(['--proxy.auth.ecdsa-public-key', signer.verifier], yaml)
  for (const jti of ['a', 'b']) {
    const token = await signToken(signer, { jti, piko: { tenant_id: 'acme' } }, 'of-port')
    const fields = { authorization: `Bearer ${token}`, 'x-piko-tenant-id': 'acme', host: 'a.test' }
    expect((await tryAccess(addresses.proxy, { fields })).body).toContain('no available upstreams')
  }
})

test.each([
  [{ aud: 'other' }, { claim: 'aud', found: 'other', expected: 'piko' }],
  [{ piko: { tenant_id: 'acme' } }, { claim: 'piko.tenant_id', found: 'acme', expected: '' }],
  [{ piko: { listen: ['a'] } }, { found: '["a"]', expected: 'shop' }],
])('the node logs which claim caused it to reject a token with %j', async (claims, logged) => {
  const node = await startServer([...KEYED, '--upstream.auth.audience', 'piko'])
  const flags = ['--connect.token', await signToken(signer, { aud: 'piko', sub: 'd1', ...claims })]
  await startAgent(node.addresses.upstream, { port: 9 }, { flags, endpointId: 'shop' })
  expect(await node.log.entry('token refused', () => true)).toMatchObject({
    ...logged,
    subject: 'd1',
  })
})
