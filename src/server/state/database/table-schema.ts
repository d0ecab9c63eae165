import type { ClientBase } from 'pg'
import { errorCode } from '#std/errors.ts'
import { DatabaseError } from './database-health.ts'
import { TRIGGERS, extractCounterSql } from './table-triggers.ts'

/**
 * The schema version stored in `piko_format`. A release refuses tables with a higher version, so
 * increase it only for changes that break earlier releases. For an additive change, add an
 * invariant below instead.
 */
const SCHEMA_VERSION = 1

/** The advisory lock key: "piko" in ASCII. */
const ADVISORY_LOCK_KEY = 0x70_69_6b_6f

const BASE_TABLES = `'piko_format', 'piko_head', 'piko_records', 'piko_usage'`
const ALL_TABLES = `${BASE_TABLES}, 'piko_cluster'`

/**
 * SQL for the OID of the first schema on the search path that contains Piko's tables, or of the
 * first schema if none does.
 */
const SCHEMA_OID = `(
  SELECT space.oid FROM unnest(current_schemas(false)) WITH ORDINALITY path (name, place)
  JOIN pg_namespace space ON nspname = name
  ORDER BY NOT EXISTS (
    SELECT FROM pg_class WHERE relnamespace = space.oid AND relname IN (${BASE_TABLES})
  ), place LIMIT 1)`

/** Returns a SQL condition that is true if all the named tables or indexes exist. */
const allTablesExistSql = (names: string): string => `(
  SELECT count(*) = cardinality(ARRAY[${names}]) FROM pg_class
  WHERE relnamespace = ${SCHEMA_OID} AND relname IN (${names}))`

/** Selects grants to PUBLIC and to Supabase's API roles, which receive them by default. */
const PUBLIC_GRANTS = `
  SELECT DISTINCT relname, coalesce(quote_ident(rolname), 'PUBLIC') AS grantee
  FROM pg_class CROSS JOIN aclexplode(relacl) LEFT JOIN pg_roles role ON role.oid = grantee
  WHERE relnamespace = ${SCHEMA_OID} AND relname IN (${ALL_TABLES}) AND grantee <> relowner
    AND (grantee = 0 OR rolname IN ('anon', 'authenticated', 'service_role'))`

/**
 * A CTE that fixes the table lock order, to avoid deadlocks. It must come first in any statement
 * that uses several tables.
 *
 * A restore that drops the tables locks `piko_records`, then `piko_head`, then `piko_format`. A
 * node that locked them in another order could deadlock with the restore, and PostgreSQL might
 * abort the restore. Referencing a table is enough to lock it, so no rows are read.
 */
export const LOCKS_IN_ORDER = 'locks AS (SELECT FROM piko_records, piko_head)'

const MAX_REVISION = '(SELECT coalesce(max(revision), 0) FROM piko_records)'

/** A SQL condition: `piko_head` has exactly one row, and no record has a higher revision. */
export const HEAD_IS_VALID = `(
  SELECT count(*) = 1 AND min(revision) >= ${MAX_REVISION} FROM piko_head)`

/**
 * Creates any missing tables with the 0.3.0 schema. INVARIANTS adds the primary keys and indexes.
 */
const CREATE_TABLES = `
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

/** Returns SQL that keeps only the first row for each ID, by the given order. */
const deduplicateSql = (table: string, orderBy: string): string => `
  DELETE FROM ${table} WHERE ctid IN (
    SELECT ctid FROM (
      SELECT ctid, row_number() OVER (PARTITION BY id ORDER BY ${orderBy}) AS place FROM ${table}
    ) ranked WHERE place > 1);`

interface Invariant {
  /** The message logged if the invariant is violated and the node cannot repair it. */
  readonly issue: string
  /** A SQL condition that is true if the invariant holds. */
  readonly condition: string
  /**
   * PL/pgSQL that repairs a violation of the invariant. The resulting schema must stay compatible
   * with the previous release.
   */
  readonly repairSql: string
}

export const NO_OWNER_ISSUE = 'the tables do not record which cluster owns them'

/** The schema invariants, in the order in which they are checked and repaired. */
const INVARIANTS: readonly Invariant[] = [
  {
    issue: 'the piko_format table must have exactly one row',
    condition: '(SELECT count(*) = 1 FROM piko_format)',
    repairSql: `DELETE FROM piko_format; INSERT INTO piko_format VALUES (${SCHEMA_VERSION});`,
  },
  {
    issue: 'piko_records is missing its unique constraints on id and revision',
    condition: allTablesExistSql(`'piko_records_pkey', 'piko_records_revision_key'`),
    repairSql: `
      LOCK piko_head, piko_records;
      ${deduplicateSql('piko_records', `${extractCounterSql('record')} DESC`)}
      UPDATE piko_records held SET revision = renumbered FROM (
        SELECT id, greatest(${MAX_REVISION}, (SELECT max(revision) FROM piko_head))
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
    issue: 'piko_usage is missing its primary key',
    condition: allTablesExistSql(`'piko_usage_pkey'`),
    repairSql: `
      LOCK piko_usage;
      ${deduplicateSql('piko_usage', 'weight DESC, open_at_ms DESC NULLS FIRST')}
      ALTER TABLE piko_usage ADD PRIMARY KEY (id);`,
  },
  {
    issue:
      'the piko_head table must have exactly one row, and its revision must not be behind ' +
      'piko_records',
    condition: HEAD_IS_VALID,
    repairSql: `
      LOCK piko_head IN EXCLUSIVE MODE;
      WITH heads AS (DELETE FROM piko_head RETURNING *)
      SELECT greatest(max(revision), ${MAX_REVISION}) AS revision, max(since_ms) AS since_ms
      INTO item FROM heads;
      INSERT INTO piko_head VALUES (item.revision, item.since_ms);`,
  },
  {
    issue: 'the single-row indexes on piko_head and piko_format are missing',
    condition: allTablesExistSql(`'piko_head_one_row', 'piko_format_one_row'`),
    repairSql: `
      CREATE UNIQUE INDEX IF NOT EXISTS piko_head_one_row ON piko_head ((true));
      CREATE UNIQUE INDEX IF NOT EXISTS piko_format_one_row ON piko_format ((true));`,
  },
  {
    issue: NO_OWNER_ISSUE,
    condition: allTablesExistSql(`'piko_cluster', 'piko_cluster_pkey'`),
    // Copy the grants from `piko_head` to the new table, so that nodes with a restricted user keep
    // working.
    repairSql: `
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
    issue: 'the triggers for restoring a dump while nodes are running are missing',
    condition: `(
      SELECT count(*) = ${TRIGGERS.count} FROM pg_trigger JOIN pg_class held ON held.oid = tgrelid
      WHERE relnamespace = ${SCHEMA_OID} AND relname IN (${ALL_TABLES})
        AND tgname IN (${TRIGGERS.names}))`,
    repairSql: TRIGGERS.create,
  },
  {
    issue: 'PUBLIC or a Supabase API role has privileges on the tables',
    condition: `NOT EXISTS (${PUBLIC_GRANTS})`,
    repairSql: `
      FOR item IN ${PUBLIC_GRANTS} LOOP
        EXECUTE format('REVOKE ALL ON %I FROM %s CASCADE', item.relname, item.grantee);
      END LOOP;`,
  },
]

/**
 * The schema migration. It is sent as a single query and runs in one transaction, so a crash cannot
 * leave it half applied and a hung node cannot hold locks. If several nodes start together, an
 * advisory lock serializes them and only the first changes anything.
 */
const MIGRATION = `
  SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  SET LOCAL lock_timeout = '3s';
  SELECT pg_advisory_xact_lock(${ADVISORY_LOCK_KEY});
  SELECT set_config('search_path', coalesce(${SCHEMA_OID}::regnamespace::text, ''), true);
  DO $mend$ DECLARE item record; BEGIN
    IF NOT ${allTablesExistSql(BASE_TABLES)} THEN ${CREATE_TABLES} END IF;
    IF EXISTS (SELECT FROM piko_format WHERE format > ${SCHEMA_VERSION}) THEN RETURN; END IF;
    ${INVARIANTS.map(
      ({ condition, repairSql }) => `
      BEGIN
        IF NOT ${condition} THEN ${repairSql} END IF;
      EXCEPTION WHEN insufficient_privilege OR undefined_table THEN NULL;
      END;`,
    ).join('')}
  END $mend$`

const INSPECT_SCHEMA = `
  WITH ${LOCKS_IN_ORDER}
  SELECT (SELECT max(format) FROM piko_format) AS format,
         ${allTablesExistSql(BASE_TABLES)} AS is_there,
         ARRAY[${INVARIANTS.map(({ condition }) => condition).join(', ')}] AS holds`

interface InspectionRow {
  readonly format: number | null
  readonly is_there: boolean
  readonly holds: readonly boolean[]
}

const UNDEFINED_TABLE_CODE = '42P01'
/**
 * The SQLSTATE codes for a read-only transaction and a full disk. Nodes can still read in both
 * cases.
 */
const UNWRITABLE_CODES: ReadonlySet<string | undefined> = new Set(['25006', '53100'])

/**
 * Creates, migrates or repairs the tables. Resolves with the issues that remain because the
 * database user may not alter the tables. Skips the migration if the issues equal `knownIssues`
 * from the previous call. Rejects if the tables have a newer format.
 *
 * The migration inspects the actual schema rather than a version number, because a restore can
 * bring back an earlier release's tables at any time, or be incomplete.
 */
export async function migrateTables(
  client: ClientBase,
  knownIssues: readonly string[],
): Promise<readonly string[]> {
  const issues = await findSchemaIssues(client)
  if (issues?.length === 0 || issues?.join() === knownIssues.join()) return issues
  try {
    await client.query(MIGRATION)
  } catch (error) {
    if (issues === undefined || !UNWRITABLE_CODES.has(errorCode(error))) throw error
  }
  const remainingIssues = await findSchemaIssues(client)
  if (remainingIssues === undefined) throw new Error('the tables were dropped')
  return remainingIssues
}

/** Returns the violated invariants, or undefined if a table is missing. */
async function findSchemaIssues(client: ClientBase): Promise<readonly string[] | undefined> {
  const result = await client.query<InspectionRow>(INSPECT_SCHEMA).catch((error: unknown) => {
    if (errorCode(error) !== UNDEFINED_TABLE_CODE) throw error
  })
  const row = result?.rows[0]
  if (row === undefined || !row.is_there) return undefined
  if ((row.format ?? 0) > SCHEMA_VERSION) {
    const supportedFormatClause = `this release reads format ${SCHEMA_VERSION}`
    const text = `the tables have format ${row.format}, and ${supportedFormatClause}`
    throw new DatabaseError('newer-format', text, 'upgrade to the release that wrote the tables')
  }
  return INVARIANTS.filter((_, index) => row.holds[index] !== true).map(({ issue }) => issue)
}
