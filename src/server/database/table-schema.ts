import type { ClientBase } from 'pg'
import { errorCode } from '../../std/errors.ts'
import { DatabaseError } from './database-health.ts'
import { TRIGGERS, counterOf } from './table-triggers.ts'

/**
 * The number in `piko_format`. A release refuses tables with a higher one, so raise it only for a
 * change that earlier releases cannot run on. An addition is a new invariant below.
 */
const FORMAT = 1

/** The key of the advisory lock: "piko" in ASCII. */
const LOCK = 0x70_69_6b_6f

const FIRST_TABLES = `'piko_format', 'piko_head', 'piko_records', 'piko_usage'`
const ALL_TABLES = `${FIRST_TABLES}, 'piko_cluster'`

/** The first schema of the search path that has one of the tables, or else the first one. */
const HOME = `(
  SELECT space.oid FROM unnest(current_schemas(false)) WITH ORDINALITY path (name, place)
  JOIN pg_namespace space ON nspname = name
  ORDER BY NOT EXISTS (
    SELECT FROM pg_class WHERE relnamespace = space.oid AND relname IN (${FIRST_TABLES})
  ), place LIMIT 1)`

/** The condition that all of these tables or indexes exist. */
const exist = (names: string): string => `(
  SELECT count(*) = cardinality(ARRAY[${names}]) FROM pg_class
  WHERE relnamespace = ${HOME} AND relname IN (${names}))`

/** The grants to everybody, and to the roles of Supabase's API, which get them by default. */
const OPEN_GRANTS = `
  SELECT DISTINCT relname, coalesce(quote_ident(rolname), 'PUBLIC') AS grantee
  FROM pg_class CROSS JOIN aclexplode(relacl) LEFT JOIN pg_roles role ON role.oid = grantee
  WHERE relnamespace = ${HOME} AND relname IN (${ALL_TABLES}) AND grantee <> relowner
    AND (grantee = 0 OR rolname IN ('anon', 'authenticated', 'service_role'))`

/**
 * The first part of the WITH of a statement that uses several tables. A restore that drops the
 * tables locks the records, then the head, then the format. A node with another order could
 * deadlock with it, and PostgreSQL may end the restore. Naming a table locks it; nothing is read.
 */
export const LOCKS_IN_ORDER = 'locks AS (SELECT FROM piko_records, piko_head)'

const TOP_REVISION = '(SELECT coalesce(max(revision), 0) FROM piko_records)'

/** The condition that there is one head, and that no row has a later revision. */
export const HEAD_IS_SOUND = `(
  SELECT count(*) = 1 AND min(revision) >= ${TOP_REVISION} FROM piko_head)`

/** Creates what is missing of the tables as 0.3.0 makes them. Their keys follow below. */
const CREATE = `
  CREATE TABLE IF NOT EXISTS piko_format (format integer NOT NULL);
  CREATE TABLE IF NOT EXISTS piko_head (revision bigint NOT NULL, since_ms bigint);
  ALTER TABLE piko_format REPLICA IDENTITY FULL;
  ALTER TABLE piko_head REPLICA IDENTITY FULL;
  -- New rows say nothing about the past.
  UPDATE piko_head SET since_ms = NULL WHERE to_regclass('piko_records') IS NULL;
  CREATE TABLE IF NOT EXISTS piko_records (
    id bytea NOT NULL,
    kind text NOT NULL,
    revision bigint NOT NULL,
    kept_until_ms bigint,
    record text NOT NULL
  );
  CREATE TABLE IF NOT EXISTS piko_usage (
    id text COLLATE "C" NOT NULL,
    node_id text,
    since_ms bigint NOT NULL,
    open_at_ms bigint,
    weight numeric NOT NULL,
    bucket text NOT NULL
  );`

/** Deletes all rows of a table but the first of each id. */
const deduplicate = (table: string, order: string): string => `
  DELETE FROM ${table} WHERE ctid IN (
    SELECT ctid FROM (
      SELECT ctid, row_number() OVER (PARTITION BY id ORDER BY ${order}) AS place FROM ${table}
    ) ranked WHERE place > 1);`

interface Invariant {
  /** What an operator is told if the node cannot establish it. */
  readonly lack: string
  /** An SQL condition. */
  readonly holds: string
  /** PL/pgSQL that makes it hold. Nodes of 0.3.0 must be able to run on the result. */
  readonly mend: string
}

export const NO_OWNER = 'they do not say which cluster they belong to'

/** What holds of the tables, in the order in which a node establishes it. */
const INVARIANTS: readonly Invariant[] = [
  {
    lack: 'piko_format has not exactly one row',
    holds: '(SELECT count(*) = 1 FROM piko_format)',
    mend: `DELETE FROM piko_format; INSERT INTO piko_format VALUES (${FORMAT});`,
  },
  {
    lack: 'the records lack their unique ids and revisions',
    holds: exist(`'piko_records_pkey', 'piko_records_revision_key'`),
    mend: `
      LOCK piko_head, piko_records;
      ${deduplicate('piko_records', `${counterOf('record')} DESC`)}
      UPDATE piko_records held SET revision = renumbered FROM (
        SELECT id, greatest(${TOP_REVISION}, (SELECT max(revision) FROM piko_head))
                   + row_number() OVER () AS renumbered
        FROM piko_records
        WHERE revision IN (SELECT revision FROM piko_records GROUP BY 1 HAVING count(*) > 1)
      ) twins WHERE held.id = twins.id;
      IF to_regclass('piko_records_pkey') IS NULL THEN
        ALTER TABLE piko_records ADD PRIMARY KEY (id);
      END IF;
      IF to_regclass('piko_records_revision_key') IS NULL THEN
        ALTER TABLE piko_records ADD UNIQUE (revision);
      END IF;`,
  },
  {
    lack: 'the usage lacks its unique ids',
    holds: exist(`'piko_usage_pkey'`),
    mend: `
      LOCK piko_usage;
      ${deduplicate('piko_usage', 'weight DESC, open_at_ms DESC NULLS FIRST')}
      ALTER TABLE piko_usage ADD PRIMARY KEY (id);`,
  },
  {
    lack: 'piko_head has not exactly one row, or is behind the records',
    holds: HEAD_IS_SOUND,
    mend: `
      LOCK piko_head IN EXCLUSIVE MODE;
      WITH heads AS (DELETE FROM piko_head RETURNING *)
      SELECT greatest(max(revision), ${TOP_REVISION}) AS revision, max(since_ms) AS since_ms
      INTO item FROM heads;
      INSERT INTO piko_head VALUES (item.revision, item.since_ms);`,
  },
  {
    lack: 'they would take a second head',
    holds: exist(`'piko_head_one_row', 'piko_format_one_row'`),
    mend: `
      CREATE UNIQUE INDEX IF NOT EXISTS piko_head_one_row ON piko_head ((true));
      CREATE UNIQUE INDEX IF NOT EXISTS piko_format_one_row ON piko_format ((true));`,
  },
  {
    lack: NO_OWNER,
    holds: exist(`'piko_cluster', 'piko_cluster_pkey'`),
    // Whoever may use the head may use the new table, so nodes with a restricted user go on.
    mend: `
      CREATE TABLE IF NOT EXISTS piko_cluster (mark text NOT NULL);
      ALTER TABLE piko_cluster ADD PRIMARY KEY (mark);
      FOR item IN
        SELECT privilege_type, grantee::regrole FROM pg_class CROSS JOIN aclexplode(relacl)
        WHERE oid = 'piko_head'::regclass AND grantee <> 0
      LOOP
        EXECUTE format('GRANT %s ON piko_cluster TO %s', item.privilege_type, item.grantee);
      END LOOP;`,
  },
  {
    lack: 'they cannot take a dump while nodes run',
    holds: `(
      SELECT count(*) = ${TRIGGERS.count} FROM pg_trigger JOIN pg_class held ON held.oid = tgrelid
      WHERE relnamespace = ${HOME} AND relname IN (${ALL_TABLES})
        AND tgname IN (${TRIGGERS.names}))`,
    mend: TRIGGERS.create,
  },
  {
    lack: "PUBLIC or a role of Supabase's API has rights on them",
    holds: `NOT EXISTS (${OPEN_GRANTS})`,
    mend: `
      FOR item IN ${OPEN_GRANTS} LOOP
        EXECUTE format('REVOKE ALL ON %I FROM %s CASCADE', item.relname, item.grantee);
      END LOOP;`,
  },
]

/**
 * One message and one transaction, so a crash leaves nothing half done, and a node that freezes
 * holds no lock. If several nodes start together, the others wait and then find nothing to do.
 */
const MEND = `
  SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  SET LOCAL lock_timeout = '3s';
  SELECT pg_advisory_xact_lock(${LOCK});
  SELECT set_config('search_path', coalesce(${HOME}::regnamespace::text, ''), true);
  DO $mend$ DECLARE item record; BEGIN
    IF NOT ${exist(FIRST_TABLES)} THEN ${CREATE} END IF;
    IF EXISTS (SELECT FROM piko_format WHERE format > ${FORMAT}) THEN RETURN; END IF;
    ${INVARIANTS.map(
      ({ holds, mend }) => `
      BEGIN
        IF NOT ${holds} THEN ${mend} END IF;
      EXCEPTION WHEN insufficient_privilege OR undefined_table THEN NULL;
      END;`,
    ).join('')}
  END $mend$`

const SURVEY = `
  WITH ${LOCKS_IN_ORDER}
  SELECT (SELECT max(format) FROM piko_format) AS format, ${exist(FIRST_TABLES)} AS is_there,
         ARRAY[${INVARIANTS.map(({ holds }) => holds).join(', ')}] AS holds`

interface SurveyRow {
  readonly format: number | null
  readonly is_there: boolean
  readonly holds: readonly boolean[]
}

const UNDEFINED_TABLE = '42P01'
/** A read-only transaction, and a full disk. Nodes can still read such a database. */
const UNWRITABLE: ReadonlySet<string | undefined> = new Set(['25006', '53100'])

/**
 * Creates, migrates or repairs the tables, and resolves with what they still lack because the user
 * may not change them. It tries nothing if they lack just what is `known` from the last call.
 * Rejects if they have a newer format.
 *
 * It goes by what it finds and not by a number, because a restore can bring back the tables of an
 * earlier release at any time, or be half done.
 */
export async function mendTables(
  client: ClientBase,
  known: readonly string[],
): Promise<readonly string[]> {
  const lacks = await survey(client)
  if (lacks?.length === 0 || lacks?.join() === known.join()) return lacks
  try {
    await client.query(MEND)
  } catch (error) {
    if (lacks === undefined || !UNWRITABLE.has(errorCode(error))) throw error
  }
  const left = await survey(client)
  if (left === undefined) throw new Error('the tables were dropped')
  return left
}

/** Returns what the tables lack, or undefined if one of them is missing. */
async function survey(client: ClientBase): Promise<readonly string[] | undefined> {
  const found = await client.query<SurveyRow>(SURVEY).catch((error: unknown) => {
    if (errorCode(error) !== UNDEFINED_TABLE) throw error
  })
  const row = found?.rows[0]
  if (row === undefined || !row.is_there) return undefined
  if ((row.format ?? 0) > FORMAT) {
    const text = `the tables have format ${row.format}, and this release reads format ${FORMAT}`
    throw new DatabaseError('newer-format', text, 'run the release that wrote them')
  }
  return INVARIANTS.filter((_, index) => row.holds[index] !== true).map(({ lack }) => lack)
}
