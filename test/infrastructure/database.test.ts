import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { SecretText } from '../../src/config/schema/secret-text.ts'
import { Database } from '../../src/server/database/database.ts'
import { formatHostPort } from '../../src/std/host-port.ts'
import { TestAuthority } from '../support/certificates.ts'
import { type ClusterMember, metricOf, startMember } from '../support/cluster.ts'
import { startPostgres, whyNoPostgres } from '../support/database-server.ts'
import { eventually } from '../support/eventually.ts'
import { HttpService } from '../support/http-service.ts'
import { beginServer, ENDPOINT, startAgent } from '../support/piko.ts'
import { skipTestsIf } from '../support/skip-tests-if.ts'
import { stateFolder } from '../support/state-folder.ts'
import { ask } from '../support/steady-load.ts'

/** Nodes with `state_url`. */

skipTestsIf(whyNoPostgres())

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const joining = ({ addresses }: ClusterMember) =>
  `--cluster.join=${formatHostPort(addresses.gossip)}`

async function api({ addresses }: Pick<ClusterMember, 'addresses'>, path: string, body?: object) {
  const write = { method: 'POST', headers: { 'content-type': 'application/json' } }
  const url = `http://${formatHostPort(addresses.admin)}/api/v1${path}`
  const response = await fetch(url, body && { ...write, body: JSON.stringify(body) })
  return { status: response.status, ...((await response.json()) as object) }
}

const ONE_REVOCATION = { revocations: { length: 1 } }

test('without its database a node refuses writes, and starts from a peer or waits', async () => {
  const postgres = await startPostgres()
  const file = join(stateFolder(), 'url')
  writeFileSync(file, `${postgres.url.replace('@', ':p%40ssword@')}\n`)
  const flags = [SECRET, `--state-url-file=${file}`]
  const n1 = await startMember('n1', flags)
  expect(await api(n1, '/tokens/revoke', { jti: 'a' })).toMatchObject({ durable: true })
  expect(await metricOf(n1, 'piko_database_up')).toBe(1)

  await postgres.stop()
  await n1.log.entry('database not available; retrying', () => true)
  expect(await api(n1, '/tokens/revoke', { jti: 'b' })).toMatchObject({ status: 503 })
  expect(await metricOf(n1, 'piko_database_up')).toBe(0)
  const n2 = await startMember('n2', [...flags, joining(n1)])
  expect(await api(n2, '/tokens/revocations')).toMatchObject(ONE_REVOCATION)
  expect(await api(n2, '/usage')).toMatchObject({ missing_nodes: [{ id: '(database)' }] })

  const alone = beginServer(flags)
  await alone.log.entry('waiting for the database, or for a node that serves', () => true)
  expect(alone.log.fieldsOf('node started')).toEqual([])
  await postgres.start()
  expect(await api({ addresses: await alone.started }, '/tokens/revocations')).toMatchObject(
    ONE_REVOCATION,
  )
  await eventually(async () => {
    expect(await api(n2, '/tokens/revoke', { jti: 'b' })).toMatchObject({ status: 200 })
  })
  expect(JSON.stringify(n1.log.fieldsOf('database not available; retrying'))).not.toContain(
    'ssword',
  )
})

test('usage of a disk is imported, outlives all nodes, and is counted once', async () => {
  const { url } = await startPostgres()
  const service = await HttpService.start((_, response) => void response.end('ok'))
  onTestFinished(async () => service.close())
  const disk = `--state-dir=${stateFolder()}`
  const database = `--state-url=${url}`
  for (const [before, flags] of [[disk], [disk, database], [database], [database]].entries()) {
    const node = await startMember(`n${before}`, flags)
    const agent = await startAgent(node.addresses.upstream, service)
    await api(node, `/endpoints/${ENDPOINT}?wait=online`)
    expect(await ask(node.addresses.proxy.port, ENDPOINT)).toBe('200 ok')
    await eventually(async () => {
      const usage = { total: { requests: before + 1 }, gaps: [], missing_nodes: [] }
      expect(await api(node, '/usage')).toMatchObject(usage)
    })
    await agent.stop()
    await node.stop()
  }
})

async function outcomeOf(url: string): Promise<string> {
  const database = new Database(new SecretText(url))
  onTestFinished(() => database.close())
  return database
    .query<{ ssl: boolean }>('SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()')
    .then(
      ([row]) => (row?.ssl === true ? 'TLS' : 'plain'),
      (error: Error) => error.message,
    )
}

test('sslmode means what it means to psql', async () => {
  const [authority, stranger] = [new TestAuthority(), new TestAuthority('Another CA')]
  const [plain, right, misnamed] = await Promise.all([
    startPostgres(),
    startPostgres(authority.issue({ names: ['IP:127.0.0.1'] })),
    startPostgres(authority.issue({ names: ['DNS:localhost'] })),
  ])
  const root = `sslrootcert=${authority.cert}`
  for (const [{ url }, query, outcome] of [
    [plain, '', /^plain$/],
    [plain, 'sslmode=require', /does not support SSL/],
    [right, '', /^TLS$/],
    [right, 'sslmode=disable', /no encryption/],
    [right, 'sslmode=require', /^TLS$/],
    [right, `sslmode=require&sslrootcert=${stranger.cert}`, /unable to verify/],
    [right, 'sslmode=verify-full', /unable to verify/],
    [right, 'sslrootcert=system', /unable to verify/],
    [right, `sslmode=verify-full&${root}`, /^TLS$/],
    [misnamed, `sslmode=verify-ca&${root}`, /^TLS$/],
    [misnamed, `sslmode=verify-full&${root}`, /does not match/],
  ] as const) {
    expect([query, await outcomeOf(`${url}?${query}`)]).toEqual([
      query,
      expect.stringMatching(outcome),
    ])
  }
})

test('ten nodes make the tables at once, and then nobody needs to create any', async () => {
  const postgres = await startPostgres()
  const outcomes = await Promise.all(
    Array.from({ length: 10 }, async () => outcomeOf(postgres.url)),
  )
  expect(new Set(outcomes)).toEqual(new Set(['plain']))
  expect(await postgres.query('SELECT revision FROM piko_head')).toHaveLength(1)
  await postgres.query(`CREATE ROLE piko LOGIN; REVOKE CREATE ON SCHEMA public FROM public;
    GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO piko`)
  const node = await startMember('n1', [
    `--state-url=${postgres.url.replace('postgres@', 'piko@')}`,
  ])
  expect(await api(node, '/tokens/revoke', { jti: 'a' })).toMatchObject({ durable: true })
})

test('after a failure only the statements that may wait try the database again', async () => {
  const postgres = await startPostgres()
  const database = new Database(new SecretText(postgres.url))
  onTestFinished(() => database.close())
  await postgres.stop()
  await expect(database.query('SELECT 1')).rejects.toThrow('ECONNREFUSED')
  await postgres.start()
  await expect(database.queryIfUp('SELECT 1')).rejects.toThrow('ECONNREFUSED')
  await database.query('SELECT 1')
  expect(await database.queryIfUp('SELECT 1 AS one')).toEqual([{ one: 1 }])
})
