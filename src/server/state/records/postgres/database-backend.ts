import type { Logger } from '#io/log/logger.ts'
import { describeError, toError } from '#std/errors.ts'
import { SerialQueue } from '#std/serial-queue.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { DatabaseHealth, toDatabaseProblem, findFixHint } from '../../database/database-health.ts'
import type { ProblemDetails } from '../../../base/problems/problem-list.ts'
import { isAuthoritativeFor, mayHaveBeenDeleted } from '../replication/history.ts'
import {
  type WriteResultWithRecords,
  type RecordBackend,
  type WriteResult,
  toWriteResult,
} from '../record-backend.ts'
import { RecordError } from '../store/record-set.ts'
import type { RecordReplicator, ReplicationOptions } from '../replication/record-replicator.ts'
import { type Cursor, type RecordTable, NO_CURSOR, ROWS_MAX } from './record-table.ts'
import { type RecordId, type SharedRecord, formatRecordId, isNewerThan } from '../store/record.ts'
import type { Replica } from '../store/replica.ts'

/** The delay between sync rounds while the database is up. RETRY_MS applies while it is down. */
const POLL_INTERVAL_MS = 250
const RETRY_MS = 1_000
/** How often the node checks that the database is writable, while it is healthy. */
const PROBE_INTERVAL_MS = 10_000
/** The maximum number of attempts for a write that keeps conflicting with other nodes. */
const WRITE_ATTEMPTS_MAX = 20

/**
 * A write by a node outside the cluster triggers a warning only if the write is newer than this.
 * Older writes may come from a restored backup.
 */
const RECENT_WRITE_MS = 10_000

interface DatabaseBackendOptions extends Pick<ReplicationOptions, 'nodeId' | 'nodes'> {
  readonly table: RecordTable
  readonly replica: Replica
  readonly replicator: Pick<RecordReplicator, 'push'>
  readonly timers: Pick<Timers, 'wallClockMs' | 'wait'>
  readonly logger: Logger
}

/**
 * The backend for a cluster with `state_url`. PostgreSQL stores the records and each node keeps an
 * in-memory replica. A write takes effect only after the database has committed it.
 *
 *     write:   read changes ─▶ draft ─▶ write to the table ─▶ memory ─▶ push to peers
 *     sync:    read changes ─▶ upload versions missing from the table       (every 250 ms)
 *
 * Writes use optimistic concurrency control: the table accepts a version only if its row is
 * unchanged since the node last read it. Conditional writes are therefore mutually exclusive even
 * if the nodes cannot reach each other. A multi-record write is not atomic: rows without a conflict
 * are committed, and the write is drafted again.
 *
 * While the database is down, the node keeps serving from memory and writes reject with
 * `not-confirmed`. A write whose response was lost may have been committed, in which case it takes
 * effect in a later sync round.
 *
 * The table can be missing versions that the nodes hold: on first startup, while some nodes still
 * run without the database, and after a failover or restore that lost commits. The nodes upload
 * those versions, so data loss in the database does not undo a revocation as long as a node still
 * holds it.
 */
export class DatabaseBackend implements RecordBackend {
  readonly handlers = []
  /** Whether the node has read the whole table at least once. */
  hasReadDatabase = false
  /** Whether the table has been populated: at least one node has uploaded all of its records. */
  isPopulated = false
  /** Whether the last sync round succeeded. */
  isUp = false
  private readonly options: DatabaseBackendOptions
  private cursor: Cursor = NO_CURSOR
  /**
   * The records whose latest local version has not been seen in the database yet, by ID. `hasRow`
   * is set if the database is known to have an older version.
   */
  private readonly unconfirmedRecords = new Map<string, RecordId & { readonly hasRow?: boolean }>()
  private state: 'reading' | 'uploading' | 'closed' = 'reading'
  private readonly queue = new SerialQueue()
  /**
   * The last database error, cleared by the next successful sync round. While it is set, writes
   * fail fast instead of queuing up and timing out one by one.
   */
  private failure: Error | undefined
  private loggedReason: string | undefined
  private lastPurgeWatermarkMs = 0
  private hasSeenUnknownWriter = false
  private readonly health = new DatabaseHealth()

  constructor(options: DatabaseBackendOptions) {
    this.options = options
  }

  /**
   * The current database problem, if any. A node that has never read the tables reports a failure
   * immediately, without debouncing.
   */
  get problem(): ProblemDetails | undefined {
    const { failure, hasReadDatabase, health, options } = this
    return hasReadDatabase || failure === undefined
      ? health.problem
      : toDatabaseProblem(failure, options.table.location)
  }

  /**
   * Marks changed records as not yet stored in the database, so that a sync round uploads them if
   * needed.
   */
  markUnconfirmed(records: readonly RecordId[]): void {
    for (const record of records) this.unconfirmedRecords.set(formatRecordId(record), record)
  }

  /** Makes one attempt to read the table, then polls it in the background. Never rejects. */
  async start(): Promise<void> {
    await this.sync()
    void this.run()
  }

  /**
   * Enables uploading records that are missing from the table. Call this only after the node has
   * reconciled its records with the cluster, or it might upload records that were deleted long ago.
   * Never rejects.
   */
  async beginUploading(): Promise<void> {
    if (this.state === 'reading') this.state = 'uploading'
    if (this.isUp) await this.sync()
  }

  async close(): Promise<void> {
    if (this.isUp) await this.sync()
    this.state = 'closed'
  }

  async write(draft: () => readonly SharedRecord[]): Promise<WriteResultWithRecords> {
    const records = await this.request(async () => {
      const writtenRecords: SharedRecord[] = []
      for (let attempt = 0; attempt < WRITE_ATTEMPTS_MAX; attempt++) {
        await this.readChanges()
        const draftedRecords = draft()
        const committedRecords = await this.options.table.put(draftedRecords, this.cursor)
        void this.options.replica.merge(committedRecords, false)
        writtenRecords.push(...committedRecords)
        if (committedRecords.length === draftedRecords.length) return writtenRecords
      }
      throw new RecordError('not-confirmed', 'other nodes keep changing this; try again')
    })
    const { missing: missingNodes } = await this.options.replicator.push(records)
    return { records, ...toWriteResult(true, missingNodes) }
  }

  async refresh(): Promise<number> {
    return this.request(async () => this.readChanges())
  }

  async compareAndSwap(
    record: SharedRecord,
    expectedRecord: SharedRecord | undefined,
  ): Promise<WriteResult | undefined> {
    const { set } = this.options.replica
    const { records, ...result } = await this.write(() =>
      isNewerThan(set.latest(record.kind, record.key), expectedRecord) ? [] : [record],
    )
    return records.length === 0 ? undefined : result
  }

  private async run(): Promise<void> {
    const { health, options } = this
    // Track elapsed loop time rather than wall-clock time, which may jump.
    let nowMs = 0
    let lastProbeAtMs = 0
    for (;;) {
      const [delayMs, startMs] = [this.isUp ? POLL_INTERVAL_MS : RETRY_MS, performance.now()]
      await options.timers.wait(delayMs)
      if (this.state === 'closed') return
      const hasWriteFailed = this.failure !== undefined
      await this.sync()
      const isProbeDue =
        hasWriteFailed ||
        nowMs - lastProbeAtMs >= (health.hasRecentFailure ? RETRY_MS : PROBE_INTERVAL_MS)
      const error = this.failure ?? (isProbeDue ? await this.probe() : undefined)
      nowMs += Math.max(delayMs, performance.now() - startMs)
      if (isProbeDue) lastProbeAtMs = nowMs
      if (error !== undefined) health.recordFailure(error, options.table.location, nowMs)
      else if (isProbeDue) health.recordSuccess(nowMs)
    }
  }

  /**
   * Runs a health check and resolves with the error if the database is not writable. A failed check
   * does not block writes, because a small write such as a revocation may still fit on a nearly
   * full disk.
   */
  private async probe(): Promise<Error | undefined> {
    const { logger, table } = this.options
    const error = await table.probe().then(() => undefined, toError)
    if (error !== undefined && !this.health.hasRecentFailure && this.state !== 'closed') {
      logger.error('database takes no writes', this.toLogFields(error))
    }
    return error
  }

  private toLogFields(error: unknown): Record<string, string> {
    const databaseLocation = this.options.table.location
    return { database: databaseLocation, reason: describeError(error), remedy: findFixHint(error) }
  }

  /**
   * Runs one sync round between the local replica and the table. Failures are logged, not thrown.
   */
  private async sync(): Promise<void> {
    const { logger, table } = this.options
    try {
      // Queue each batch separately, so that writes can interleave with a long upload.
      while (await this.runSerially(async () => this.readAndUpload()));
      this.failure = undefined
      if (!this.isUp) logger.info('connected to the database', { database: table.location })
      this.isUp = true
      this.loggedReason = undefined
    } catch (error) {
      const reason = describeError(error)
      if (reason !== this.loggedReason) {
        logger.error('database not available; retrying', this.toLogFields(error))
      }
      this.isUp = false
      this.loggedReason = reason
    }
  }

  /** Reads the changes and uploads one batch. Resolves with true if there may be more to upload. */
  private async readAndUpload(): Promise<boolean> {
    const { table, replica } = this.options
    await this.readChanges()
    if (this.state !== 'uploading') return false
    const missingRecords: SharedRecord[] = []
    for (const [id, { kind, key }] of this.unconfirmedRecords) {
      const record = replica.set.latest(kind, key)
      if (record === undefined) this.unconfirmedRecords.delete(id)
      else if (missingRecords.push(record) === ROWS_MAX) break
    }
    if (missingRecords.length > 0) return (await table.put(missingRecords, this.cursor)).length > 0
    const { sinceMs } = replica.history.value
    if (sinceMs < this.cursor.sinceMs) await table.markPopulatedSince(sinceMs, this.cursor)
    const { gcWatermarkMs } = replica.history
    if (gcWatermarkMs > this.lastPurgeWatermarkMs) await table.purge(gcWatermarkMs)
    this.lastPurgeWatermarkMs = gcWatermarkMs
    return false
  }

  /** Merges all rows that changed after the cursor. Resolves with the database's current time. */
  private async readChanges(): Promise<number> {
    const { table, replica } = this.options
    for (let isFullRead = false; ;) {
      const { records, cursor, isReset, nowMs } = await table.readChanges(
        this.cursor,
        replica.parse,
      )
      // The database may have lost commits, so check every local record against it again.
      if (isReset) this.markUnconfirmed([...replica.set.all()])
      this.warnOnUnknownWriter(records, nowMs)
      void replica.merge(records, false)
      for (const record of records) {
        const { kind, key } = record
        if (!isNewerThan(replica.set.latest(kind, key), record))
          this.unconfirmedRecords.delete(formatRecordId(record))
        else this.unconfirmedRecords.set(formatRecordId(record), { kind, key, hasRow: true })
      }
      this.cursor = cursor
      isFullRead ||= isReset
      if (isReset || records.length === ROWS_MAX) continue
      this.hasReadDatabase = true
      this.isPopulated = Number.isFinite(cursor.sinceMs)
      replica.clock.recordSample('the database', nowMs)
      // This node was out of sync for longer than the tombstone TTL. Purged rows do not appear as
      // changes, so re-read the whole table.
      if (!isFullRead && isAuthoritativeFor(cursor, replica.history.current)) {
        this.cursor = NO_CURSOR
        continue
      }
      if (this.isPopulated) this.applyHistory()
      return nowMs
    }
  }

  /**
   * Drops local records that were deleted while this node was out of sync for longer than the
   * tombstone TTL. If the database stayed in sync during that time, an old record without a row
   * must have been deleted (see history.ts).
   */
  private applyHistory(): void {
    const { replica } = this.options
    const { nowMs, current: localHistory } = replica.history
    const remoteHistory = { sinceMs: this.cursor.sinceMs }
    const candidates = isAuthoritativeFor(remoteHistory, localHistory)
      ? [...this.unconfirmedRecords.values()]
      : []
    const deletedRecords = candidates
      .flatMap(({ kind, key, hasRow }) =>
        hasRow === true ? [] : (replica.set.latest(kind, key) ?? []),
      )
      .filter((record) =>
        mayHaveBeenDeleted(record, { absent: localHistory, reference: remoteHistory }, nowMs),
      )
    replica.drop(deletedRecords)
    replica.history.recordSync(remoteHistory)
  }

  /**
   * Logs a warning, once, if a node outside the cluster writes to the tables. Such writes cannot be
   * rejected: another cluster with the same secret, or with none, looks like the other side of a
   * network partition.
   */
  private warnOnUnknownWriter(records: readonly SharedRecord[], nowMs: number): void {
    if (this.hasSeenUnknownWriter || this.state !== 'uploading' || records.length === 0) return
    const { nodeId: localId, nodes, logger, table } = this.options
    const knownIds = new Set([localId, ...Array.from(nodes(), ({ id }) => id)])
    const foreignRecord = records.find(
      ({ nodeId, counter }) => !knownIds.has(nodeId) && Math.abs(nowMs - counter) < RECENT_WRITE_MS,
    )
    if (foreignRecord === undefined) return
    this.hasSeenUnknownWriter = true
    logger.warn('an unknown node writes to the tables', {
      database: table.location,
      node: foreignRecord.nodeId,
      remedy:
        'if the node belongs to another cluster, give each cluster its own secret and database',
    })
  }

  /** Runs an operation for a caller of the backend, converting any failure to a RecordError. */
  private async request<Result>(run: () => Promise<Result>): Promise<Result> {
    try {
      if (this.failure !== undefined) throw this.failure
      return await this.runSerially(async () => {
        if (this.failure !== undefined) throw this.failure
        return run()
      })
    } catch (cause) {
      if (cause instanceof RecordError) throw cause
      const text = `the database has not confirmed the change; try again: ${describeError(cause)}`
      throw new RecordError('not-confirmed', text, { cause })
    }
  }

  /**
   * Runs operations one at a time. The cursor must not advance between drafting a write and its
   * `put`, or the write could overwrite a change that the draft did not see.
   */
  private async runSerially<Result>(run: () => Promise<Result>): Promise<Result> {
    return this.queue.run(async () =>
      run().catch((error: unknown) => {
        if (!(error instanceof RecordError)) this.failure = toError(error)
        throw error
      }),
    )
  }
}
