import { expect, test } from 'vitest'
import { expectRecords, expectUsage, MADE_UP, StoredState } from '../releases/stored-state.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'
import { startServer } from '../support/piko/piko.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** Nodes that start on the tables of an earlier release. */

skipTestsIf(whyNoPostgres())

/** Nodes delete old rows by the clock of the database, so this hides its own `now()`. */
const clockAt = (timeMs: number) => `
  CREATE FUNCTION public.now() RETURNS timestamptz LANGUAGE sql
    AS 'SELECT to_timestamp(${timeMs / 1_000})';
  ALTER DATABASE postgres SET search_path = public, pg_catalog`

test.each(StoredState.all())(
  'tables written by $version load completely, and a write leaves the other rows intact',
  async (stored) => {
    const { savedAtMs, records } = stored.expected
    const postgres = await startPostgres()
    // Lines that begin with a backslash are commands of psql, not SQL.
    await postgres.query(stored.read('postgresql.sql').replaceAll(/^\\.*$/gm, ''))
    await postgres.query(clockAt(savedAtMs))
    expect(await postgres.query('SELECT now()')).toEqual([{ now: new Date(savedAtMs) }])
    stored.setClock()

    // Since 0.4.0 the tables belong to the cluster with this secret.
    const secret = `--cluster.secret=${MADE_UP.clusterSecret}`
    const node = await startServer([`--state-url=${postgres.url}`, secret])
    await expectRecords(node, stored.expected)
    await expectUsage(node, stored.expected)

    // A write finds the row that the release has made for the record.
    await new ApiClient(node).get('unblockEndpoint', { params: { id: 'shop' } })
    const rows = await postgres.query('SELECT record FROM piko_records ORDER BY revision')
    const held = rows.map(({ record }) => JSON.parse(record))
    expect(held.pop()).toMatchObject({
      kind: 'block',
      key: 'shop',
      keptUntilMs: expect.any(Number),
    })
    expect(new Set(held)).toEqual(new Set(records.filter(({ key }) => key !== 'shop')))
  },
)
