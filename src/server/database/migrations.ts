import type { ClientBase } from 'pg'
import { errorCode } from '../../std/errors.ts'

/**
 * Step n migrates the tables from format n to format n + 1; format 0 is an empty database. Never
 * change a step that was released. A new step may only add things, because nodes of the previous
 * release keep using the tables during a rolling upgrade.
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

/** The key of the advisory lock: "piko" in ASCII. */
const LOCK = 0x70_69_6b_6f
const UNDEFINED_TABLE = '42P01'

/**
 * Creates the tables, or migrates them to the current format. Rejects if they have a newer format.
 *
 * All steps run in one transaction, so a crash leaves the old format intact. If several nodes start
 * together, one migrates while the others wait for its lock. If that node freezes, PostgreSQL ends
 * its session after 10 s and so releases the lock.
 */
export async function migrate(client: ClientBase): Promise<void> {
  // Check before the transaction, so that a user without the right to create tables can still use
  // tables that are up to date.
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
