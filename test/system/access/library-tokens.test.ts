import { once } from 'node:events'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { WebSocket } from 'ws'
import { readTokenExpiry } from '#cli/contexts/login-expiry.ts'
import { getHint } from '#sdk/connect/connect-advice.ts'
import { issueToken, LIBRARY_TOKENS } from '../../support/auth/library-tokens.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startCluster } from '../../support/piko/cluster.ts'
import { startAgent } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

const key = makeSigningKey('HS256')
const auth = { hmac_secret_key: key.verifier }
const POSTDATED = LIBRARY_TOKENS.find(({ aheadS }) => aheadS > 0)
const WITH_TENANT = LIBRARY_TOKENS.find(({ tenant }) => tenant !== '')

const toHeaders = (token) => ({ authorization: `Bearer ${token}`, 'x-piko-endpoint': 'orders' })
const toTime = (seconds) => new Date(seconds * 1_000).toISOString()

/** Starts nodes with the tenant `acme`, and a rule that requires the subject `ann` for `/ann`. */
async function start(count, tenant = '') {
  const rule = { endpoint: 'orders', ...(tenant && { tenant }), allow: ['token'] }
  const access = [{ ...rule, path: '/ann', claims: { sub: 'ann' } }, rule]
  const yaml = JSON.stringify({ proxy: { auth, access }, upstream: { auth } })
  const nodes = await startCluster(count, { yaml, flags: ['--cluster.secret', 's'.repeat(32)] })
  const piko = async (line, env = {}) => runPiko(`${line} ${atNode(nodes[0])}`, { env })
  expect((await piko('tenant create acme')).code).toBe(0)
  const call = async (token, path = '/', node = nodes.at(-1)) =>
    tryAccess(node.addresses.proxy, { path, fields: toHeaders(token) })
  const statuses = async (token) =>
    Promise.all(nodes.map(async (node) => (await call(token, '/', node)).status))
  return { nodes, piko, call, statuses }
}

/** Serves the caller's name, and a response that never ends at `/stream`. */
async function serve(node, tenant) {
  const service = await HttpService.start(({ url, headers }, response) => {
    if (url === '/stream') response.write('open')
    else response.end(headers['x-forwarded-user'] ?? '')
  })
  const flags = ['--connect.token', await signToken(key, { piko: { tenant_id: tenant } })]
  const agent = await startAgent(node.addresses.upstream, service, { endpointId: 'orders', flags })
  await agent.log.logged('connected')
  return service
}

/** Opens a streaming response and a tunnel on each node, and returns a promise for each end. */
async function openConnections(nodes, token) {
  const headers = toHeaders(token)
  const ends: Promise<unknown>[] = []
  for (const { addresses } of nodes) {
    const response = await fetch(`http://127.0.0.1:${addresses.proxy.port}/stream`, { headers })
    ends.push(response.text().catch(() => 'aborted'))
  }
  for (const { addresses } of nodes) {
    const url = `ws://127.0.0.1:${addresses.upstream.port}/piko/v1/upstream/orders`
    const tunnel = new WebSocket(url, { headers }).on('error', () => {})
    await once(tunnel, 'open')
    ends.push(new Promise((resolve) => tunnel.once('close', resolve)))
  }
  return ends
}

function advanceClock(seconds) {
  const now = Date.now
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + seconds * 1_000)
  onTestFinished(() => clock.mockRestore())
}

describe.each(LIBRARY_TOKENS)('$name', (row) => {
  test('nodes admit the token, and each revocation ends its requests and connections', async () => {
    const { nodes, piko, call, statuses } = await start(3, row.tenant)
    await serve(nodes[0], row.tenant)
    const token = await issueToken(key, row, secondsFromNow(-1))
    for (const [claim, id] of Object.entries<string>({ jti: row.jti, sub: row.sub })) {
      await expect.poll(async () => statuses(token)).toEqual([200, 200, 200])
      const ends = await openConnections(nodes, token)
      const { stdout } = await piko(`token revoke --${claim} ${id} --output json`)
      expect(JSON.parse(stdout)).toMatchObject({ tunnels: 3, streams: 3 })
      await Promise.all(ends)
      expect(await statuses(token)).toEqual([401, 401, 401])
      if (claim === 'jti') await piko(`token restore jti:${id}`)
    }
    // The cutoff is the issuer's time, rounded up to a minute.
    if (row.aheadS > 0) advanceClock(row.aheadS + 60)
    const reissued = await issueToken(key, { ...row, aheadS: 0 }, secondsFromNow(2))
    await expect.poll(async () => statuses(reissued)).toEqual([200, 200, 200])
    expect((await call(reissued)).body).toBe(row.user)
    expect((await call(reissued, '/ann')).status).toBe(row.user === 'ann' ? 200 : 403)
  })

  test("the CLI and the SDK's hints read the token as nodes do", async () => {
    const { nodes, piko } = await start(1)
    const [issuedS, exp] = [secondsFromNow(-3e7), secondsFromNow(3_600)]
    const token = await issueToken(key, row, issuedS, exp)
    const { stdout } = await runPiko(`token inspect ${token} --output json`)
    const times = { issued_at: toTime(issuedS + row.aheadS), expires_at: toTime(exp) }
    expect(JSON.parse(stdout)).toMatchObject({ state: 'current', ...times })
    for (const id of [row.sub, row.jti]) expect(stdout).toContain(id)
    expect(readTokenExpiry(token)).toBe(toTime(exp))
    const status = await piko('status --output json', { PIKO_ADMIN_TOKEN: token })
    expect(status.stdout).toContain(toTime(exp))

    const { upstream, admin } = nodes[0].addresses
    const connect = `--connect.url=http://127.0.0.1:${upstream.port} --connect.token=${token}`
    const doctor = await runPiko(`doctor orders 127.0.0.1:${admin.port} ${connect}`)
    expect(doctor.stdout).toContain(`the token expires at ${toTime(exp)}`)

    const hint = (serverCode) => getHint({ serverCode }, { token, tenantId: 'x', endpointId: 'y' })
    expect(hint('expired-token')).toContain(toTime(exp))
    expect(hint('endpoint-not-permitted')).toContain('["orders"]')
    expect(hint('unknown-tenant').includes('"acme"')).toBe(row.tenant === 'acme')
  })
})

describe.each([
  { revoke: 'token revoke --sub ann', id: 'sub:ann', row: POSTDATED },
  { revoke: 'tenant delete acme', id: 'acme/deleted', row: { ...WITH_TENANT, aheadS: 32_400 } },
])('piko $revoke, for a token that is dated in the future', ({ revoke, id, row }) => {
  // No agent is connected, so an admitted request gets a 502.
  async function startAndUse() {
    const cluster = await start(3)
    const token = await issueToken(key, row, secondsFromNow(-1))
    await expect.poll(async () => (await cluster.call(token)).status).toBe(502)
    return { ...cluster, token, unused: await issueToken(key, row, secondsFromNow(0)) }
  }

  test("rejects the issuer's tokens permanently, and says how to undo the cutoff", async () => {
    const { piko, statuses, token, unused } = await startAndUse()
    const { code, stderr } = await piko(revoke)
    expect([code, stderr]).toEqual([0, expect.stringContaining(`"${id}"`)])
    await piko('tenant create acme')
    expect(await statuses(token)).toEqual([401, 401, 401])
    advanceClock(row.aheadS + 60)
    expect(await statuses(token)).toEqual([401, 401, 401])
    expect(await statuses(unused)).toEqual([401, 401, 401])
    const reissued = await issueToken(key, { ...row, aheadS: 0 }, secondsFromNow(2))
    expect(await statuses(reissued)).toEqual([502, 502, 502])
    await piko(`token restore ${id}`)
    expect(await statuses(token)).toEqual([502, 502, 502])
  })

  test('stores the cutoff at once, and a rerun keeps it', async () => {
    const { piko } = await startAndUse()
    const list = async () => (await piko('token list --output json')).stdout
    await piko(revoke)
    const stored = await list()
    const [, cutoff] = /"since": "(.*?)"/.exec(stored)
    expect(Date.parse(cutoff) / 1_000).toBeGreaterThanOrEqual(secondsFromNow(row.aheadS - 60))
    expect((await piko('event list --output json')).stdout).toContain(cutoff)
    await piko('tenant create acme')
    expect((await piko(revoke)).code).toBe(0)
    expect(await list()).toBe(stored)
  })

  test('takes a given cutoff as it is, and names the one that would cover the token', async () => {
    const { piko } = await startAndUse()
    const cutoff = toTime(secondsFromNow(600))
    const { stderr } = await piko(`${revoke} --issued-before ${cutoff}`)
    expect(stderr).toMatch(/omit --issued-before/)
    expect((await piko('token list --output json')).stdout).toContain(cutoff)
  })

  test('records a cutoff in the audit trail, and says if a later one stays', async () => {
    const { piko } = await start(1)
    const [later, earlier] = [9e5, 9e4].map((seconds) => toTime(secondsFromNow(seconds)))
    await piko(`${revoke} --issued-before ${later}`)
    expect((await piko('event list --output json')).stdout).toContain(later)
    expect((await piko(`${revoke} --issued-before ${earlier}`)).stderr).toContain(later)
  })

  test('changes nothing if the cutoff is invalid or in the past', async () => {
    const { piko, statuses } = await start(1)
    for (const time of ['tomorrow', toTime(secondsFromNow(-1))])
      expect((await piko(`${revoke} --issued-before ${time}`)).stderr).toContain('must be')
    expect(await statuses(await issueToken(key, row, secondsFromNow(0)))).toEqual([502])
  })
})

test('the log, token inspect and the agent name the cause of an iat in the future', async () => {
  const { nodes, call } = await start(1)
  const token = await issueToken(key, POSTDATED, secondsFromNow(0))
  await call(token)
  await nodes[0].log.entry('token issued in the future', ({ advice }) => advice.includes('UTC'))
  expect((await runPiko(`token inspect ${token}`)).stdout).toContain('UTC')
  expect(getHint({ serverCode: 'revoked-token' }, { token })).toContain('UTC')
})

test('piko token revoke rejects a token that is ahead by less than the clock tolerance', async () => {
  const { piko, call } = await start(1)
  const token = await issueToken(key, { ...POSTDATED, aheadS: 240 }, secondsFromNow(0))
  expect((await call(token)).status).toBe(502)
  await piko('token revoke --sub ann')
  expect((await call(token)).status).toBe(401)
})
