import { renameSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, test, vi } from 'vitest'
import { DAY_MS } from '#std/duration.ts'
import { formatHostPort } from '#std/host-port.ts'
import { type NodeProcess, startNodeProcess } from '../support/piko/cluster.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import { eventually } from '../support/runner/eventually.ts'
import { tryAccess } from '../support/auth/try-access.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'

/** Processes whose clocks are wrong, or which were away for longer than deletions are kept. */

const key = makeSigningKey('HS256')
const FLAGS = [
  '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
  `--upstream.auth.hmac-secret-key=${key.verifier}`,
]

/** A machine whose clock a test can set, also while its node runs. */
function machine(id: string, flags: readonly string[] = []) {
  const file = join(makeStateDir(), 'clock')
  const setClock = (aheadMs: number) => {
    writeFileSync(`${file}.new`, String(aheadMs))
    renameSync(`${file}.new`, file)
  }
  async function start(aheadMs = 0, peers: readonly NodeProcess[] = []) {
    setClock(aheadMs)
    vi.stubEnv('CLOCK_FILE', file)
    vi.stubEnv('NODE_OPTIONS', `--require "${resolve('test/support/piko/shifted-clock.cjs')}"`)
    const joins = peers.map(({ gossip }) => `--cluster.join=${formatHostPort(gossip)}`)
    const starting = startNodeProcess(id, [...FLAGS, ...flags, ...joins])
    vi.unstubAllEnvs()
    return starting
  }
  return { setClock, start }
}

const stop = async ({ program }: NodeProcess) => program.stop('SIGTERM')

async function api(node: NodeProcess, path: string, body?: object, method = body && 'POST') {
  const headers = { 'content-type': 'application/json' }
  const url = `http://${formatHostPort(node.admin)}/api/v1${path}`
  const response = await fetch(url, { method, headers, body: body && JSON.stringify(body) })
  return { status: response.status, ...(await response.json()) }
}

async function offsetOf({ admin }: NodeProcess): Promise<number> {
  const metrics = await (await fetch(`http://${formatHostPort(admin)}/metrics`)).text()
  return Number(/^piko_clock_offset_seconds\S* (.*)/m.exec(metrics)?.[1])
}

async function admits(node: NodeProcess, claims: object): Promise<boolean> {
  const fields = { authorization: `Bearer ${await signToken(key, claims)}` }
  const listener = { path: '/piko/v1/upstream/orders', upgrade: true, fields }
  return (await tryAccess(node.upstream, listener)).status === 101
}

describe.each([
  ['embedded', false],
  ['PostgreSQL', true],
])('clock skew (%s store)', (_, hasDatabase) => {
  skipTestsIf(hasDatabase ? whyNoPostgres() : undefined)
  const storage = async () => [
    hasDatabase ? `--state-url=${(await startPostgres()).url}` : `--state-dir=${makeStateDir()}`,
  ]

  test('a node whose clock is ten minutes behind still revokes recent tokens, but refuses to create join keys', async () => {
    const flags = await storage()
    const right = await machine('right', flags).start()
    const wrong = machine('slow', hasDatabase ? flags : await storage())
    const slow = await wrong.start(-600_000, [right])
    const recent = { sub: 'mallory', iat: Math.floor(Date.now() / 1_000) - 60 }
    expect(await admits(right, recent)).toBe(true)
    const differs = expect.stringMatching(/the clock of node slow is (9m5\d|10m\d?)s? behind/)
    expect(await api(slow, '/tokens/revoke', { sub: 'mallory' })).toMatchObject({
      status: 200,
      warnings: [differs],
    })
    expect(await admits(right, recent)).toBe(false)
    const joinKey = { names: 'pump-*', expires_in: '5m' }
    expect(await api(slow, '/join-keys', joinKey)).toMatchObject({ status: 503, error: differs })
    expect(await offsetOf(slow)).toBeCloseTo(-600, -2)
    wrong.setClock(0)
    expect(await api(slow, '/join-keys', joinKey)).toMatchObject({ status: 200 })
    expect(await offsetOf(slow)).toBeCloseTo(0, -2)
  })

  test('starting once with a clock that is two years ahead does not expire records or usage', async () => {
    const { start } = machine('a', await storage())
    const holdings = async (node: NodeProcess) => [
      (await api(node, '/tokens/revocations')).revocations.length,
      (await api(node, '/blocks')).blocks.length,
      (await api(node, '/join-keys')).join_keys.length,
      (await api(node, '/usage')).total.requests,
    ]
    const before = await start()
    const end = new Date(Date.now() + 365 * DAY_MS).toISOString()
    await api(before, '/tokens/revoke', { jti: 'stolen', expires_at: end })
    await api(before, '/endpoints/abuse/block', { for: '2160h' })
    await api(before, '/join-keys', { names: 'pump-*', expires_in: '90d' })
    await tryAccess(before.proxy, { path: '/', fields: { 'x-piko-endpoint': 'shop' } })
    await eventually(async () => expect(await holdings(before)).toEqual([1, 1, 1, 1]))
    await stop(before)
    const ahead = await start(730 * DAY_MS)
    await ahead.program.line(
      hasDatabase ? /730 days ahead of that of the database/ : /check the system clock/,
    )
    await stop(ahead)
    expect(await holdings(await start())).toEqual([1, 1, 1, 1])
  })
})

test('a node that rejoins after 40 days does not resurrect a deleted rule, even if the node ran in isolation meanwhile', async () => {
  const [a, b] = ['a', 'b'].map((id) => machine(id, [`--state-dir=${makeStateDir()}`]))
  const stays = await a.start()
  const leaves = await b.start(0, [stays])
  await api(stays, '/access/rules/demo', { endpoint: 'shop', allow: ['public'] }, 'PUT')
  await stop(leaves)
  expect(await api(stays, '/access/rules/demo', undefined, 'DELETE')).toMatchObject({ status: 200 })
  await stop(await b.start(20 * DAY_MS))
  a.setClock(40 * DAY_MS)
  const returned = await b.start(40 * DAY_MS, [stays])
  expect((await api(returned, '/access/rules')).rules).toEqual([])
  // A node that stops makes the other one take all that it has.
  await stop(returned)
  expect((await api(stays, '/access/rules')).rules).toEqual([])
})
