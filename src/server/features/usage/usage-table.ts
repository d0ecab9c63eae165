import { tryParseJson } from '#std/shape.ts'
import type { Database } from '../../state/database/database.ts'
import { HOUR_MS, parseBucket, computeWeight } from './usage-bucket.ts'
import type { Period, UsageIndex } from './usage-index.ts'
import { type BucketEntry, type UsageStore, RETENTION_MS, formatHour } from './usage-store.ts'
import type { UsageFilter, UsageSum } from './usage-sum.ts'

/** The pseudo node ID that stands for the database in indexes and in `missing_nodes`. */
export const DATABASE_ID = '(database)'

/**
 * The maximum number of buckets per query. Queries are kept short because the record store shares
 * the database connection.
 */
const BUCKETS_MAX = 10

const INDEX_QUERY = `
  SELECT id, node_id, since_ms, open_at_ms, weight FROM piko_usage WHERE id >= $1 AND id < $2`

/** An upsert that replaces a row only with a newer copy. The condition must match `isNewer`. */
const UPSERT_QUERY = `
  INSERT INTO piko_usage AS held (id, node_id, since_ms, open_at_ms, weight, bucket)
  VALUES ($1, $2, $3, $4, $5, $6)
  ON CONFLICT (id) DO UPDATE
    SET open_at_ms = excluded.open_at_ms, weight = excluded.weight, bucket = excluded.bucket
    WHERE (excluded.weight, excluded.open_at_ms IS NULL, coalesce(excluded.open_at_ms, 0))
        > (held.weight, held.open_at_ms IS NULL, coalesce(held.open_at_ms, 0))`

/** A row of INDEX_QUERY. `pg` returns the numbers as strings. */
interface IndexRow {
  readonly id: string
  readonly node_id: string | null
  readonly since_ms: string
  readonly open_at_ms: string | null
  readonly weight: string
}

/**
 * Stores the buckets of all nodes in PostgreSQL. UsageView treats the database as one more replica.
 */
export class UsageTable {
  private readonly database: Database

  constructor(database: Database) {
    this.database = database
  }

  /**
   * Writes the buckets that are newer in the local store than in the database, and deletes expired
   * rows.
   */
  async save(store: UsageStore, nowMs: number, gcWatermarkMs: number): Promise<void> {
    const period = { fromMs: nowMs - RETENTION_MS, toMs: nowMs + HOUR_MS }
    const { sheets } = await this.index(period)
    for (const id of store.findNewerBuckets(sheets, period.fromMs, period.toMs)) {
      const bucket = store.get(id)
      if (bucket === undefined) continue
      const { nodeId, sinceMs, openAtMs } = bucket
      const values = [id, nodeId, sinceMs, openAtMs, computeWeight(bucket), JSON.stringify(bucket)]
      await this.database.queryIfUp(UPSERT_QUERY, values)
    }
    // Expire rows by the earlier of the cluster's time and the database's clock, so that a single
    // wrong clock cannot erase all data.
    await this.database.queryIfUp(
      'DELETE FROM piko_usage WHERE since_ms < least($2, extract(epoch FROM now()) * 1000) - $1',
      [RETENTION_MS + HOUR_MS, gcWatermarkMs],
    )
  }

  async index({ fromMs, toMs }: Period): Promise<UsageIndex> {
    const { database } = this
    const rows = await database.queryIfUp<IndexRow>(INDEX_QUERY, [
      formatHour(fromMs),
      formatHour(toMs + HOUR_MS - 1),
    ])
    const [firstRow] = await database.queryIfUp<{ readonly ms: string | null }>(
      'SELECT min(since_ms) AS ms FROM piko_usage',
    )
    return {
      nodeId: DATABASE_ID,
      sheets: rows.map(toBucketEntry),
      sinceMs: Number(firstRow?.ms ?? Infinity),
    }
  }

  /** Adds the buckets with these IDs to `usageSum`. */
  async addTo(usageSum: UsageSum, ids: readonly string[], filter: UsageFilter): Promise<void> {
    for (let offset = 0; offset < ids.length; offset += BUCKETS_MAX) {
      const rows = await this.database.queryIfUp<{ readonly id: string; readonly bucket: string }>(
        'SELECT id, bucket FROM piko_usage WHERE id = ANY($1)',
        [ids.slice(offset, offset + BUCKETS_MAX)],
      )
      for (const row of rows) {
        const bucket = parseBucket(tryParseJson(row.bucket))
        if (bucket === undefined) throw new Error(`the row ${row.id} of piko_usage is damaged`)
        usageSum.addBucket(bucket, filter)
      }
    }
  }
}

function toBucketEntry({ id, node_id, open_at_ms, weight }: IndexRow): BucketEntry {
  const openAtMs = open_at_ms === null ? undefined : Number(open_at_ms)
  return { id, nodeId: node_id ?? undefined, openAtMs, weight: Number(weight) }
}
