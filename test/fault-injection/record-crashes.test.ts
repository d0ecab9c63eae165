import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test, onTestFinished, vi } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { type NodeProcess, startNodeProcess } from '../support/piko/cluster.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import { WAIT_TIMEOUT_MS } from '../support/runner/eventually.ts'
import { HttpService } from '../support/http/http-service.ts'
import { tryAccess } from '../support/auth/try-access.ts'
import { ENDPOINT, startAgent } from '../support/piko/piko.ts'
import {
  buildRelease,
  PREVIOUS_RELEASES,
  whyNoPreviousRelease,
} from '../support/piko/previous-release.ts'
import { repetitions } from '../support/runner/repetitions.ts'
import { BUNDLE } from '../support/piko/running-program.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { fetchStatusAndBody } from '../support/load/steady-load.ts'
import { makeSigningKey, signToken } from '../support/auth/token-keys.ts'

/** Revocations outlive nodes that are killed, and a roll to the latest release and back. */

/** How many nodes of a test start after a killed one; more to measure. */
const ROUNDS = repetitions(4)
/** Twice the time after which a node gives up on a statement, and a retry; more to measure. */
const OUTAGE_SECONDS = repetitions(11)

const key = makeSigningKey('HS256')
const FLAGS = [
  '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
  `--upstream.auth.hmac-secret-key=${key.verifier}`,
]

const joining = (nodes: readonly NodeProcess[]) =>
  nodes.map(({ gossip }) => `--cluster.join=${formatHostPort(gossip)}`)

async function api(node: NodeProcess, path: string, body?: object): Promise<unknown> {
  const write = { method: 'POST', headers: { 'content-type': 'application/json' } }
  const url = `http://${formatHostPort(node.admin)}${path}`
  const response = await fetch(url, body && { ...write, body: JSON.stringify(body) })
  expect(response.status).toBe(200)
  return response.json()
}

const revoke = async (node: NodeProcess, jti: string) => api(node, '/api/v1/tokens/revoke', { jti })

async function admits(node: NodeProcess, jti: string): Promise<boolean> {
  const fields = { authorization: `Bearer ${await signToken(key, { jti })}` }
  const listener = { path: '/piko/v1/upstream/orders', upgrade: true, fields }
  return (await tryAccess(node.upstream, listener)).status === 101
}

describe.each([
  ['embedded', false],
  ['PostgreSQL', true],
])('records after a crash (%s store)', (_, hasDatabase) => {
  skipTestsIf(hasDatabase ? whyNoPostgres() : undefined)
  const storage = async () =>
    hasDatabase ? `--state-url=${(await startPostgres()).url}` : `--state-dir=${makeStateDir()}`

  test('the other nodes enforce a revocation even if the node that accepted it is killed right after the write', async () => {
    // Without a database the nodes have no disks, so only replication can keep the revocation.
    const flags = [...FLAGS, hasDatabase ? await storage() : '--dev']
    const stays = await startNodeProcess('stays', flags)
    expect(await admits(stays, 'valid')).toBe(true)
    const admitted: string[] = []
    for (let round = 0; round <= ROUNDS; round++) {
      const node = await startNodeProcess(`n${round}`, [...flags, ...joining([stays])])
      for (let before = 0; before < round; before++) {
        if (await admits(node, `t${before}`)) admitted.push(`t${before} on n${round}`)
      }
      await revoke(node, `t${round}`)
      await node.program.stop('SIGKILL')
      if (await admits(stays, `t${round}`)) admitted.push(`t${round} on the node that stays`)
    }
    expect(admitted).toEqual([])
  }, 300_000)

  test('a single node that is killed right after each write loses no record', async () => {
    const flags = [...FLAGS, await storage()]
    for (let round = 0; round <= ROUNDS; round++) {
      const node = await startNodeProcess('n1', flags)
      expect(await api(node, '/api/v1/tokens/revocations')).toMatchObject({
        revocations: { length: round },
      })
      await revoke(node, `t${round}`)
      await node.program.stop('SIGKILL')
    }
  })
})

describe('PostgreSQL outage', () => {
  skipTestsIf(whyNoPostgres())

  test('no request fails while PostgreSQL is down, and a new node can still start', async () => {
    const postgres = await startPostgres()
    const flags = [...FLAGS, `--state-url=${postgres.url}`]
    const owner = await startNodeProcess('owner', flags)
    const entry = await startNodeProcess('entry', [...flags, '--workers=2', ...joining([owner])])
    const service = await HttpService.start((_, response) => void response.end('ok'))
    onTestFinished(async () => service.close())
    await startAgent(owner.upstream, service, {
      flags: ['--connect.token', await signToken(key, {})],
    })
    await revoke(entry, 'before')
    await api(entry, `/api/v1/endpoints/${ENDPOINT}?wait=online`)
    const failed: string[] = []
    const traffic = async (durationMs: number) => {
      const endMs = performance.now() + durationMs
      const askBoth = async () => {
        const answers = await Promise.all(
          [owner, entry].map(async ({ proxy }) => fetchStatusAndBody(proxy.port, ENDPOINT)),
        )
        failed.push(...answers.filter((answer) => answer !== '200 ok'))
        return performance.now() >= endMs
      }
      await vi.waitUntil(askBoth, { interval: 50, timeout: durationMs + WAIT_TIMEOUT_MS })
    }
    await expect.poll(async () => fetchStatusAndBody(entry.proxy.port, ENDPOINT)).toBe('200 ok')
    const outage = async () => {
      await postgres.stop()
      const late = await startNodeProcess('late', [...flags, ...joining([owner])])
      expect([await admits(late, 'before'), await admits(late, 'valid')]).toEqual([false, true])
    }
    await Promise.all([traffic(OUTAGE_SECONDS * 1_000), outage()])
    const back = entry.program.nextLine(/"connected to the database"/)
    await Promise.all([traffic(2_000), postgres.start(), back])
    await revoke(entry, 'after')
    expect([failed, await admits(owner, 'after')]).toEqual([[], false])
  })
})

test.skipIf(whyNoPreviousRelease() !== undefined).each(PREVIOUS_RELEASES)(
  'a rolling upgrade from $version and a rollback keep all records, and the record digests ' +
    'converge',
  async ({ commit }) => {
    const previous = await buildRelease(commit)
    const folders = [0, 1, 2].map(() => makeStateDir())
    const nodes = new Map<number, NodeProcess>()
    const revoked: string[] = []
    for (const program of [previous.program, BUNDLE, previous.program]) {
      for (const [i, folder] of folders.entries()) {
        await nodes.get(i)?.program.stop('SIGTERM')
        nodes.delete(i)
        if (program === BUNDLE && i === 0) addLaterRecord(folder)
        const flags = [...FLAGS, `--state-dir=${folder}`, ...joining([...nodes.values()])]
        const node = await startNodeProcess(`n${i}`, flags, program)
        nodes.set(i, node)
        revoked.push(`t${revoked.length}`)
        await revoke(node, revoked.at(-1) as string)
        // A node pulls for as long as another one gossips another digest than its own.
        const digests = async () =>
          new Set(await Promise.all([...nodes.values()].map(digestOf))).size
        await expect.poll(digests).toBe(1)
        for (const other of nodes.values()) {
          for (const jti of revoked) expect(await admits(other, jti)).toBe(false)
        }
      }
    }
  },
  300_000,
)

/** Adds a record of a kind that neither release knows. */
function addLaterRecord(folder: string): void {
  const path = join(folder, 'records.json')
  const saved = JSON.parse(readFileSync(path, 'utf8')) as { records: object[] }
  saved.records.push({ kind: 'later', key: 'a', counter: Date.now(), nodeId: 'n9', value: {} })
  writeFileSync(path, JSON.stringify({ ...saved, checksum: undefined }))
}

async function digestOf(node: NodeProcess): Promise<string> {
  const { id } = (await api(node, '/status/cluster/nodes/local')) as { id: string }
  const own = await api(node, `/status/gossip/nodes/${id}`)
  const { Entries: entries } = own as { Entries: { key: string; value: string }[] }
  return entries.find((entry) => entry.key === 'records')?.value ?? `none on ${id}`
}
