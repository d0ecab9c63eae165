/**
 * A SQL condition that is true during a restore. Every `pg_dump` script starts by clearing the
 * search path, which a node never does.
 */
const IS_RESTORING_SQL = `current_setting('search_path') = ''`

/**
 * Returns SQL that extracts the version counter from a serialized record. A cast to `json` would
 * fail if the record contains a NUL.
 */
export const extractCounterSql = (record: string): string =>
  `coalesce(substring(${record} FROM ',"counter":([0-9]+)')::numeric, 0)`

/**
 * The trigger function. `piko.dump` is a session variable that tracks whose dump is being restored.
 * A dump contains `piko_cluster` before the other tables, so the secret fingerprints in that table
 * identify the cluster that the following rows belong to. A 0.3.0 dump has no fingerprints.
 */
const MERGE_FUNCTION = `
  CREATE OR REPLACE FUNCTION piko_merge() RETURNS trigger
  LANGUAGE plpgsql SET search_path = pg_catalog AS $merge$
  DECLARE
    dump text := coalesce(current_setting('piko.dump', true), '');
    head bigint;
  BEGIN
    PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true);
    IF TG_LEVEL = 'STATEMENT' THEN
      UPDATE piko_head SET revision = greatest(revision, (SELECT max(revision) FROM piko_records));
      IF current_setting('piko.warned', true) IS DISTINCT FROM 'on' THEN
        RAISE WARNING 'agents and tenants that were removed after this dump may return'
          USING HINT = 'Check piko device list and piko tenant list.';
        PERFORM set_config('piko.warned', 'on', false);
      END IF;
      RETURN NULL;
    ELSIF TG_OP = 'UPDATE' THEN
      UPDATE piko_head SET revision = revision + 1 RETURNING revision INTO NEW.revision;
    ELSIF TG_TABLE_NAME = 'piko_format' THEN
      IF EXISTS (SELECT FROM piko_format WHERE format >= NEW.format) THEN RETURN NULL; END IF;
    ELSIF TG_TABLE_NAME = 'piko_head' THEN
      IF EXISTS (SELECT FROM piko_head) THEN RETURN NULL; END IF;
    ELSIF TG_TABLE_NAME = 'piko_cluster' THEN
      IF EXISTS (SELECT FROM piko_cluster WHERE mark = NEW.mark) THEN
        PERFORM set_config('piko.dump', 'own', false);
        RETURN NULL;
      ELSIF EXISTS (SELECT FROM piko_cluster) THEN
        IF dump <> 'own' THEN PERFORM set_config('piko.dump', 'other', false); END IF;
        RETURN NULL;
      END IF;
      PERFORM set_config('piko.dump', 'own', false);
    ELSIF dump NOT IN ('', 'own') THEN
      RAISE 'this dump is of a cluster with another cluster.secret' USING HINT =
        'To add its rows all the same, begin the session with: SET piko.dump = own';
    ELSIF TG_TABLE_NAME = 'piko_usage' THEN
      DELETE FROM piko_usage WHERE id = NEW.id
        AND (weight, open_at_ms IS NULL, coalesce(open_at_ms, 0))
          < (NEW.weight, NEW.open_at_ms IS NULL, coalesce(NEW.open_at_ms, 0));
      IF EXISTS (SELECT FROM piko_usage WHERE id = NEW.id) THEN RETURN NULL; END IF;
    ELSE
      -- The head moves once, after the statement: an update for each row takes quadratic time.
      SELECT revision INTO head FROM piko_head FOR UPDATE;
      NEW.revision := 1 + greatest(0, head, (
        SELECT revision FROM piko_records ORDER BY revision DESC LIMIT 1));
      DELETE FROM piko_records WHERE id = NEW.id
        AND ${extractCounterSql('record')} < ${extractCounterSql('NEW.record')};
      IF EXISTS (SELECT FROM piko_records WHERE id = NEW.id) THEN RETURN NULL; END IF;
    END IF;
    RETURN NEW;
  END $merge$;`

const TABLES = ['piko_cluster', 'piko_format', 'piko_head', 'piko_records', 'piko_usage']
const IS_MANUAL_EDIT = 'NEW.revision = OLD.revision AND NEW.record <> OLD.record'

const TRIGGER_DEFINITIONS: readonly (readonly [
  name: string,
  event: string,
  table: string,
  when: string,
])[] = [
  ...TABLES.map((table) => {
    return ['piko_restore', 'BEFORE INSERT', table, `ROW WHEN (${IS_RESTORING_SQL})`] as const
  }),
  ['piko_restored', 'AFTER INSERT', 'piko_records', `STATEMENT WHEN (${IS_RESTORING_SQL})`],
  ['piko_edit', 'BEFORE UPDATE', 'piko_records', `ROW WHEN (${IS_MANUAL_EDIT})`],
]

/**
 * Triggers that keep the tables consistent when something other than a node writes to them. They
 * never fire for a node's own statements.
 *
 * Running nodes recreate missing tables immediately, so a restore finds the tables already there. A
 * single duplicate key would then fail the COPY of a whole table, and a row with an old revision
 * would never be read. The triggers therefore merge a dump the way nodes merge records: the newer
 * version wins and gets the next revision. A manually edited row gets a new revision too, so that
 * nodes reread the row and notice any corruption while they still have the record in memory.
 */
export const TRIGGERS = {
  count: TRIGGER_DEFINITIONS.length,
  names: [...new Set(TRIGGER_DEFINITIONS.map(([name]) => `'${name}'`))].join(', '),
  create:
    MERGE_FUNCTION +
    TRIGGER_DEFINITIONS.map(
      ([name, event, table, scope]) => `
      DROP TRIGGER IF EXISTS ${name} ON ${table};
      CREATE TRIGGER ${name} ${event} ON ${table} FOR EACH ${scope}
        EXECUTE PROCEDURE piko_merge();`,
    ).join(''),
}
