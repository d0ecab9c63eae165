import { createPublicKey } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { formatKeyFingerprint } from '#io/auth/keys/key-fingerprint.ts'
import { hashKey } from '#io/auth/keys/verification-key.ts'
import { dial } from '#sdk/index.ts'
import { signToken } from '../../support/auth/token-keys.ts'
import { metricOf } from '../../support/piko/cluster.ts'
import { countStrikesInOneWindow } from '../../support/piko/count-strikes-in-one-window.ts'
import { dialPort, ENDPOINT } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { startForward } from '../../support/piko/tcp.ts'
import {
  expectEcho,
  NEW_KEY,
  OLD_KEY,
  PORT_KEY,
  startTenantFixture,
} from '../../support/piko/tenant-fixture.ts'

/** A connection of `piko forward` or the SDK outlives its key, if it has a successor token. */

const PAUSED = 'paused connections whose key was removed'
const ANN = { sub: 'ann' }

async function expectServiceClosed({ service }, remaining = 0): Promise<void> {
  await expect.poll(() => service.sockets.size).toBe(remaining)
}

test('connections resume at another node, and only a silent one is cancelled', async () => {
  const fixture = await startTenantFixture({ nodeCount: 2 })
  await fixture.connect({ sub: 'eve' })
  fixture.clientLink.stall()
  const { client, tokenFile } = await fixture.connect()
  writeFileSync(tokenFile, await signToken(NEW_KEY, ANN))
  fixture.clientLink.route = fixture.nodes[0].addresses.proxy
  await fixture.trust(NEW_KEY)
  await expectEcho(client)
  await expectServiceClosed(fixture, 1)
  await expectEcho(client)
  expect(fixture.entry.log.fieldsOf(PAUSED)).toMatchObject([{ connections: 2 }])
})

test.each([0, 1])(
  'revoking a removed key keeps it out, and spares a connection that resumed at node %d',
  async (index) => {
    const fixture = await startTenantFixture({ nodeCount: 2 })
    const { client, tokenFile } = await fixture.connect()
    writeFileSync(tokenFile, await signToken(NEW_KEY, ANN))
    fixture.clientLink.route = fixture.nodes[index].addresses.proxy
    await fixture.trust(NEW_KEY)
    await fixture.entry.log.logged(PAUSED)
    await expectEcho(client)

    const key = formatKeyFingerprint(hashKey(createPublicKey(OLD_KEY.verifier)))
    const { stdout, stderr } = await runPiko(`key revoke ${key} ${atNode(fixture.entry)}`)
    expect(stdout).toContain(`key "${key}" revoked`)
    expect(stderr).toMatch(/^piko: no node has this key loaded, as expected/m)

    await fixture.trust(OLD_KEY, NEW_KEY)
    const token = await signToken(OLD_KEY, ANN)
    for (const { addresses } of fixture.nodes) {
      const url = `http://127.0.0.1:${addresses.proxy.port}`
      await expect(dial(ENDPOINT, { url, tenantId: 'acme', token })).rejects.toThrow('revoked')
    }
    await expectEcho(client)
  },
)

test('an SDK connection carries no byte until its callback has returned a new token', async () => {
  const fixture = await startTenantFixture({ limits: { requests_in_flight: 1 } })
  let token = signToken(OLD_KEY, ANN)
  const url = `http://127.0.0.1:${fixture.clientLink.address.port}`
  const connection = await dial(ENDPOINT, { url, tenantId: 'acme', token: async () => token })
  onTestFinished(() => void connection.destroy())
  for (const text of ['a', 'b']) {
    connection.write(text)
    await once(connection, 'data')
  }
  let provide
  token = new Promise((resolve) => (provide = resolve))
  fixture.clientLink.stall()
  await fixture.trust(NEW_KEY)
  await fixture.entry.log.logged(PAUSED)
  connection.write('c')
  fixture.clientLink.resume()
  await expect.poll(async () => metricOf(fixture.entry, 'piko_proxy_requests_in_flight')).toBe(0)
  expect([...fixture.service.sockets][0].bytesRead).toBe(2)
  provide(await signToken(NEW_KEY, ANN))
  expect(String((await once(connection, 'data'))[0])).toBe('c')
})

test.each([
  ['the old token', OLD_KEY, ANN],
  ['another subject', NEW_KEY, { sub: 'eve' }],
  ['no subject', NEW_KEY, { sub: undefined }],
  ['an expired token', NEW_KEY, { ...ANN, exp: 1 }],
  ['other endpoints', NEW_KEY, { ...ANN, piko: { endpoints: ['other'] } }],
  ['no tenant', PORT_KEY, ANN],
])('a connection is reset if its forward has %s', async (_, key, claims) => {
  const fixture = await startTenantFixture()
  const { client, tokenFile } = await fixture.connect()
  writeFileSync(tokenFile, await signToken(key, claims))
  await fixture.trust(NEW_KEY)
  expect(await client.ending()).toBe('reset')
  await expectServiceClosed(fixture)
})

test('a connection whose token has no subject is not paused', async () => {
  const fixture = await startTenantFixture()
  const { client, tokenFile } = await fixture.connect({ sub: undefined })
  writeFileSync(tokenFile, await signToken(NEW_KEY, { sub: undefined }))
  await fixture.trust(NEW_KEY)
  expect(await client.ending()).toBe('reset')
  expect(fixture.entry.log.count(PAUSED)).toBe(0)
})

test.each([
  ['revokeTokens', { body: { jti: 'old' } }],
  ['blockEndpoint', { params: { id: ENDPOINT }, query: { tenant: 'acme' } }],
  ['deleteTenant', { params: { id: 'acme' } }],
])('%s resets a connection although its forward has a new token', async (operation, call) => {
  const fixture = await startTenantFixture()
  const { client, tokenFile } = await fixture.connect({ ...ANN, jti: 'old' })
  writeFileSync(tokenFile, await signToken(NEW_KEY, ANN))
  await fixture.api.get(operation, call)
  expect(await client.ending()).toBe('reset')
  await expectServiceClosed(fixture)
  expect(fixture.entry.log.count(PAUSED)).toBe(0)
})

test('a connection that is interrupted during the removal resumes afterwards', async () => {
  const fixture = await startTenantFixture()
  const { client, tokenFile, log } = await fixture.connect()
  writeFileSync(tokenFile, await signToken(NEW_KEY, ANN))
  fixture.clientLink.takeDown()
  await log.logged('waiting to resume a connection')
  await fixture.trust(NEW_KEY)
  fixture.clientLink.bringUp()
  await expectEcho(client)
  expect(log.messages).toContain('connection resumed')
})

test('a forward that missed the rotation does not get its address banned', async () => {
  const fixture = await startTenantFixture({ flags: ['--proxy.limits.exempt=192.0.2.1/32'] })
  countStrikesInOneWindow()
  const { address } = await fixture.connect()
  const clients = await Promise.all(Array.from({ length: 105 }, async () => dialPort(address)))
  await Promise.all(clients.map(expectEcho))
  await fixture.trust(NEW_KEY)
  const endings = await Promise.all(clients.map(async (client) => client.ending()))
  expect(new Set(endings)).toEqual(new Set(['reset']))
  expect(await metricOf(fixture.entry, 'piko_limits_exceeded_total{limit="bad_tokens"')).toBe(0)
})

test.each([
  ['continue with a new token', NEW_KEY, 'echoed'],
  ['all end with the old token', OLD_KEY, 'reset'],
])('with a token directory, connections %s', async (_, key, outcome) => {
  const fixture = await startTenantFixture()
  const tokenDir = makeStateDir()
  const tokenFile = join(tokenDir, 'acme.token')
  writeFileSync(tokenFile, await signToken(OLD_KEY, ANN))
  const flags = ['--connect.tenant-id=acme']
  const { address } = await startForward(fixture.clientLink.address, { flags }, { tokenDir })
  const clients = await Promise.all(Array.from({ length: 20 }, async () => dialPort(address)))
  await Promise.all(clients.map(expectEcho))
  writeFileSync(tokenFile, await signToken(key, ANN))
  await fixture.trust(NEW_KEY)
  await fixture.entry.log.logged(PAUSED)
  const outcomes = clients.map(async (client) =>
    key === NEW_KEY ? expectEcho(client).then(() => 'echoed') : client.ending(),
  )
  expect(new Set(await Promise.all(outcomes))).toEqual(new Set([outcome]))
})
