import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { TLSSocket, connect as connectTls } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { SecretText } from '#io/config/schema/secret-text.ts'
import { Database } from '#server/state/database/database.ts'
import { formatHostPort } from '#std/host-port.ts'
import { TestCa, readCertificate } from '../support/tls/certificates.ts'
import {
  type ClusterMember,
  metricOf,
  startMember,
  startNodeProcess,
} from '../support/piko/cluster.ts'
import {
  startPooler,
  startPostgres,
  whyNoPooler,
  whyNoPostgres,
} from '../support/servers/database-server.ts'
import { eventually } from '../support/runner/eventually.ts'
import { HttpService } from '../support/http/http-service.ts'
import { beginServer, ENDPOINT, startAgent } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { fetchStatusAndBody } from '../support/load/steady-load.ts'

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

test('while the database is down, writes get 503, and a new node loads records from a peer or waits', async () => {
  const postgres = await startPostgres()
  const file = join(makeStateDir(), 'url')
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
  await alone.log.entry(
    'waiting to load records from the database or from a ready node',
    () => true,
  )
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

test('usage data is imported from disk into the database, survives node replacement, and is counted once', async () => {
  const { url } = await startPostgres()
  const service = await HttpService.start((_, response) => void response.end('ok'))
  onTestFinished(async () => service.close())
  const disk = `--state-dir=${makeStateDir()}`
  const database = `--state-url=${url}`
  for (const [before, flags] of [[disk], [disk, database], [database], [database]].entries()) {
    const node = await startMember(`n${before}`, flags)
    const agent = await startAgent(node.addresses.upstream, service)
    await api(node, `/endpoints/${ENDPOINT}?wait=online`)
    expect(await fetchStatusAndBody(node.addresses.proxy.port, ENDPOINT)).toBe('200 ok')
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

test('sslmode and the other TLS parameters behave as they do in psql', async () => {
  const [authority, otherCa] = [new TestCa(), new TestCa('Another CA')]
  const [plain, right, misnamed] = await Promise.all([
    startPostgres(),
    startPostgres(authority.issue({ names: ['IP:127.0.0.1'] })),
    startPostgres(authority.issue({ names: ['DNS:localhost'] })),
  ])
  const root = `sslrootcert=${authority.cert}`
  for (const [{ url }, query, outcome] of [
    [plain, '', /^plain$/],
    [plain, 'sslmode=require', /does not support SSL/],
    [plain, 'ssl=true', /does not support SSL/],
    [plain, 'requiressl=1', /does not support SSL/],
    [plain, 'channel_binding=require', /login method none has none/],
    [plain, `sslmode=require&host=${plain.folder}`, /^plain$/],
    [right, 'ssl=true', /^TLS$/],
    [right, 'ssl_min_protocol_version=TLSv1.3', /^TLS$/],
    [right, 'ssl_min_protocol_version=TLSv1&ssl_max_protocol_version=TLSv1.1', /protocol/],
    [right, 'sslmode=require&sslrootcert=/missing', /file of sslrootcert cannot be read/],
    [right, '', /^TLS$/],
    [right, 'sslmode=disable', /no encryption/],
    [right, 'sslmode=require', /^TLS$/],
    [right, `sslmode=require&sslrootcert=${otherCa.cert}`, /unable to get local issuer/],
    [right, 'sslmode=verify-full', /unable to get local issuer/],
    [right, 'sslrootcert=system', /unable to get local issuer/],
    [right, `sslmode=verify-full&${root}`, /^TLS$/],
    [misnamed, `sslmode=verify-ca&${root}`, /^TLS$/],
    [misnamed, `sslmode=verify-full&${root}`, /does not match/],
  ] as const) {
    expect([query, await outcomeOf(`${url}?${query}`)]).toEqual([
      query,
      expect.stringMatching(outcome),
    ])
  }
  // A process reads the system's CAs only once, so this needs a new one.
  const flags = [`--state-url=${right.url}?sslrootcert=system`]
  const { admin } = await startNodeProcess('n1', flags, undefined, [
    'env',
    `SSL_CERT_FILE=${authority.cert}`,
  ])
  const metrics = await fetch(`http://${formatHostPort(admin)}/metrics`)
  expect(await metrics.text()).toContain('\npiko_database_up 1')
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('PGSSLMODE', 'verify-full')
  expect(await outcomeOf(plain.url)).toMatch(/does not support SSL/)
  expect(await outcomeOf(`${plain.url}?sslmode=disable`)).toBe('plain')
  expect(await outcomeOf(right.url)).toMatch(/unable to get local issuer/)
  vi.stubEnv('PGSSLROOTCERT', authority.cert)
  expect(await outcomeOf(right.url)).toBe('TLS')
  expect(await outcomeOf(misnamed.url)).toMatch(/does not match/)
})

test('channel_binding and require_auth restrict the accepted authentication methods', async () => {
  const authority = new TestCa()
  const postgres = await startPostgres(authority.issue())
  const roles = `CREATE ROLE scram LOGIN SUPERUSER PASSWORD 'p@ss/w';
    CREATE ROLE "postgres.ref" LOGIN SUPERUSER PASSWORD 'p@ss/w';
    CREATE ROLE clear LOGIN SUPERUSER PASSWORD 'p@ss/w'; CREATE ROLE "issued-2" LOGIN SUPERUSER;
    SET password_encryption = md5; CREATE ROLE md5 LOGIN SUPERUSER PASSWORD 'p@ss/w'`
  expect(await postgres.tool('psql', '-Xq', postgres.url, '-c', roles)).toBe('')
  await postgres.tool('psql', postgres.url, '-c', `ALTER SYSTEM SET ssl_ca_file = 'ca.pem'`)
  writeFileSync(join(postgres.data, 'ca.pem'), authority.pem)
  const methods = { postgres: 'trust', clear: 'password', md5: 'md5', 'issued-2': 'cert' }
  const lines = Object.entries(methods).map(([user, how]) => `hostssl all ${user} all ${how}\n`)
  const rest = 'host all all all scram-sha-256\nlocal all all scram-sha-256\n'
  writeFileSync(join(postgres.data, 'pg_hba.conf'), lines.join('') + rest)
  await postgres.stop()
  await postgres.start()
  const { cert, key } = authority.issue()
  for (const [user, query, outcome] of [
    // As Neon, Supabase, RDS and Cloud SQL print them.
    ['scram', 'sslmode=require&channel_binding=require', /^TLS$/],
    ['postgres.ref', 'sslmode=require&supa=base-pooler.x&pgbouncer=true', /^TLS$/],
    ['scram', `sslmode=verify-full&sslrootcert=${authority.cert}`, /^TLS$/],
    ['scram', `host=${postgres.folder}`, /^plain$/],
    [
      'issued-2',
      `sslmode=verify-ca&sslrootcert=${authority.cert}&sslcert=${cert}&sslkey=${key}`,
      /^TLS$/,
    ],
    ['issued-2', `sslcert=${cert}&sslkey=${key}&sslcertmode=disable`, /requires a valid client/],
    ['clear', 'channel_binding=require', /method password has none$/],
    ['md5', 'channel_binding=require', /method md5 has none$/],
    ['postgres', 'channel_binding=require', /method none has none$/],
    ['md5', 'channel_binding=prefer', /^TLS$/],
    ['scram', 'require_auth=md5,scram-sha-256', /^TLS$/],
    ['clear', 'require_auth=!md5', /^TLS$/],
    ['clear', 'require_auth=!md5,!password', /is password, which require_auth forbids$/],
    ['postgres', 'require_auth=scram-sha-256', /is none, which require_auth forbids$/],
  ] as const) {
    const url = `${postgres.url.replace('postgres@', `${user}:p%40ss%2Fw@`)}?${query}`
    expect([user, query, await outcomeOf(url)]).toEqual([
      user,
      query,
      expect.stringMatching(outcome),
    ])
  }

  // A proxy that ends TLS with its own certificate, which sslmode=require does not notice.
  const proxy = createServer((socket) => {
    socket.once('data', (request) => {
      const server = connect(postgres.port, '127.0.0.1', () => server.write(request))
      server.once('data', () => {
        socket.write('S')
        const near = new TLSSocket(socket, { isServer: true, ...readCertificate({ cert, key }) })
        const far = connectTls({ socket: server, rejectUnauthorized: false })
        pipeline(near, far, near, () => {})
      })
    })
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void proxy.close())
  await once(proxy, 'listening')
  const proxied = `postgres://scram:p%40ss%2Fw@127.0.0.1:${proxy.address().port}/postgres?ssl=true`
  expect(await outcomeOf(proxied)).toBe('TLS')
  expect(await outcomeOf(`${proxied}&channel_binding=require`)).toMatch(/channel binding check/)
})

test('the options parameter selects the schema, and target_session_attrs can require a writable server', async () => {
  const postgres = await startPostgres()
  const staging = `${postgres.url}?options=-c%20search_path%3Dstaging`
  expect(await outcomeOf(staging)).toMatch(/no schema has been selected/)
  await postgres.query('CREATE SCHEMA staging')
  expect(await outcomeOf(staging)).toBe('plain')
  const schemas = `SELECT DISTINCT schemaname FROM pg_tables WHERE tablename LIKE 'piko%'`
  expect(await postgres.query(schemas)).toEqual([{ schemaname: 'staging' }])
  // Tables later in the path are used, and not hidden by empty ones.
  await postgres.query('DROP TABLE staging.piko_cluster, staging.piko_usage')
  expect(await outcomeOf(`${postgres.url}?options=--search_path=public,staging`)).toBe('plain')
  expect(await postgres.query(schemas)).toEqual([{ schemaname: 'staging' }])
  expect(await outcomeOf(`${staging}&schema=public`)).toMatch(/the default schema is staging/)
  expect(await outcomeOf(`${postgres.url}?schema=public`)).toBe('plain')

  await postgres.query('ALTER DATABASE postgres SET default_transaction_read_only = on')
  expect(await outcomeOf(`${postgres.url}?target_session_attrs=primary`)).toBe('plain')
  expect(await outcomeOf(`${postgres.url}?target_session_attrs=read-write`)).toMatch(/read-only/)
})

test.skipIf(whyNoPooler())('a connection pooler that drops search_path is detected', async () => {
  const url = await startPooler(await startPostgres())
  expect(await outcomeOf(`${url}?options=-csearch_path=staging`)).toMatch(/drops the search_path/)
})

test('ten nodes can create the tables concurrently, and later nodes need no CREATE privilege', async () => {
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

test('after a database failure, queryIfUp fails fast until a regular query succeeds', async () => {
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
