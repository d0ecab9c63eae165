import type { Logger } from '#io/log/logger.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { assert } from '#std/assert.ts'
import { errorCode } from '#std/errors.ts'
import { toStoredRecord } from './stored-record.ts'
import type { ClusterClock } from '../replication/cluster-clock.ts'
import { shouldRetainTombstones } from '../replication/history.ts'
import { LocalHistory } from '../replication/local-history.ts'
import {
  type LiveRecord,
  type RecordHandler,
  type RecordKind,
  type RecordUpdate,
  recordHandler,
} from '../record-kind.ts'
import { type RecordStorage, RecordSaver } from '../disk/record-saver.ts'
import { RecordSet } from './record-set.ts'
import { type RecordParser, type RecordValue, type SharedRecord, parseRecord } from './record.ts'

/** The TTL of the temporary tombstone that tells worker processes to drop a record. */
const DROP_TOMBSTONE_TTL_MS = 60_000

/** How long replication waits for the local disk. It is shorter than the RPC timeout. */
const BRIEF_WAIT_MS = 1_500

const DISK_FULL_CODES: ReadonlySet<string | undefined> = new Set(['ENOSPC', 'EDQUOT'])

export type RecordSubscriber = (records: readonly SharedRecord[]) => void

interface ReplicaOptions {
  readonly nodeId: string
  readonly storage: RecordStorage | undefined
  readonly clock: ClusterClock
  readonly timers: Pick<Timers, 'nowMs' | 'wallClockMs' | 'after'>
  readonly logger: Logger
  /** Receives each new version, from any source, to forward it to peers and the database. */
  readonly changed: RecordSubscriber
}

/**
 * This process's copy of the records. It applies each change, notifies the workers and persists it.
 * It does not talk to other nodes: the replicator and the backends pass it their versions.
 */
export class Replica {
  readonly set = new RecordSet((record, previous) => this.history.recordVersion(record, previous))
  readonly clock: ClusterClock
  readonly history: LocalHistory
  readonly kinds = new Map<string, RecordHandler>()
  /** Set only after `load` has read the storage, so that a corrupt file is never overwritten. */
  saver: RecordSaver | undefined
  /** Whether the node has completed `RecordStore.finishStartup`. */
  hasFinishedStartup = false
  private readonly options: ReplicaOptions
  private readonly subscribers: RecordSubscriber[] = []
  /** The time of the last `expire` call, and the watermark of the last purge. */
  private lastExpirySweepAtMs = 0
  private lastPurgeWatermarkMs = 0

  constructor(options: ReplicaOptions) {
    this.options = options
    this.clock = options.clock
    this.history = new LocalHistory({ ...options, save: async () => this.saver?.save([]) })
  }

  /** Validates a record from outside this process, including its value if the kind is known. */
  readonly parse: RecordParser = (parsed) =>
    parseRecord(parsed, (name) => this.kinds.get(name)?.kind)

  registerHandlers(...handlers: readonly RecordHandler[]): void {
    for (const newHandler of handlers) {
      const { kind } = newHandler
      const existingHandler = this.kinds.get(kind.name)
      assert(
        existingHandler === undefined || existingHandler.kind === kind,
        `a different record kind is already registered as ${kind.name}`,
      )
      const combinedHandler = recordHandler(kind, (key, record) => {
        existingHandler?.changed(key, record)
        newHandler.changed(key, record)
      })
      this.kinds.set(kind.name, combinedHandler)
    }
  }

  subscribe(subscriber: RecordSubscriber): void {
    this.subscribers.push(subscriber)
  }

  /**
   * Loads the records from disk and writes a new snapshot, which makes startup fail on a read-only
   * disk. A full disk does not fail startup if saved records exist, because a running node also
   * keeps serving on a full disk.
   */
  async load(): Promise<void> {
    const { storage, logger } = this.options
    if (storage === undefined) return
    const savedRecords = await storage.read(this.parse)
    const { records = [] } = savedRecords ?? {}
    if (savedRecords !== undefined)
      this.history.restore(savedRecords.history, savedRecords.savedAtMs)
    // Merge without a size limit, or the next snapshot would erase the records that did not fit.
    // Pass time 0, so that even an expired tombstone overrides the older version of its record.
    this.set.merge(records, 0, false)
    this.expire()
    this.notify([...this.set.all()])
    const unknownKinds = new Set(
      records.map(({ kind }) => kind).filter((kind) => !this.kinds.has(kind)),
    )
    if (unknownKinds.size > 0) {
      const logFields = { path: storage.path, kinds: [...unknownKinds].join(', ') }
      logger.warn('records of unknown kinds are stored but have no effect on this node', logFields)
    }
    const getHistory = () => this.history.value
    const getContent = () => ({
      savedAtMs: this.nowMs,
      history: getHistory(),
      records: [...this.set.allIncludingPurgeable()],
    })
    const isSaved = await storage.replace(getContent()).then(
      () => true,
      (cause: unknown) => {
        if (savedRecords !== undefined && DISK_FULL_CODES.has(errorCode(cause))) return false
        const remedy = 'free up disk space for state_dir, or make the directory writable'
        throw new Error(`failed to write ${storage.path}; ${remedy}`, { cause })
      },
    )
    this.saver = new RecordSaver({
      storage,
      getContent,
      getHistory,
      nowMs: () => this.nowMs,
      timers: this.options.timers,
      logger,
    })
    if (!isSaved) await this.saver.saveSnapshot()
  }

  tick(): void {
    this.history.tick()
    this.expire()
    this.saver?.tick()
  }

  /**
   * Builds the next version of a record. Throws a RecordError if it would fail validation when read
   * back.
   */
  draft(
    { name: kind, budget }: RecordKind<object>,
    key: string,
    { value, expiresAtMs, step }: RecordUpdate<object>,
  ): SharedRecord {
    const { set, history, options } = this
    const nowMs = history.getVersionTimeMs(value === undefined || expiresAtMs !== undefined)
    if (set.liveCount(kind) >= budget) this.expire()
    const record = { kind, key, value: value as RecordValue, expiresAtMs, nodeId: options.nodeId }
    const previous = set.latest(kind, key)
    const draftedRecord = { ...set.draft(record, nowMs, budget), value: record.value }
    if (step !== undefined && previous !== undefined)
      draftedRecord.counter = previous.counter + step
    return toStoredRecord(draftedRecord, this.parse)
  }

  /**
   * Applies newer versions synchronously, and resolves with whether they and all earlier versions
   * have been persisted. See `RecordSet.merge` for `isBounded`. Never rejects.
   */
  async merge(incomingRecords: readonly SharedRecord[], isBounded = true): Promise<boolean> {
    const { saver } = this
    const records = this.set.merge(incomingRecords, this.nowMs, isBounded)
    if (records.length > 0) {
      this.options.changed(records)
      this.notify(records)
      for (const subscriber of this.subscribers) subscriber(records)
    } else if (saver?.unsavedCount === 0) return true
    return saver?.save(records) ?? false
  }

  /**
   * Resolves with the result of a `merge`, or with false if the disk is slow. The save continues,
   * but one slow disk does not hold up the other nodes.
   */
  async waitBrieflyFor(save: Promise<boolean>): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.options.timers.after(BRIEF_WAIT_MS, () => resolve(false))
      void save.then(resolve).finally(cancel)
    })
  }

  receive(records: readonly SharedRecord[]): void {
    this.notify(this.set.expire(this.nowMs))
    this.notify(this.set.merge(records, this.nowMs, false))
    // Workers can purge immediately: the primary keeps purgeable versions and resends them if the
    // clock goes back.
    this.set.purge(this.nowMs)
  }

  /**
   * Drops records that were deleted while this node was offline, and whose tombstones have since
   * been purged.
   */
  drop(droppedRecords: readonly SharedRecord[]): void {
    if (droppedRecords.length === 0) return
    const kinds = [...new Set(droppedRecords.map(({ kind }) => kind))].join(', ')
    const text = 'dropped records that were deleted from the cluster while this node was offline'
    this.options.logger.warn(text, { records: droppedRecords.length, kinds })
    for (const record of droppedRecords) this.set.drop(record)
    this.notify(droppedRecords)
    // Workers can only merge versions, so each dropped record is sent to them as a short-lived
    // tombstone.
    const keptUntilMs = this.nowMs + DROP_TOMBSTONE_TTL_MS
    const tombstones = droppedRecords.map(({ kind, key, counter, nodeId }) => {
      return { kind, key, counter: counter + 1, nodeId, keptUntilMs }
    })
    for (const subscriber of this.subscribers) subscriber(tombstones)
    void this.saver?.saveSnapshot()
  }

  /**
   * Updates record phases for the current time, even if the clock went back, and purges versions
   * below the GC watermark.
   */
  expire(): void {
    const { set, history, nowMs } = this
    const changedRecords = set.expire(nowMs)
    this.notify(changedRecords)
    if (nowMs < this.lastExpirySweepAtMs)
      for (const subscriber of this.subscribers) subscriber(changedRecords)
    this.lastExpirySweepAtMs = nowMs
    if (changedRecords.length > 0 && shouldRetainTombstones(history.value, nowMs)) {
      void this.merge(set.renewTombstones(changedRecords, nowMs), false)
    }
    if (history.gcWatermarkMs > this.lastPurgeWatermarkMs) set.purge(history.gcWatermarkMs)
    this.lastPurgeWatermarkMs = history.gcWatermarkMs
  }

  private get nowMs(): number {
    return this.options.timers.wallClockMs()
  }

  private notify(records: readonly SharedRecord[]): void {
    for (const { kind, key } of records) {
      const record = this.set.get(kind, key, this.nowMs) as LiveRecord<object> | undefined
      this.kinds.get(kind)?.changed(key, record)
    }
  }
}
