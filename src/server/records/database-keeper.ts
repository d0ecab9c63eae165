import type { Logger } from '../../log/logger.ts'
import { describeError, toError } from '../../std/errors.ts'
import type { Timers } from '../../net/loop/timers.ts'
import { isFromBefore, isWitness, mergedHistory } from './history.ts'
import { type Kept, type RecordKeeper, type Written, writtenOf } from './record-keeper.ts'
import { RecordError } from './record-set.ts'
import type { RecordSharing, SharingHost } from './record-sharing.ts'
import { type Cursor, type RecordTable, NO_CURSOR, ROWS_MAX } from './record-table.ts'
import { type RecordId, type SharedRecord, idOf, isNewerThan } from './record.ts'

/** How often the node asks for changes, and how often while the database is away. */
const FOLLOW_MS = 250
const RETRY_MS = 1_000
/** How often rows whose time is over are removed. */
const PURGE_MS = 3_600_000
/** A write is drafted again each time that another node has changed the same record. */
const DRAFTS_MAX = 20

export interface DatabaseKeeperOptions {
  readonly table: RecordTable
  readonly host: SharingHost
  readonly sharing: Pick<RecordSharing, 'push'>
  readonly timers: Pick<Timers, 'dateMs' | 'wait'>
  readonly logger: Logger
}

/**
 * PostgreSQL keeps the records, and the node follows it. A write is in force once it is committed.
 *
 *     write ─▶ follow ─▶ draft ─▶ table ─▶ memory, and the nodes in reach
 *     every 250 ms: follow ─▶ add what the table lacks
 *
 * The table lacks records at the first start, while nodes without a database take writes, and
 * after a failover that lost commits. The nodes add them: a revocation never lapses by itself.
 */
export class DatabaseKeeper implements RecordKeeper {
  readonly handlers = []
  /** Whether the node has read the whole table once. */
  hasRead = false
  /** Whether some node has added all that it held: the table stands for the cluster. */
  isFilled = false
  /** Whether the last round went through. */
  isUp = false
  private readonly options: DatabaseKeeperOptions
  private cursor: Cursor = NO_CURSOR
  /** Records that the table was not seen to have in the version of this node, by id. */
  private readonly unconfirmed = new Map<string, RecordId & { readonly hasRow?: boolean }>()
  private state: 'following' | 'adding' | 'closed' = 'following'
  private work: Promise<unknown> = Promise.resolve()
  /** Set from a failed step until the next round, so that writes do not wait in line to fail. */
  private failure: Error | undefined
  private loggedReason: string | undefined
  private purgedMs = Number.NEGATIVE_INFINITY

  constructor(options: DatabaseKeeperOptions) {
    this.options = options
  }

  /** The node has new versions, from wherever. */
  changed(records: readonly RecordId[]): void {
    for (const record of records) this.unconfirmed.set(idOf(record), record)
  }

  /** Reads the table if it can, and goes on following it. Never rejects. */
  async start(): Promise<void> {
    await this.round()
    void this.run()
  }

  /** The node has compared its records with those of the cluster. Never rejects. */
  async beginAdding(): Promise<void> {
    if (this.state === 'following') this.state = 'adding'
    if (this.isUp) await this.round()
  }

  async close(): Promise<void> {
    if (this.isUp) await this.round()
    this.state = 'closed'
  }

  async write(draft: () => readonly SharedRecord[]): Promise<Kept> {
    const records = await this.request(async () => {
      const written: SharedRecord[] = []
      for (let drafts = 0; drafts < DRAFTS_MAX; drafts++) {
        await this.follow()
        const drafted = draft()
        const taken = await this.options.table.put(drafted, this.cursor)
        void this.options.host.take(taken, false)
        written.push(...taken)
        if (taken.length === drafted.length) return written
      }
      throw new RecordError('not-confirmed', 'other nodes keep changing this; try again')
    })
    const { missing } = await this.options.sharing.push(records)
    return { records, ...writtenOf(true, missing) }
  }

  async refresh(): Promise<number> {
    return this.request(async () => this.follow())
  }

  async swap(record: SharedRecord, seen: SharedRecord | undefined): Promise<Written | undefined> {
    const { set } = this.options.host
    const { records, missing_nodes: missing = [] } = await this.write(() =>
      isNewerThan(set.latest(record.kind, record.key), seen) ? [] : [record],
    )
    return records.length === 0 ? undefined : writtenOf(true, missing)
  }

  private async run(): Promise<void> {
    for (;;) {
      await this.options.timers.wait(this.isUp ? FOLLOW_MS : RETRY_MS)
      if (this.state === 'closed') return
      await this.round()
    }
  }

  private async round(): Promise<void> {
    const { logger, table } = this.options
    try {
      // In steps, so that writes get their turn during a long import.
      while (await this.step(async () => this.followAndAdd()));
      this.failure = undefined
      if (!this.isUp) logger.info('database in use', { database: table.place })
      this.isUp = true
      this.loggedReason = undefined
    } catch (error) {
      const reason = describeError(error)
      if (reason !== this.loggedReason) {
        logger.error('database not available; retrying', { database: table.place, reason })
      }
      this.isUp = false
      this.loggedReason = reason
    }
  }

  /** Resolves with whether there may be more to add. */
  private async followAndAdd(): Promise<boolean> {
    const { table, host, timers } = this.options
    await this.follow()
    if (this.state !== 'adding') return false
    const lacking: SharedRecord[] = []
    for (const [id, { kind, key }] of this.unconfirmed) {
      const record = host.set.latest(kind, key)
      if (record === undefined) this.unconfirmed.delete(id)
      else if (lacking.push(record) === ROWS_MAX) break
    }
    if (lacking.length > 0) return (await table.put(lacking, this.cursor)).length > 0
    const { sinceMs } = host.history()
    if (sinceMs < this.cursor.sinceMs) await table.filledSince(sinceMs, this.cursor)
    if (Math.abs(timers.dateMs() - this.purgedMs) >= PURGE_MS) {
      await table.purge()
      this.purgedMs = timers.dateMs()
    }
    return false
  }

  /** Takes all changes of the table. Resolves with the time of the database. */
  private async follow(): Promise<number> {
    const { table, host } = this.options
    for (;;) {
      const { records, cursor, isAnew, nowMs } = await table.changes(this.cursor, host.parse)
      if (isAnew) this.changed([...host.set.all()])
      void host.take(records, false)
      for (const record of records) {
        const { kind, key } = record
        if (!isNewerThan(host.set.latest(kind, key), record)) this.unconfirmed.delete(idOf(record))
        else this.unconfirmed.set(idOf(record), { kind, key, hasRow: true })
      }
      this.cursor = cursor
      if (isAnew || records.length === ROWS_MAX) continue
      this.hasRead = true
      this.isFilled = Number.isFinite(cursor.sinceMs)
      if (this.isFilled) this.takeHistory()
      return nowMs
    }
  }

  /** The table witnesses the deletions that a `state_dir` has missed in a long absence. */
  private takeHistory(): void {
    const { host } = this.options
    const [own, theirs] = [host.history(), { sinceMs: this.cursor.sinceMs }]
    const doubted = isWitness(theirs, own) ? [...this.unconfirmed.values()] : []
    const dropped = doubted
      .flatMap(({ kind, key, hasRow }) =>
        hasRow === true ? [] : (host.set.latest(kind, key) ?? []),
      )
      .filter((record) => isFromBefore(record, own))
    host.revise(mergedHistory(own, theirs), dropped)
  }

  /** A step for a caller, who gets a RecordError. */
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

  /** One step at a time: a write relies on the cursor that it was drafted at. */
  private async step<Result>(run: () => Promise<Result>): Promise<Result> {
    const result = this.work.then(run)
    this.work = result.catch((error: unknown) => {
      if (!(error instanceof RecordError)) this.failure = toError(error)
    })
    return result
  }
}
