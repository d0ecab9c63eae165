import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Client } from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { SecretText } from '#io/config/schema/secret-text.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { Database } from '#server/state/database/database.ts'
import type { RecordStore } from '#server/state/records/record-store.ts'
import { NO_CURSOR, RecordTable } from '#server/state/records/postgres/record-table.ts'
import { formatHostPort } from '#std/host-port.ts'
import { releases } from '../releases/releases.ts'
import { StoredState } from '../releases/stored-state.ts'
import { startMember, startNodeProcess } from '../support/piko/cluster.ts'
import { type Postgres, startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import { eventually } from '../support/runner/eventually.ts'
import { beginServer } from '../support/piko/piko.ts'
import { buildRelease, whyNoPreviousRelease } from '../support/piko/previous-release.ts'
import { BLOCK, FakeCluster, keysOf } from '../support/fakes/record-cluster.ts'
import { RecordingLogger } from '../support/piko/recording-logger.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

/** Who may use the tables in PostgreSQL, restores into them, and the problem that they raise. */

skipTestsIf(whyNoPostgres())

/** Real time, 25 times as fast between rounds. */
const timers = { ...SYSTEM_TIMERS, wait: async (ms: number) => SYSTEM_TIMERS.wait(ms / 25) }

let nodeCount = 0

/** A node that has tried once to read the tables. `secrets` has a letter for each secret. */
async function load(url: string, secrets = 'a', logger = new RecordingLogger()) {
  const database = new Database(new SecretText(url), {
    secrets: Array.from(secrets, (letter) => new SecretText(letter.trim())),
    logger,
  })
  const node = new FakeCluster().add(`n${nodeCount++}`, { database, timers, logger })
  await node.load()
  node.start()
  void node.finishStartup()
  return node
}

const problemOf = async (node: RecordStore) =>
  eventually(() => {
    const [fault] = node.getProblems()
    expect(fault?.code).toBe('database-unwritable')
    return fault
  })
const recovers = async (node: RecordStore) =>
  eventually(() => expect(node.getProblems()).toEqual([]))
const block = async (node: RecordStore, key: string) =>
  eventually(async () => node.put(BLOCK, key, {}))

const psql = async (postgres: Postgres, ...args: string[]) =>
  postgres.tool('psql', '-XAtq', postgres.url, ...args)
const TABLES = 'piko_format, piko_head, piko_records, piko_usage'
const DROP = `DROP TABLE ${TABLES}, piko_cluster`

const OLD = StoredState.all().find(({ version }) => version === '0.3.0') as StoredState
const OLD_TABLES = OLD.read('postgresql.sql').replaceAll(/^\\.*$/gm, '')

test('the tables stay usable across a cluster secret rotation, and another cluster cannot read or write them', async () => {
  const postgres = await startPostgres()
  const first = await load(postgres.url, 'a')
  await first.put(BLOCK, 'orders', {})
  await first.close()
  for (const secrets of ['b', ' ']) {
    const otherCluster = await load(postgres.url, secrets)
    await expect(otherCluster.put(BLOCK, 'users', {})).rejects.toThrow('another cluster.secret')
    expect(keysOf(otherCluster, BLOCK)).toEqual([])
    await otherCluster.close()
  }
  for (const secrets of ['ab', 'ba', 'b']) {
    const rotated = await load(postgres.url, secrets)
    expect([secrets, keysOf(rotated, BLOCK)]).toEqual([secrets, ['orders']])
    await rotated.close()
  }

  const [owner, heir] = [await load(postgres.url, 'b'), await load(postgres.url, 'c')]
  await postgres.query(/TRUNCATE.*/.exec((await problemOf(heir)).remedy)[0])
  await block(heir, 'users')
  expect(keysOf(heir, BLOCK)).toEqual(['orders', 'users'])
  expect((await problemOf(owner)).text).toContain('another cluster.secret')
  expect(keysOf(owner, BLOCK)).toEqual(['orders'])
})

test('when several clusters start on the same empty database, exactly one claims it', async () => {
  const { url } = await startPostgres()
  const nodes = await Promise.all(Array.from('abcd', async (secret) => load(url, secret)))
  expect(nodes.filter((node) => node.getStats().isDatabaseUp)).toHaveLength(1)
})

test('a node warns when an unknown node with the same secret writes to the tables', async () => {
  const [{ url }, logger] = [await startPostgres(), new RecordingLogger()]
  const [node, twin] = [await load(url, 'a', logger), await load(url, 'a')]
  await node.put(BLOCK, 'orders', {})
  expect(logger.messages).toEqual(['connected to the database'])
  await twin.put(BLOCK, 'users', {})
  await eventually(() => expect(logger.messages).toContain('an unknown node writes to the tables'))
})

test('a node whose tables belong to another cluster stays unready, and logs how to fix it', async () => {
  const { url } = await startPostgres()
  const flags = (letter: string) => [`--state-url=${url}`, `--cluster.secret=${letter.repeat(32)}`]
  await (await startMember('n1', flags('a'))).stop()
  const { log } = beginServer(flags('b'))
  await log.entry('waiting to load records from the database or from a ready node', () => true)
  expect(log.fieldsOf('database not available; retrying')).toMatchObject([
    { remedy: expect.stringContaining('previous_secrets') },
  ])
  await startMember('n2', [...flags('c'), `--cluster.previous-secrets=${'a'.repeat(32)}`])
})

test('privileges of PUBLIC and the Supabase roles are revoked on new and migrated tables', async () => {
  const postgres = await startPostgres()
  const roles = 'anon, authenticated, service_role'
  await postgres.query(`CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE service_role;
    CREATE ROLE backup; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC, backup, ${roles}`)
  const readers = async () =>
    psql(
      postgres,
      '-c',
      `SELECT rolname, count(*) FROM pg_roles, pg_tables
       WHERE tablename LIKE 'piko%' AND rolname !~ '^p[og]'
         AND has_table_privilege(rolname, schemaname || '.' || tablename, 'SELECT') GROUP BY 1`,
    )
  await (await load(postgres.url)).close()
  expect(await readers()).toBe('backup|5\n')
  await postgres.query(`${DROP}; ${OLD_TABLES}`)
  await load(postgres.url)
  expect(await readers()).toBe('backup|5\n')
  await postgres.query('GRANT SELECT ON piko_records TO anon')
  await eventually(async () => expect(await readers()).toBe('backup|5\n'))
})

test('a database user without migration privileges gets a warning, and works before and after the owner migrates', async () => {
  const postgres = await startPostgres()
  await postgres.query(OLD_TABLES)
  await postgres.query(`CREATE ROLE piko LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC;
    GRANT SELECT, INSERT, UPDATE, DELETE ON ${TABLES} TO piko; INSERT INTO piko_head VALUES (3)`)
  const [url, logger] = [postgres.url.replace('postgres@', 'piko@'), new RecordingLogger()]
  await (await load(url, 'a', logger)).put(BLOCK, 'orders', {})
  expect(logger.messages).toEqual(['the tables are not migrated', 'connected to the database'])
  await load(postgres.url)
  await (await load(url)).put(BLOCK, 'users', {})
  await expect((await load(url, 'b')).put(BLOCK, 'x', {})).rejects.toThrow('another cluster')
})

test('the migration removes duplicate rows from restored 0.3.0 tables, and prevents new duplicates', async () => {
  const postgres = await startPostgres()
  // Twice, and before the keys: every row and the head are there twice.
  const rows = OLD_TABLES.match(/^INSERT.*$/gm).join('\n')
  await postgres.query(OLD_TABLES.replaceAll(/^ALTER TABLE ONLY .*\n.*ADD CONSTRAINT.*$/gm, rows))
  await postgres.query(`UPDATE piko_head SET revision = 2;
    UPDATE piko_records SET revision = 1 WHERE kind = 'tenant'`)
  const database = new Database(new SecretText(postgres.url))
  onTestFinished(() => database.close())
  const [counts] = await database.query(`SELECT count(*), count(DISTINCT revision) AS revisions,
    max(revision) <= (SELECT revision FROM piko_head) AS is_led FROM piko_records`)
  expect(counts).toEqual({ count: '29', revisions: '29', is_led: true })
  for (const insert of [
    'piko_head VALUES (99)',
    'piko_format VALUES (1)',
    `piko_records VALUES ('x', 'x', 3, NULL, '')`,
    'piko_usage SELECT * FROM piko_usage',
  ]) {
    await expect(postgres.query(`INSERT INTO ${insert}`)).rejects.toThrow('duplicate key')
  }
})

const AS_IN_0_3_0 = 'DROP TABLE piko_cluster; DROP FUNCTION piko_merge CASCADE;'
const USAGE = (id: string, weight: number) =>
  `INSERT INTO piko_usage VALUES ('${id}', 'n', 1, NULL, ${weight}, '{}') ON CONFLICT DO NOTHING;`

test.each(['0.3.0', 'this release'])(
  'restoring a dump from %s while a node is running loses no record',
  async (release) => {
    const postgres = await startPostgres()
    const before = await load(postgres.url)
    for (const key of ['lifted', 'dumped', 'dumped', 'dumped']) await before.put(BLOCK, key, {})
    await before.close()
    await postgres.query(USAGE('past', 1) + USAGE('now', 1))
    if (release === '0.3.0') {
      await postgres.query(`${AS_IN_0_3_0} DROP INDEX piko_head_one_row, piko_format_one_row`)
    }
    const folder = makeStateDir()
    for (const way of ['-Fp', '--inserts', '--clean', '-Fc']) {
      await postgres.tool('pg_dump', way, '-f', join(folder, way), postgres.url)
    }
    const pgRestore = (...flags: string[]) =>
      postgres.tool('pg_restore', ...flags, '-d', postgres.url, join(folder, '-Fc'))
    for (const [way, isFilled, restore] of [
      ['plain', false, async () => psql(postgres, '-f', join(folder, '-Fp'))],
      ['plain', true, async () => psql(postgres, '-f', join(folder, '-Fp'))],
      ['inserts', true, async () => psql(postgres, '-f', join(folder, '--inserts'))],
      ['clean', true, async () => psql(postgres, '-f', join(folder, '--clean'))],
      ['pg_restore', true, async () => pgRestore()],
      ['pg_restore clean', true, async () => pgRestore('--clean', '--if-exists', '-1')],
    ] as const) {
      // The node starts on an empty database, so only the dump has the earlier records.
      await postgres.query(`DROP TABLE IF EXISTS ${TABLES}, piko_cluster`)
      const node = await load(postgres.url)
      if (isFilled) {
        await node.put(BLOCK, 'later', {})
        await node.put(BLOCK, 'lifted', {})
        await node.delete(BLOCK, 'lifted')
        await postgres.query(USAGE('now', 2))
      }
      const lifted = `SELECT revision FROM piko_records WHERE record LIKE '%"lifted"%'`
      const held = await postgres.query(lifted)
      const output = await restore()
      if (way.includes('clean')) expect(output).not.toContain('deadlock')
      if (isFilled && !way.includes('clean')) expect(await postgres.query(lifted)).toEqual(held)
      if (way === 'plain') expect(output).toContain('removed after this dump may return')
      await block(node, 'restored')
      const expected = ['dumped', isFilled ? 'later' : 'lifted', 'restored']
      await eventually(() => expect([way, keysOf(node, BLOCK)]).toEqual([way, expected]))
      await node.close()
      const fresh = await load(postgres.url, 'a')
      expect([way, keysOf(fresh, BLOCK)]).toEqual([way, expected])
      await fresh.close()
      const usage = await postgres.query('SELECT id, weight FROM piko_usage ORDER BY id')
      const weight = way.includes('clean') ? expect.any(String) : isFilled ? '2' : '1'
      expect([way, usage]).toEqual([
        way,
        [
          { id: 'now', weight },
          { id: 'past', weight: '1' },
        ],
      ])
    }
  },
)

test('a node never deadlocks with a restore that drops the tables in one transaction', async () => {
  const postgres = await startPostgres()
  const database = new Database(new SecretText(postgres.url))
  onTestFinished(() => database.close())
  await database.ensureTables()
  const table = new RecordTable(database)
  const dump = await postgres.tool('pg_dump', '--clean', postgres.url)
  const order = [...new Set(dump.match(/(?<=public\.)piko_[a-z]+(?=;)/g))]
  expect(order).toHaveLength(5)
  const restore = new Client(postgres.url)
  await restore.connect()
  onTestFinished(async () => restore.end())
  for (const [name, work] of Object.entries({
    read: async () => table.readChanges(NO_CURSOR, () => undefined),
    write: async () => table.put([{ kind: 'block', key: 'orders' }], NO_CURSOR),
    history: async () => table.markPopulatedSince(0, NO_CURSOR),
    probe: async () => table.probe(),
  })) {
    for (let locked = 1; locked < order.length; locked++) {
      await restore.query(`BEGIN; LOCK ${order.slice(0, locked).join()}`)
      let isDone = false
      const done = work().finally(() => (isDone = true))
      const waiting = 'SELECT FROM pg_locks WHERE NOT granted'
      await eventually(async () =>
        expect(isDone || (await restore.query(waiting)).rowCount > 0).toBe(true),
      )
      const rest = restore.query(`LOCK ${order.join()} NOWAIT`).then(() => 'locked', String)
      expect([name, locked, await rest]).toEqual([name, locked, 'locked'])
      await restore.query('ROLLBACK')
      await done
    }
  }
})

test("a dump can be restored into a new database, but by default not into another cluster's tables", async () => {
  const postgres = await startPostgres()
  await (await load(postgres.url)).put(BLOCK, 'orders', {})
  const dump = join(makeStateDir(), 'dump.sql')
  await postgres.tool('pg_dump', '-f', dump, postgres.url)
  const [copy, other] = ['copy', 'other'].map((name) => postgres.url.replace(/\w+$/, name))
  await psql(postgres, '-c', 'CREATE DATABASE copy', '-c', 'CREATE DATABASE other')
  expect(await postgres.tool('psql', '-Xq1', copy, '-f', dump)).not.toContain('ERROR')
  expect(keysOf(await load(copy), BLOCK)).toEqual(['orders'])

  const otherCluster = await load(other, 'b')
  const output = await postgres.tool('psql', '-Xq', other, '-f', dump)
  await otherCluster.put(BLOCK, 'users', {})
  expect(keysOf(otherCluster, BLOCK)).toEqual(['users'])
  await postgres.tool('psql', '-Xq', other, '-c', /session with: (.*)/.exec(output)[1], '-f', dump)
  await eventually(() => expect(keysOf(otherCluster, BLOCK)).toEqual(['orders', 'users']))
  await expect((await load(other)).put(BLOCK, 'x', {})).rejects.toThrow('another cluster')
})

test('an idle node reports each kind of database failure with a remedy, until the database recovers', async () => {
  const postgres = await startPostgres()
  await postgres.query('CREATE ROLE piko LOGIN; GRANT CREATE ON SCHEMA public TO piko')
  const node = await load(postgres.url.replace('postgres@', 'piko@'))
  await node.put(BLOCK, 'orders', {})
  const sql = (text: string) => async () => postgres.query(text)
  const setting = (value: string) =>
    sql(`ALTER ROLE piko SET default_transaction_read_only = ${value};
      SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'piko'`)
  const signal = join(postgres.data, 'standby.signal')
  const restart = (change: () => void) => async () => {
    await postgres.stop()
    change()
    await postgres.start()
  }
  // A quota, which only a write can notice.
  const fill = async () => {
    await postgres.query(`CREATE FUNCTION full_disk() RETURNS trigger LANGUAGE plpgsql
      AS 'BEGIN RAISE disk_full; END';
      CREATE TRIGGER quota BEFORE INSERT ON piko_records
      FOR EACH ROW EXECUTE PROCEDURE full_disk()`)
    await expect(node.put(BLOCK, 'users', {})).rejects.toThrow('disk_full')
  }
  for (const [cause, remedy, end] of [
    [
      async () => postgres.stop(),
      /that the database in state_url is running/,
      async () => postgres.start(),
    ],
    [setting('on'), /default_transaction_read_only/, setting('off')],
    [restart(() => writeFileSync(signal, '')), /the primary/, restart(() => rmSync(signal))],
    [
      sql('REVOKE INSERT ON piko_records FROM piko'),
      /grant/,
      sql('GRANT ALL ON piko_records TO piko'),
    ],
    [fill, /free up disk space/, sql('DROP TRIGGER quota ON piko_records')],
    [sql(`UPDATE piko_records SET record = '{'`), /DELETE FROM/, sql('DELETE FROM piko_records')],
    [
      sql('REVOKE INSERT ON piko_head FROM piko; DELETE FROM piko_head'),
      /INSERT and DELETE on piko_head/,
      sql('GRANT ALL ON piko_head TO piko'),
    ],
  ] as const) {
    await cause()
    await eventually(() => expect(node.getProblems()[0]?.remedy).toMatch(remedy))
    await end()
    await recovers(node)
  }
  expect(keysOf(await load(postgres.url), BLOCK)).toEqual(['orders'])
})

test.skipIf(whyNoPreviousRelease())(
  'nodes of the previous release work on the same tables as this build',
  async () => {
    const { commit } = releases().at(-1)
    const [postgres, old] = await Promise.all([startPostgres(), buildRelease(commit)])
    const flags = [`--state-url=${postgres.url}`, `--cluster.secret=${'a'.repeat(32)}`]
    const at = (admin, path: string) => `http://${formatHostPort(admin)}/api/v1/tokens/${path}`
    const revoke = async (admin, jti: string) => {
      const [headers, body] = [{ 'content-type': 'application/json' }, JSON.stringify({ jti })]
      expect((await fetch(at(admin, 'revoke'), { method: 'POST', headers, body })).status).toBe(200)
    }
    const holds = async (admin, length: number) =>
      eventually(async () => {
        expect((await (await fetch(at(admin, 'revocations'))).json()).revocations).toHaveLength(
          length,
        )
      })
    const running = await startNodeProcess('o1', flags, old.program)
    await revoke(running.admin, 'before')
    const { admin } = (await startMember('n1', flags)).addresses
    await revoke(admin, 'new')
    await revoke(running.admin, 'during')
    const started = await startNodeProcess('o2', flags, old.program)
    await revoke(started.admin, 'before')
    await revoke(started.admin, 'after')
    for (const address of [admin, running.admin, started.admin]) await holds(address, 4)
  },
)
