import { tryParseJson } from '#std/shape.ts'
import { DatabaseError } from '../../database/database-health.ts'
import type { Database } from '../../database/database.ts'
import { HEAD_IS_VALID, LOCKS_IN_ORDER } from '../../database/table-schema.ts'
import { type RecordParser, type SharedRecord, sha256 } from '../store/record.ts'

/** The maximum number of rows read or uploaded per statement. */
export const ROWS_MAX = 500

/** A node's read position in the table. */
export interface Cursor {
  /**
   * Identifies the PostgreSQL server instance and the tables' data files. It changes after a
   * restart, failover, restore or TRUNCATE. Any of these invalidates the cursor, because commits
   * may be lost, revisions reused, or the tables owned by another cluster.
   */
  readonly lineage: string
  /** The highest revision that the node has read. */
  readonly revision: number
  /**
   * The creation time of the oldest replica that has uploaded its records to the table. Infinity
   * until the table is populated.
   */
  readonly sinceMs: number
}

export const NO_CURSOR: Cursor = { lineage: '', revision: 0, sinceMs: Number.POSITIVE_INFINITY }

interface RecordChanges {
  readonly records: readonly SharedRecord[]
  readonly cursor: Cursor
  /**
   * True if the previous cursor was invalid. No records are returned, and the new cursor points to
   * the start of the table.
   */
  readonly isReset: boolean
  /** The database's current time (Unix time in ms). */
  readonly nowMs: number
}

const LINEAGE_SQL = `concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), head.tableoid,
  pg_relation_filenode('piko_records'), pg_relation_filenode(to_regclass('piko_cluster')))`
const NOW_MS_SQL = '(extract(epoch FROM now()) * 1000)::bigint'

/** Reads the rows after revision $1. The left join returns one row even if nothing has changed. */
const CHANGES_QUERY = `
  WITH ${LOCKS_IN_ORDER}
  SELECT ${LINEAGE_SQL} AS lineage, head.revision AS head, since_ms, ${NOW_MS_SQL} AS now_ms,
         ${HEAD_IS_VALID} AS is_sound, changed.revision, changed.record
  FROM piko_head head LEFT JOIN (
    SELECT revision, record FROM piko_records WHERE revision > $1 ORDER BY revision LIMIT $2
  ) changed ON true
  ORDER BY changed.revision`

/**
 * Upserts the rows that are unchanged since the cursor ($1 and $2), or none if the cursor is
 * invalid. Each writer locks the single `piko_head` row to allocate revisions, so revisions commit
 * in ascending order and a reader's cursor never skips one.
 */
const PUT_QUERY = `
  WITH ${LOCKS_IN_ORDER}, moved AS (
    UPDATE piko_head head SET revision = revision + cardinality($3::bytea[])
    WHERE ${LINEAGE_SQL} = $1 AND revision >= $2
    RETURNING revision - cardinality($3::bytea[]) AS base
  )
  INSERT INTO piko_records AS held (id, kind, kept_until_ms, record, revision)
  SELECT id, kind, kept_until_ms, record, base + place
  FROM moved, unnest($3::bytea[], $4::text[], $5::bigint[], $6::text[])
    WITH ORDINALITY AS sent (id, kind, kept_until_ms, record, place)
  ON CONFLICT (id) DO UPDATE
    SET kept_until_ms = excluded.kept_until_ms, record = excluded.record,
        revision = excluded.revision
    WHERE held.revision <= $2
  RETURNING encode(id, 'hex') AS id`

/** A result row of CHANGES_QUERY. `pg` returns bigints as strings. */
interface ChangedRow {
  readonly lineage: string
  readonly head: string
  readonly since_ms: string | null
  readonly now_ms: string
  readonly is_sound: boolean
  readonly revision: string | null
  readonly record: string | null
}

/**
 * The PostgreSQL records table, with one row per record. Every change gives its row a new, higher
 * revision, so a node finds all changes by querying for revisions after its cursor.
 *
 * Each method is a single statement. A frozen node therefore holds no locks, a crash leaves nothing
 * half written, and connection poolers work in transaction mode.
 */
export class RecordTable {
  private readonly database: Database
  /**
   * True while detected corruption has not been repaired. The cursor is reset after the repair,
   * because rows may have been lost.
   */
  private wasCorrupt = false

  constructor(database: Database) {
    this.database = database
  }

  get location(): string {
    return this.database.location
  }

  /**
   * Reads the next batch of changes after a cursor. Rejects if a row is corrupt, rather than
   * skipping what might be a revocation.
   */
  async readChanges(cursor: Cursor, parse: RecordParser): Promise<RecordChanges> {
    const { rows, last: lastRow } = await this.read(cursor)
    const { lineage } = lastRow
    const nowMs = Number(lastRow.now_ms)
    const sinceMs = Number(lastRow.since_ms ?? Number.POSITIVE_INFINITY)
    const isCursorValid = lineage === cursor.lineage && Number(lastRow.head) >= cursor.revision
    const records = (isCursorValid ? rows : []).flatMap(({ record, revision }) => {
      const parsedRecord = record === null ? [] : parse(tryParseJson(record))
      if (parsedRecord !== undefined) return parsedRecord
      this.wasCorrupt = true
      throw new DatabaseError(
        'damaged',
        `the row of piko_records with revision ${revision} is damaged`,
        `run DELETE FROM piko_records WHERE revision = ${revision}; any node that still has ` +
          'the record will upload it again',
      )
    })
    if (!isCursorValid || this.wasCorrupt) {
      await this.database.ensureTables()
      this.wasCorrupt = false
      return { records: [], cursor: { lineage, revision: 0, sinceMs }, isReset: true, nowMs }
    }
    const revision = Number(lastRow.revision ?? cursor.revision)
    return { records, cursor: { lineage, revision, sinceMs }, isReset: false, nowMs }
  }

  /** Rejects if the database is not currently writable. */
  async probe(): Promise<void> {
    await this.database.probe()
  }

  /**
   * Writes the records whose rows are unchanged since the cursor, and returns the records written.
   */
  async put(records: readonly SharedRecord[], cursor: Cursor): Promise<readonly SharedRecord[]> {
    if (records.length === 0) return []
    // The row ID is a hash, because a key may be too long for an index or contain a NUL, which
    // `text` cannot store.
    const ids = records.map(({ kind, key }) => sha256(JSON.stringify([kind, key])))
    const rows = await this.database.query<{ readonly id: string }>(PUT_QUERY, [
      cursor.lineage,
      cursor.revision,
      ids,
      records.map(({ kind }) => kind),
      records.map(({ keptUntilMs }) => keptUntilMs ?? null),
      records.map((record) => JSON.stringify(record)),
    ])
    const writtenIds = new Set(rows.map(({ id }) => id))
    return records.filter((_, index) => writtenIds.has((ids[index] as Buffer).toString('hex')))
  }

  /** Marks the table as populated with all records of a replica that was created at `sinceMs`. */
  async markPopulatedSince(sinceMs: number, cursor: Cursor): Promise<void> {
    await this.database.query(
      `UPDATE piko_head head SET since_ms = least(since_ms, $2) WHERE ${LINEAGE_SQL} = $1`,
      [cursor.lineage, sinceMs],
    )
  }

  /**
   * Deletes the rows whose `keptUntilMs` is before both `watermarkMs` and the database's current
   * time.
   */
  async purge(watermarkMs: number): Promise<void> {
    await this.database.query(
      `DELETE FROM piko_records WHERE kept_until_ms < least($1, ${NOW_MS_SQL})`,
      [watermarkMs],
    )
  }

  /** Reads the rows after a cursor. If `piko_head` is corrupt, repairs it and retries once. */
  private async read(cursor: Cursor): Promise<{ rows: readonly ChangedRow[]; last: ChangedRow }> {
    for (let attempt = 0; attempt < 2; attempt++) {
      const rows = await this.database.query<ChangedRow>(CHANGES_QUERY, [cursor.revision, ROWS_MAX])
      const lastRow = rows.at(-1)
      if (lastRow?.is_sound === true) return { rows, last: lastRow }
      this.wasCorrupt = true
      await this.database.ensureTables()
    }
    throw new DatabaseError(
      'damaged',
      'piko_head has not exactly one row, or is behind the records',
      'grant the database user INSERT and DELETE on piko_head so that the node can repair ' +
        'the table',
    )
  }
}
