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

/** The pause between two rounds while the database is up, and while it is down. */
const POLL_MS = 250
const RETRY_MS = 1_000
/** How often the node checks that the database takes writes, while nothing fails. */
const PROBE_MS = 10_000
/** How often a write is tried while other nodes keep changing the same records. */
const DRAFTS_MAX = 20

/** A version counts as just written for this long. Older ones may come from a restore. */
const FRESH_MS = 10_000

interface DatabaseBackendOptions extends Pick<SharingOptions, 'nodeId' | 'nodes'> {
  readonly table: RecordTable
  readonly replica: Replica
  readonly sharing: Pick<RecordSharing, 'push'>
  readonly timers: Pick<Timers, 'dateMs' | 'wait'>
  readonly logger: Logger
}

/**
 * The backend of a cluster with `state_url`: PostgreSQL stores the records, and each node keeps a
 * copy in memory. A write takes effect only after the database has committed it.
 *
 *     a write:   read changes ─▶ draft ─▶ put into the table ─▶ memory ─▶ push to the other nodes
 *     a round:   read changes ─▶ upload the versions that the table lacks        (every 250 ms)
 *
 * The table accepts a version only if its row has not changed since the node last read it, so
 * conditional writes are exact, even if the nodes cannot reach each other. A write of several
 * records is not atomic: the rows without a conflict are committed, and the write is drafted again.
 *
 * While the database is down, the node keeps serving from memory, and writes reject with
 * `not-confirmed`. A write whose response was lost may have been committed; then it takes effect in
 * a later round.
 *
 * The table can lack versions that the nodes hold: at the first start, while some nodes still run
 * without the database, and after a failover or restore that lost commits. The nodes upload those
 * versions, so a loss in the database does not undo a revocation while a node still holds it.
 */
export class DatabaseBackend implements RecordBackend {
  readonly handlers = []
  /** Whether the node has read the whole table once. */
  hasRead = false
  /** Whether some node has uploaded all its records, so that the table is complete. */
  isFilled = false
  /** Whether the last round succeeded. */
  isUp = false
  private readonly options: DatabaseBackendOptions
  private cursor: Cursor = NO_CURSOR
  /**
   * The records whose current version this node has not yet seen in the table, by id. `hasRow` is
   * set if the table was seen to have an older version.
   */
  private readonly unconfirmed = new Map<string, RecordId & { readonly hasRow?: boolean }>()
  private state: 'reading' | 'uploading' | 'closed' = 'reading'
  private readonly steps = new SerialQueue()
  /**
   * The error of a failed step, until a round succeeds. Meanwhile writes reject at once, rather
   * than queue up for a timeout each.
   */
  private failure: Error | undefined
  private loggedReason: string | undefined
  private purgedMs = 0
  private hasSeenStranger = false
  private readonly health = new DatabaseHealth()

  constructor(options: DatabaseBackendOptions) {
    this.options = options
  }

  /** A node that has never read the tables does not wait to see whether the failure lasts. */
  get fault(): Fault | undefined {
    const { failure, hasRead, health, options } = this
    return hasRead || failure === undefined ? health.fault : faultOf(failure, options.table.place)
  }

  /** Notes that the node has new versions of these records, from any source. */
  changed(records: readonly RecordId[]): void {
    for (const record of records) this.unconfirmed.set(idOf(record), record)
  }

  /** Tries once to read the table, and then polls it in the background. Never rejects. */
  async start(): Promise<void> {
    await this.round()
    void this.run()
  }

  /**
   * Lets the node upload what the table lacks. Call it only after the node has compared its records
   * with the cluster's, or it might upload records that were deleted long ago. Never rejects.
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
    // The time that the loop has run. The date is of no use here, because it may jump.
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
   * Resolves with the reason why the database would take no write, if there is one. Writes are
   * still tried then, because a revocation may fit on a disk that is nearly full.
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

  /** Brings the node and the table up to date with each other. Failures are logged, not thrown. */
  private async round(): Promise<void> {
    const { logger, table } = this.options
    try {
      // Each batch is a step of its own, so that writes can run during a long upload.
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

  /** Reads the changes and uploads one batch. Resolves with whether there may be more to upload. */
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

  /** Merges all rows that changed after the cursor. Resolves with the time of the database. */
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
      // Rows that were purged during an absence are no changes. Only the whole table shows them.
      if (!isWhole && isWitness(cursor, replica.history.current)) {
        this.cursor = NO_CURSOR
        continue
      }
      if (this.isFilled) this.applyHistory()
      return nowMs
    }
  }

  /**
   * Drops the records whose deletions this node missed during a long absence (history.ts). If the
   * table is a witness of that time, a record from before it that has no row was deleted.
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
   * Warns once of a writer outside the cluster. Clusters with the same secret, or with none, look
   * like the sides of a partition, which the database has to serve. So they cannot be refused.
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
      remedy: 'if it is of another cluster, give each cluster its own secret and database',
    })
  }

  /** Runs a step for a caller of the backend. Any failure becomes a RecordError. */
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
   * Runs steps one at a time. The cursor must not move between the draft of a write and its `put`,
   * or the write could overwrite a change that its draft did not see.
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
