import { DAY_MS } from '../../std/duration.ts'
import { shaped } from '../../std/shape.ts'
import type { CallHandler } from '../rpc/call.ts'
import type { Database } from '../database/database.ts'
import type { Fault } from '../problems/problem-list.ts'
import { asStored } from './as-stored.ts'
import { type ClusterTime, ClusterClock } from './cluster-clock.ts'
import { DatabaseBackend } from './database-backend.ts'
import { EmbeddedBackend } from './embedded-backend.ts'
import type { Majority } from './majority.ts'
import type { Exclusion, WrittenRecords, RecordBackend, Written } from './record-backend.ts'
import {
  type LiveRecord,
  type RecordHandler,
  type RecordKind,
  type Replacement,
  defineRecordKind,
  recordHandler,
} from './record-kind.ts'
import type { RecordStorage } from './record-saver.ts'
import { RecordError } from './record-set.ts'
import { type SharingOptions, RecordSharing } from './record-sharing.ts'
import { RecordTable } from './record-table.ts'
import type { RecordParser, SharedRecord } from './record.ts'
import { type Follower, Replica } from './replica.ts'
import { type RestorePlan, planRestore } from './restore-plan.ts'

/** How often the store expires records, compares digests, and checks for saves that are due. */
const TICK_MS = 250

const DELETIONS_PER_WRITE = 1_000

const UNSHARED = 'nodes share this only if all of them have the same cluster.secret'

/** Who holds a lease, and until when by the backend's clock. */
const LEASE = defineRecordKind<{ readonly holder: string; readonly untilMs: number }>({
  name: 'lease',
  parse: shaped({ holder: 'text', untilMs: 'integer' }),
  budget: 100_000,
})

export interface RecordStoreOptions extends SharingOptions {
  /** Whether this node has a `cluster.secret`. Without one it shares no records. */
  readonly isShared: boolean
  /** Whether this node is configured to join other nodes. */
  readonly joins: boolean
  readonly storage: RecordStorage | undefined
  /** If set, the database is the backend, and `storage` holds only a copy. */
  readonly database?: Database | undefined
  /** Returns the node that decides conditional writes if there is no database. */
  readonly coordinator: () => string
}

/**
 * The records that all nodes hold and any node may write. Reads come from memory and never wait, so
 * they can be stale on a node that has missed a write. RecordBackend says what a write promises,
 * and RecordSharing how nodes catch up.
 *
 *     put ──▶ RecordBackend ──▶ Replica ──┬─▶ the handlers of the kind, and the workers
 *                  ▲               ▲      ├─▶ RecordSaver ──▶ storage
 *       database ◀─┘               └──────┴─ RecordSharing ◀─▶ other nodes
 *
 * The primary process registers the kinds, and then calls `load`, `start`, `settle` and at last
 * `close`. A worker process has a copy, which the primary feeds through `follow` and `receive`.
 */
export class RecordStore {
  private readonly options: RecordStoreOptions
  private readonly replica: Replica
  private readonly sharing: RecordSharing
  private readonly backend: RecordBackend
  private readonly database: DatabaseBackend | undefined
  private readonly clock: ClusterClock
  private state: 'new' | 'running' | 'closed' = 'new'

  constructor(options: RecordStoreOptions) {
    this.options = options
    this.clock = new ClusterClock(options)
    const replica = new Replica({
      ...options,
      clock: this.clock,
      changed: (records) => {
        this.advertise()
        this.database?.changed(records)
      },
    })
    this.replica = replica
    this.sharing = new RecordSharing(options, replica)
    const parts = { ...options, replica, sharing: this.sharing }
    const table = options.database && new RecordTable(options.database)
    this.database = table && new DatabaseBackend({ ...parts, table })
    const hasDisk = options.storage !== undefined
    const nowMs = () => (this.clock.isFarOff ? replica.history.nowMs : this.nowMs)
    this.backend = this.database ?? new EmbeddedBackend({ ...parts, hasDisk, nowMs })
    this.declare(LEASE)
  }

  /** The calls that the store answers for other nodes. */
  get handlers(): readonly CallHandler[] {
    return [this.clock.handler, ...this.sharing.handlers, ...this.backend.handlers]
  }

  /** Undefined with a database, which decides by itself. */
  get majority(): Majority | undefined {
    return this.backend instanceof EmbeddedBackend ? this.backend.majority : undefined
  }

  /** Whether a starting node must get its records from peers, because no database has them. */
  get needsPeers(): boolean {
    return this.options.isShared && this.database?.isFilled !== true
  }

  /** What ended before this time may be destroyed: no wrong clock has made it (history.ts). */
  get certainMs(): number {
    return this.replica.history.certainMs
  }

  /** What time it is by the clocks of the cluster, for a write that must not trust this one. */
  async time(): Promise<ClusterTime> {
    return this.clock.check()
  }

  /** The earliest time that may be true. Rejects with a RecordError if this clock is far off. */
  async trustedMs(): Promise<number> {
    if (this.clock.isFarOff) await this.clock.confirmOrRefuse()
    return (await this.time()).earliestMs
  }

  /** Makes kinds known whose changes need no handler, before `load`. */
  declare(...kinds: readonly RecordKind<object>[]): void {
    this.handle(...kinds.map((kind) => recordHandler(kind, () => {})))
  }

  /** Makes kinds known, before `load`. A kind may have several handlers. */
  handle(...handlers: readonly RecordHandler[]): void {
    this.replica.handle(...handlers)
  }

  get<Value extends object>(kind: RecordKind<Value>, key: string): LiveRecord<Value> | undefined {
    return this.replica.set.get(kind.name, key, this.nowMs) as LiveRecord<Value> | undefined
  }

  list<Value extends object>(kind: RecordKind<Value>): readonly LiveRecord<Value>[] {
    return [...this.replica.set.list(kind.name, this.nowMs)] as LiveRecord<Value>[]
  }

  /** Whether a record is in force or has expired, so whatever the clock says. */
  has({ name }: RecordKind<object>, key: string): boolean {
    return this.replica.set.latest(name, key)?.value !== undefined
  }

  /** When a record was deleted, by the time of the cluster; undefined 30 days later. */
  deletedMs({ name }: RecordKind<object>, key: string): number | undefined {
    const latest = this.replica.set.latest(name, key)
    return latest?.value === undefined ? latest?.counter : undefined
  }

  /** Works like `get`, also for a kind that this node does not know. */
  inForce({ kind, key }: Pick<SharedRecord, 'kind' | 'key'>): SharedRecord | undefined {
    return this.replica.set.get(kind, key, this.nowMs)
  }

  /** Returns the newest version of every record, including deletions and expired records. */
  all(): readonly SharedRecord[] {
    return [...this.replica.set.all()]
  }

  hasPrivateKeys({ kind }: SharedRecord): boolean {
    return this.replica.kinds.get(kind)?.kind.hasPrivateKeys === true
  }

  /** Calls `follower` with each new version of a record, deletions included. */
  follow(follower: Follower): void {
    this.replica.follow(follower)
  }

  /** In a worker: merges versions from the primary process, which alone talks to other nodes. */
  receive(records: readonly SharedRecord[]): void {
    this.replica.receive(records)
  }

  /** Validates a record from outside this process, and also its value if the kind is known. */
  readonly parse: RecordParser = (parsed) => this.replica.parse(parsed)

  /**
   * Writes a record. Resolves when the backend has stored it and the reachable nodes have answered.
   * Rejects with a RecordError if the record exceeds a limit, if the cluster has no secret, if it
   * has an end and the node's clock is far off, or if no disk or database confirms the write. In
   * the last case it may still take effect (RecordBackend).
   */
  async put<Value extends object>(
    kind: RecordKind<Value>,
    key: string,
    value: Value,
    expiresAtMs?: number,
  ): Promise<Written> {
    return this.putAll(kind, [[key, { value, expiresAtMs }]])
  }

  /**
   * Writes or deletes several records of a kind in one batch. Resolves and rejects like `put`. Of
   * several changes of one key, the last one counts.
   */
  async putAll<Value extends object>(
    kind: RecordKind<Value>,
    changes: readonly (readonly [key: string, Replacement<Value>])[],
  ): Promise<Written> {
    this.checkSharing()
    const { takesAccessAway = false } = kind
    const isTimed = takesAccessAway || changes.some(([, change]) => hasEnd(change))
    if (isTimed && !takesAccessAway && this.clock.isFarOff) await this.clock.confirmOrRefuse()
    const { records: _, ...written } = await this.backend.write(() => {
      const batch = Array.from(new Map(changes), ([key, change]) =>
        this.replica.draft(kind, key, change),
      )
      this.replica.set.checkRoom(kind.name, batch, kind.budget)
      return batch
    })
    return { ...written, ...(isTimed && this.clock.doubt) }
  }

  async delete(kind: RecordKind<object>, key: string): Promise<Written> {
    return this.putAll(kind, [[key, {}]])
  }

  /**
   * Deletes the records that a tenant owns (`RecordKind.tenantOf`). Resolves with the outcome of
   * the last write, or with undefined if there were none. Rejects like `put`.
   */
  async deleteOfTenant(tenantId: string): Promise<Written | undefined> {
    let written: Written | undefined
    for (const { kind } of this.replica.kinds.values()) {
      if (kind.tenantOf === undefined) continue
      const owned = this.list(kind).filter(({ key, value }) => {
        return kind.tenantOf?.(key, value) === tenantId
      })
      while (owned.length > 0) {
        const deletions = owned.splice(0, DELETIONS_PER_WRITE).map(({ key }) => [key, {}] as const)
        written = await this.putAll(kind, deletions)
      }
    }
    return written
  }

  /**
   * Reads the backend's value of a record, and writes what `replace` makes of it, unless the record
   * changes in between. `replace` also gets the backend's time, and returns undefined to leave the
   * record as it is. Resolves with undefined if nothing was written; it does not retry after a
   * conflict. Rejects like `put`, and in a minority unless `exclusion` is `best-effort`.
   *
   * `put` and `delete` do not compare, so they can overwrite a conditional write at any time.
   */
  async compareAndSet<Value extends object>(
    kind: RecordKind<Value>,
    key: string,
    replace: (value: Value | undefined, nowMs: number) => Replacement<Value> | undefined,
    exclusion: Exclusion = 'exact',
  ): Promise<Written | undefined> {
    const { value, nowMs, swap } = await this.readForSwap(kind, key, exclusion)
    const change = replace(value, nowMs)
    return change && swap(change)
  }

  /** The first half of `compareAndSet`, and `swap`, the second, for a caller with work between. */
  async readForSwap<Value extends object>(
    kind: RecordKind<Value>,
    key: string,
    exclusion: Exclusion = 'exact',
  ) {
    this.checkSharing()
    const nowMs = await this.backend.refresh({ kind: kind.name, key }, exclusion)
    const seen = this.replica.set.latest(kind.name, key)
    const value = this.replica.set.get(kind.name, key, nowMs)?.value as Value | undefined
    const swap = async (change: Replacement<Value>) => {
      const isTimed = hasEnd(change) && kind.takesAccessAway !== true
      if (isTimed && this.clock.isFarOff) await this.clock.confirmOrRefuse()
      return this.backend.swap(this.replica.draft(kind, key, change), seen, exclusion)
    }
    return { value, nowMs, swap }
  }

  /**
   * Acquires or renews a lease, and resolves with whether `holder` now has it. Rejects like `put`.
   *
   * The holder may rely on the lease for `durationMs`, counted from the start of this call. Nothing
   * tells it when that time is over, so it must renew the lease or stop in time. If it crashes,
   * others have to wait for the rest of the duration. A duration of 0 releases the lease.
   *
   * With a database, a lease has one holder at a time, unless a failover loses its commit. Without
   * one, each side of a partition can grant it, so the guarded work must tolerate running twice.
   */
  async lease(name: string, holder: string, durationMs: number): Promise<boolean> {
    const written = await this.compareAndSet(
      LEASE,
      name,
      (held, nowMs) => {
        if (held !== undefined && held.holder !== holder && held.untilMs > nowMs) return undefined
        const untilMs = nowMs + Math.ceil(durationMs)
        // Each node expires records by its own clock. The extra day keeps a node whose clock is
        // fast from ending the lease early.
        return { value: { holder, untilMs }, expiresAtMs: untilMs + DAY_MS }
      },
      'best-effort',
    )
    return written !== undefined
  }

  /** Writes the records of a backup (restore-plan.ts). Resolves and rejects like `put`. */
  async restore(
    backup: readonly SharedRecord[],
    overwrites: boolean,
  ): Promise<WrittenRecords & Pick<RestorePlan, 'skipped'>> {
    this.checkSharing()
    // A fast clock would skip records as expired.
    if (this.clock.isFarOff) await this.clock.confirmOrRefuse()
    // Overwriting undoes removals, which is not for a minority to decide.
    if (overwrites) await this.readForSwap(LEASE, 'restore')
    const { set, kinds } = this.replica
    const budgetOf = (kind: string) => kinds.get(kind)?.kind.budget ?? Number.POSITIVE_INFINITY
    // Report the skips of the first plan. If the backend drafts again, the next plan counts the
    // records that are already written as unchanged.
    let first: RestorePlan | undefined
    const kept = await this.backend.write(() => {
      const target = { set, nodeId: this.options.nodeId, nowMs: this.nowMs, budgetOf }
      this.replica.expire()
      const plan = planRestore(backup, overwrites, target)
      first ??= plan
      return plan.records.map((record) => asStored(record, this.parse))
    })
    return { ...kept, skipped: (first as RestorePlan).skipped }
  }

  /**
   * Reads the storage and the database. Rejects if the storage cannot be read, or is read-only. A
   * database that is down is not an error: it is retried in the background.
   */
  async load(): Promise<void> {
    await this.replica.load()
    await this.database?.start()
  }

  /** Begins to share records. Call it after gossip has started. */
  start(): void {
    this.state = 'running'
    this.advertise()
    void this.run()
  }

  /** Merges all records that another node holds now. Rejects if that node does not deliver them. */
  async catchUp(nodeId: string): Promise<void> {
    await this.sharing.pull(nodeId)
  }

  /**
   * Ends the start; call it after the node has joined the cluster. If the node has a database but
   * could not read it yet, this waits without a time limit until the records arrive, either from
   * the database or from a serving node.
   */
  async settle(): Promise<void> {
    const { options } = this
    for (let tries = 0; this.database?.hasRead === false && this.state === 'running'; tries++) {
      if (await this.pullFromSettled()) break
      if (tries === 0) options.logger.warn('waiting for the database, or for a node that serves')
      await options.timers.wait(TICK_MS)
    }
    this.replica.isSettled = true
    await this.database?.beginUploading()
  }

  /** Offers the records to the other nodes and the database one last time, and saves a snapshot. */
  async close(): Promise<void> {
    if (this.isSharing) await this.sharing.handOver()
    this.state = 'closed'
    await this.majority?.voter.close()
    await this.database?.close()
    await this.replica.saver?.saveAll()
  }

  /** Returns the use of each budget and the health of the storage, for the metrics. */
  readings(): RecordReadings {
    const kinds = Array.from(this.replica.kinds.values(), ({ kind: { name, budget } }) => {
      return { kind: name, budget, count: this.replica.set.liveCount(name) }
    })
    return {
      kinds,
      unsaved: this.replica.saver?.unsavedCount ?? 0,
      failures: this.replica.saver?.failureCount ?? 0,
      isDatabaseUp: this.database?.isUp,
      clockOffsetMs: this.clock.read().offsetMs,
    }
  }

  /** What is wrong with the disk, the database and the clock now. */
  faults(): readonly Fault[] {
    const faults = [this.replica.saver?.fault, this.database?.fault, this.clock.fault]
    return faults.filter((fault) => fault !== undefined)
  }

  private get nowMs(): number {
    return this.options.timers.dateMs()
  }

  private get isSharing(): boolean {
    return this.options.isShared && this.state === 'running'
  }

  private async run(): Promise<void> {
    for (;;) {
      await this.options.timers.wait(TICK_MS)
      if (this.state !== 'running') return
      this.clock.tick()
      this.replica.tick()
      this.advertise()
      if (this.isSharing) this.sharing.tick()
    }
  }

  /** Pulls from serving nodes until one of them has settled. Resolves with whether one had. */
  private async pullFromSettled(): Promise<boolean> {
    const { sharing } = this
    for (const { id, proxyAddress } of this.isSharing ? sharing.peers() : []) {
      if (proxyAddress !== '' && (await sharing.pull(id).catch(() => false))) return true
    }
    return false
  }

  /** Refuses a write in a cluster without a secret, where it would never reach the other nodes. */
  private checkSharing(): void {
    const { isShared, joins } = this.options
    if (!isShared && (joins || this.sharing.peers().length > 0)) {
      throw new RecordError('needs-secret', UNSHARED)
    }
  }

  private advertise(): void {
    if (this.isSharing) this.sharing.advertise()
  }
}

function hasEnd({ expiresAtMs }: Replacement<object>): boolean {
  return expiresAtMs !== undefined
}

interface RecordReadings {
  readonly kinds: readonly {
    readonly kind: string
    readonly count: number
    readonly budget: number
  }[]
  readonly unsaved: number
  readonly failures: number
  /** Undefined without a database. */
  readonly isDatabaseUp: boolean | undefined
  readonly clockOffsetMs: number
}
