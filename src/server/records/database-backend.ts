import type { Logger } from '../../log/logger.ts'
import { describeError, toError } from '../../std/errors.ts'
import { SerialQueue } from '../../std/serial-queue.ts'
import type { Timers } from '../../net/loop/timers.ts'
import { DatabaseHealth, faultOf, remedyFor } from '../database/database-health.ts'
import type { Fault } from '../problems/problem-list.ts'
import { isWitness, mayBeDeleted } from './history.ts'
import {
  type WrittenRecords,
  type RecordBackend,
  type Written,
  writtenOf,
} from './record-backend.ts'
import { RecordError } from './record-set.ts'
import type { RecordSharing, SharingOptions } from './record-sharing.ts'
import { type Cursor, type RecordTable, NO_CURSOR, ROWS_MAX } from './record-table.ts'
import { type RecordId, type SharedRecord, idOf, isNewerThan } from './record.ts'
import type { Replica } from './replica.ts'

/** The delay between sync rounds while the database is up, and while it is down. */
const POLL_MS = 250
const RETRY_MS = 1_000
/** How often the node checks that the database is writable, while it is healthy. */
const PROBE_MS = 10_000
/** The maximum number of attempts for a write that keeps conflicting with other nodes. */
const DRAFTS_MAX = 20

/** A version counts as newly written for this long. Older versions may come from a restore. */
const FRESH_MS = 10_000

interface DatabaseBackendOptions extends Pick<SharingOptions, 'nodeId' | 'nodes'> {
  readonly table: RecordTable
  readonly replica: Replica
  readonly sharing: Pick<RecordSharing, 'push'>
  readonly timers: Pick<Timers, 'dateMs' | 'wait'>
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
 * unchanged since the node last read it. Conditional writes are therefore exact even if the nodes
 * cannot reach each other. A multi-record write is not atomic: rows without a conflict are
 * committed, and the write is drafted again.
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
  hasRead = false
  /** Whether some node has uploaded all its records, so the table is complete. */
  isFilled = false
  /** Whether the last sync round succeeded. */
  isUp = false
  private readonly options: DatabaseBackendOptions
  private cursor: Cursor = NO_CURSOR
  /**
   * The records whose current version this node has not yet seen in the table, by ID. `hasRow` is
   * set if the table is known to have an older version.
   */
  private readonly unconfirmed = new Map<string, RecordId & { readonly hasRow?: boolean }>()
  private state: 'reading' | 'uploading' | 'closed' = 'reading'
  private readonly steps = new SerialQueue()
  /**
   * The error from the last failed operation, until a sync round succeeds. Meanwhile writes fail
   * fast instead of queuing up and timing out one by one.
   */
  private failure: Error | undefined
  private loggedReason: string | undefined
  private purgedMs = 0
  private hasSeenStranger = false
  private readonly health = new DatabaseHealth()

  constructor(options: DatabaseBackendOptions) {
    this.options = options
  }

  /**
   * The current database problem, if any. A node that has never read the tables reports a failure
   * immediately, without debouncing.
   */
  get fault(): Fault | undefined {
    const { failure, hasRead, health, options } = this
    return hasRead || failure === undefined ? health.fault : faultOf(failure, options.table.place)
  }

  /** Records that the node has new versions of these records, from any source. */
  changed(records: readonly RecordId[]): void {
    for (const record of records) this.unconfirmed.set(idOf(record), record)
  }

  /** Makes one attempt to read the table, then polls it in the background. Never rejects. */
  async start(): Promise<void> {
    await this.round()
    void this.run()
  }

  /**
   * Enables uploading records that are missing from the table. Call this only after the node has
   * reconciled its records with the cluster, or it might upload records that were deleted long ago.
   * Never rejects.
   */
  async beginUploading(): Promise<void> {
    if (this.state === 'reading') this.state = 'uploading'
    if (this.isUp) await this.round()
  }

  async close(): Promise<void> {
    if (this.isUp) await this.round()
    this.state = 'closed'
  }

  async write(draft: () => readonly SharedRecord[]): Promise<WrittenRecords> {
    const records = await this.request(async () => {
      const written: SharedRecord[] = []
      for (let drafts = 0; drafts < DRAFTS_MAX; drafts++) {
        await this.readChanges()
        const drafted = draft()
        const taken = await this.options.table.put(drafted, this.cursor)
        void this.options.replica.merge(taken, false)
        written.push(...taken)
        if (taken.length === drafted.length) return written
      }
      throw new RecordError('not-confirmed', 'other nodes keep changing this; try again')
    })
    const { missing } = await this.options.sharing.push(records)
    return { records, ...writtenOf(true, missing) }
  }

  async refresh(): Promise<number> {
    return this.request(async () => this.readChanges())
  }

  async swap(record: SharedRecord, seen: SharedRecord | undefined): Promise<Written | undefined> {
    const { set } = this.options.replica
    const { records, ...written } = await this.write(() =>
      isNewerThan(set.latest(record.kind, record.key), seen) ? [] : [record],
    )
    return records.length === 0 ? undefined : written
  }

  private async run(): Promise<void> {
    const { health, options } = this
    // Track elapsed loop time rather than wall-clock time, which may jump.
    let nowMs = 0
    let probedMs = 0
    for (;;) {
      const [pauseMs, beganMs] = [this.isUp ? POLL_MS : RETRY_MS, performance.now()]
      await options.timers.wait(pauseMs)
      if (this.state === 'closed') return
      const hasWriteFailed = this.failure !== undefined
      await this.round()
      const isDue = hasWriteFailed || nowMs - probedMs >= (health.isInDoubt ? RETRY_MS : PROBE_MS)
      const error = this.failure ?? (isDue ? await this.probe() : undefined)
      nowMs += Math.max(pauseMs, performance.now() - beganMs)
      if (isDue) probedMs = nowMs
      if (error !== undefined) health.failed(error, options.table.place, nowMs)
      else if (isDue) health.succeeded(nowMs)
    }
  }

  /**
   * Checks that the database is writable, and resolves with the error if it is not. Writes are
   * still attempted after a failed probe, because a revocation may fit on a nearly full disk.
   */
  private async probe(): Promise<Error | undefined> {
    const { logger, table } = this.options
    const error = await table.probe().then(() => undefined, toError)
    if (error !== undefined && !this.health.isInDoubt && this.state !== 'closed') {
      logger.error('database takes no writes', this.describe(error))
    }
    return error
  }

  private describe(error: unknown): Record<string, string> {
    const database = this.options.table.place
    return { database, reason: describeError(error), remedy: remedyFor(error) }
  }

  /**
   * Runs one sync round between the local replica and the table. Failures are logged, not thrown.
   */
  private async round(): Promise<void> {
    const { logger, table } = this.options
    try {
      // Queue each batch separately, so that writes can interleave with a long upload.
      while (await this.step(async () => this.readAndUpload()));
      this.failure = undefined
      if (!this.isUp) logger.info('database in use', { database: table.place })
      this.isUp = true
      this.loggedReason = undefined
    } catch (error) {
      const reason = describeError(error)
      if (reason !== this.loggedReason) {
        logger.error('database not available; retrying', this.describe(error))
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
    const lacking: SharedRecord[] = []
    for (const [id, { kind, key }] of this.unconfirmed) {
      const record = replica.set.latest(kind, key)
      if (record === undefined) this.unconfirmed.delete(id)
      else if (lacking.push(record) === ROWS_MAX) break
    }
    if (lacking.length > 0) return (await table.put(lacking, this.cursor)).length > 0
    const { sinceMs } = replica.history.value
    if (sinceMs < this.cursor.sinceMs) await table.filledSince(sinceMs, this.cursor)
    const { certainMs } = replica.history
    if (certainMs > this.purgedMs) await table.purge(certainMs)
    this.purgedMs = certainMs
    return false
  }

  /** Merges all rows that changed after the cursor. Resolves with the database's current time. */
  private async readChanges(): Promise<number> {
    const { table, replica } = this.options
    for (let isWhole = false; ;) {
      const { records, cursor, isReset, nowMs } = await table.changes(this.cursor, replica.parse)
      // The table may have lost commits, so every record has to be confirmed again.
      if (isReset) this.changed([...replica.set.all()])
      this.noteStranger(records, nowMs)
      void replica.merge(records, false)
      for (const record of records) {
        const { kind, key } = record
        if (!isNewerThan(replica.set.latest(kind, key), record))
          this.unconfirmed.delete(idOf(record))
        else this.unconfirmed.set(idOf(record), { kind, key, hasRow: true })
      }
      this.cursor = cursor
      isWhole ||= isReset
      if (isReset || records.length === ROWS_MAX) continue
      this.hasRead = true
      this.isFilled = Number.isFinite(cursor.sinceMs)
      replica.clock.heard('the database', nowMs)
      // Rows purged while this node was absent do not appear as changes, so re-read the whole
      // table.
      if (!isWhole && isWitness(cursor, replica.history.current)) {
        this.cursor = NO_CURSOR
        continue
      }
      if (this.isFilled) this.applyHistory()
      return nowMs
    }
  }

  /**
   * Drops records whose deletion this node missed during a long absence (see history.ts). If the
   * table is a witness for that period, an older record that has no row must have been deleted.
   */
  private applyHistory(): void {
    const { replica } = this.options
    const { nowMs, current: own } = replica.history
    const theirs = { sinceMs: this.cursor.sinceMs }
    const candidates = isWitness(theirs, own) ? [...this.unconfirmed.values()] : []
    const dropped = candidates
      .flatMap(({ kind, key, hasRow }) =>
        hasRow === true ? [] : (replica.set.latest(kind, key) ?? []),
      )
      .filter((record) => mayBeDeleted(record, { absent: own, witness: theirs }, nowMs))
    replica.drop(dropped)
    replica.history.agree(theirs)
  }

  /**
   * Warns once if a node outside the cluster writes to the tables. Separate clusters with the same
   * secret, or with none, are indistinguishable from the sides of a partition, which the database
   * must serve. Their writes therefore cannot be rejected.
   */
  private noteStranger(records: readonly SharedRecord[], nowMs: number): void {
    if (this.hasSeenStranger || this.state !== 'uploading' || records.length === 0) return
    const { nodeId: ownId, nodes, logger, table } = this.options
    const known = new Set([ownId, ...Array.from(nodes(), ({ id }) => id)])
    const found = records.find(
      ({ nodeId, counter }) => !known.has(nodeId) && Math.abs(nowMs - counter) < FRESH_MS,
    )
    if (found === undefined) return
    this.hasSeenStranger = true
    logger.warn('an unknown node writes to the tables', {
      database: table.place,
      node: found.nodeId,
      remedy: 'if the node belongs to another cluster, give each cluster its own secret and database',
    })
  }

  /** Runs an operation for a caller of the backend, converting any failure to a RecordError. */
  private async request<Result>(run: () => Promise<Result>): Promise<Result> {
    try {
      if (this.failure !== undefined) throw this.failure
      return await this.step(async () => {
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
  private async step<Result>(run: () => Promise<Result>): Promise<Result> {
    return this.steps.run(async () =>
      run().catch((error: unknown) => {
        if (!(error instanceof RecordError)) this.failure = toError(error)
        throw error
      }),
    )
  }
}
