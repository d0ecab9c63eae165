import type { ClientBase } from 'pg'
import { errorCode } from '../../std/errors.ts'

/**
 * Each step leads to the next format. A released step never changes, and a new one only adds:
 * nodes of the release before run beside it.
 */
const STEPS: readonly string[] = [
  `CREATE TABLE piko_head (revision bigint NOT NULL, since_ms bigint);
   INSERT INTO piko_head VALUES (0, NULL);
   CREATE TABLE piko_records (
     id bytea PRIMARY KEY,
     kind text NOT NULL,
     revision bigint NOT NULL UNIQUE,
     kept_until_ms bigint,
     record text NOT NULL
   );
   CREATE TABLE piko_usage (
     id text COLLATE "C" PRIMARY KEY,
     node_id text,
     since_ms bigint NOT NULL,
     open_at_ms bigint,
     weight numeric NOT NULL,
     bucket text NOT NULL
   );
   ALTER TABLE piko_head REPLICA IDENTITY FULL;
   ALTER TABLE piko_format REPLICA IDENTITY FULL`,
]

/** "piko" in ASCII: the key of the advisory lock. */
const LOCK = 0x70_69_6b_6f
const UNDEFINED_TABLE = '42P01'

/** Makes or migrates the tables. Of nodes that start together, one does it and the others wait. */
export async function migrate(client: ClientBase): Promise<void> {
  // Without a lock first: a user that may not create tables can work with those that are there.
  const found = await formatOf(client).catch((error: unknown) => {
    if (errorCode(error) === UNDEFINED_TABLE) return 0
    throw error
  })
  if (found === STEPS.length) return
  await client.query(`
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL idle_in_transaction_session_timeout = '10s';
    SELECT pg_advisory_xact_lock(${LOCK});
    CREATE TABLE IF NOT EXISTS piko_format (format integer NOT NULL)`)
  for (const step of STEPS.slice(await formatOf(client))) await client.query(step)
  await client.query(`
    DELETE FROM piko_format;
    INSERT INTO piko_format VALUES (${STEPS.length});
    COMMIT`)
}

async function formatOf(client: ClientBase): Promise<number> {
  const { rows } = await client.query<{ format: number }>('SELECT format FROM piko_format')
  const format = rows[0]?.format ?? 0
  if (format <= STEPS.length) return format
  throw new Error(
    `the tables have format ${format}, and this release reads format ${STEPS.length}; ` +
      'run the release that wrote them',
  )
}
