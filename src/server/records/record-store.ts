import { assert } from '../../std/assert.ts'
import type { CallHandler } from '../calls/call.ts'
import type { Database } from '../database/database.ts'
import { DatabaseKeeper } from './database-keeper.ts'
import { EmbeddedKeeper } from './embedded-keeper.ts'
import { type History, resumed } from './history.ts'
import { LEASE, leaseFor } from './lease.ts'
import type { Kept, RecordKeeper, Written } from './record-keeper.ts'
import {
  type LiveRecord,
  type RecordHandler,
  type RecordKind,
  type Replacement,
  recordHandler,
} from './record-kind.ts'
import { type RecordStorage, RecordSaver } from './record-saver.ts'
import { RecordSet, RecordError } from './record-set.ts'
import { type SharingHost, type SharingOptions, RecordSharing } from './record-sharing.ts'
import { RecordTable } from './record-table.ts'
import { type SharedRecord, type RecordValue, type RecordParser, parseRecord } from './record.ts'
import { type RestorePlan, planRestore } from './restore-plan.ts'

/** How often digests are compared, ended records dropped, and failed saves looked at. */
const TICK_MS = 250

/** How long a worker holds the deletion that stands for a dropped record. */
const DROP_KEPT_MS = 60_000

const UNSHARED = 'nodes share this only if all of them have the same cluster.secret'

export interface RecordStoreOptions extends SharingOptions {
  /** Whether the nodes have a `cluster.secret`; without it they share nothing. */
  readonly isShared: boolean
  /** Whether the node is to join others. */
  readonly joins: boolean
  readonly storage: RecordStorage | undefined
  /** With it, the database keeps the records, and `storage` is only a copy. */
  readonly database?: Database | undefined
  /** The node that decides conditional writes where there is no database. */
  readonly coordinator: () => string
}

/**
 * The records that all nodes hold, and any node may write. Reads come from memory.
 *
 *     put ──▶ RecordKeeper ──▶ RecordSet ─┬─▶ the handler of the kind, and the workers
 *                  ▲               ▲      ├─▶ RecordSaver ──▶ storage
 *       database ◀─┘               └──────┴─ RecordSharing ◀─▶ other nodes
 */
export class RecordStore {
  private readonly options: RecordStoreOptions
  private readonly set = new RecordSet()
  private readonly sharing: RecordSharing
  private readonly keeper: RecordKeeper
  private readonly database: DatabaseKeeper | undefined
  private readonly kinds = new Map<string, RecordHandler>()
  private readonly followers: ((records: readonly SharedRecord[]) => void)[] = []
  /** Set by `load`: a storage that could not be read is never written. */
  private saver: RecordSaver | undefined
  private history: History
  private state: 'new' | 'running' | 'closed' = 'new'
  private isInformed = false

  constructor(options: RecordStoreOptions) {
    this.options = options
    this.history = { sinceMs: this.nowMs }
    const host: SharingHost = {
      set: this.set,
      parse: this.parse,
      history: () => this.history,
      enforces: (kind) => this.kinds.has(kind),
      isInformed: () => this.isInformed,
      take: async (records, isBounded) =>
        this.changed(this.set.merge(records, this.nowMs, isBounded)),
      revise: (history, dropped) => this.revise(history, dropped),
    }
    this.sharing = new RecordSharing(options, host)
    const parts = { ...options, host, sharing: this.sharing }
    const table = options.database && new RecordTable(options.database)
    this.database = table && new DatabaseKeeper({ ...parts, table })
    const hasDisk = options.storage !== undefined
    this.keeper =
      this.database ?? new EmbeddedKeeper({ ...parts, hasDisk, nowMs: () => this.nowMs })
    this.handle(recordHandler(LEASE, () => {}))
  }

  /** Respond to the other nodes. */
  get handlers(): readonly CallHandler[] {
    return [...this.sharing.handlers, ...this.keeper.handlers]
  }

  /** Whether a starting node depends on the other nodes for its records. */
  get needsPeers(): boolean {
    return this.options.isShared && this.database?.isFilled !== true
  }

  /** Makes kinds known, before `load`. A kind may have several handlers. */
  handle(...handlers: readonly RecordHandler[]): void {
    for (const added of handlers) {
      const { kind } = added
      const earlier = this.kinds.get(kind.name)
      assert(earlier === undefined || earlier.kind === kind, `one kind named ${kind.name}`)
      const both = recordHandler(kind, (key, record) => {
        earlier?.changed(key, record)
        added.changed(key, record)
      })
      this.kinds.set(kind.name, both)
    }
  }

  get<Value extends object>(kind: RecordKind<Value>, key: string): LiveRecord<Value> | undefined {
    return this.set.get(kind.name, key, this.nowMs) as LiveRecord<Value> | undefined
  }

  list<Value extends object>(kind: RecordKind<Value>): readonly LiveRecord<Value>[] {
    return [...this.set.list(kind.name, this.nowMs)] as LiveRecord<Value>[]
  }

  /** All versions, deletions included. */
  all(): readonly SharedRecord[] {
    return [...this.set.all()]
  }

  hasPrivateKeys({ kind }: SharedRecord): boolean {
    return this.kinds.get(kind)?.kind.hasPrivateKeys === true
  }

  /** Calls `follower` with each new version of a record, deletions included. */
  follow(follower: (records: readonly SharedRecord[]) => void): void {
    this.followers.push(follower)
  }

  /** Takes what the primary process of this node has, which alone shares with other nodes. */
  receive(records: readonly SharedRecord[]): void {
    this.tell(this.set.expire(this.nowMs))
    this.tell(this.set.merge(records, this.nowMs, false))
  }

  /**
   * Resolves when the record is kept, and on the nodes in reach. Rejects with a RecordError beyond
   * a limit, in a cluster without a secret, and when no disk or database takes it.
   */
  async put<Value extends object>(
    kind: RecordKind<Value>,
    key: string,
    value: Value,
    expiresAtMs?: number,
  ): Promise<Written> {
    return this.putAll(kind, [[key, { value, expiresAtMs }]])
  }

  /** Writes or deletes several records of a kind in one step. Resolves and rejects like `put`. */
  async putAll<Value extends object>(
    kind: RecordKind<Value>,
    changes: readonly (readonly [key: string, Replacement<Value>])[],
  ): Promise<Written> {
    this.checkSharing()
    const { records: _, ...written } = await this.keeper.write(() =>
      changes.map(([key, change]) => this.draft(kind, key, change)),
    )
    return written
  }

  async delete(kind: RecordKind<object>, key: string): Promise<Written> {
    return this.putAll(kind, [[key, {}]])
  }

  /**
   * Writes what `replace` makes of the newest value, unless another write comes between. `replace`
   * gets the time of the keeper, and returns undefined to leave the record. Resolves with undefined
   * when nothing was written; rejects like `put`. `put` and `delete` do not heed the comparison.
   */
  async compareAndSet<Value extends object>(
    kind: RecordKind<Value>,
    key: string,
    replace: (value: Value | undefined, nowMs: number) => Replacement<Value> | undefined,
  ): Promise<Written | undefined> {
    this.checkSharing()
    const nowMs = await this.keeper.refresh({ kind: kind.name, key })
    const seen = this.set.latest(kind.name, key)
    const change = replace(this.set.get(kind.name, key, nowMs)?.value as Value | undefined, nowMs)
    return change && this.keeper.swap(this.draft(kind, key, change), seen)
  }

  /**
   * Takes or renews a lease, and resolves with whether `holder` has it: for `durationMs` from the
   * moment of this call, also if it crashes. A duration of 0 gives it back. Rejects like `put`.
   */
  async lease(name: string, holder: string, durationMs: number): Promise<boolean> {
    return (await this.compareAndSet(LEASE, name, leaseFor(holder, durationMs))) !== undefined
  }

  /** Takes records of a backup (restore-plan.ts). Resolves and rejects like `put`. */
  async restore(
    backup: readonly SharedRecord[],
    overwrites: boolean,
  ): Promise<Kept & Pick<RestorePlan, 'skipped'>> {
    this.checkSharing()
    const { set, options, kinds } = this
    const budgetOf = (kind: string) => kinds.get(kind)?.kind.budget ?? Number.POSITIVE_INFINITY
    // A second plan would count what the first one has written as unchanged.
    let first: RestorePlan | undefined
    const kept = await this.keeper.write(() => {
      const target = { set, nodeId: options.nodeId, nowMs: this.nowMs, budgetOf }
      this.tell(set.expire(target.nowMs))
      const plan = planRestore(backup, overwrites, target)
      first ??= plan
      return plan.records
    })
    return { ...kept, skipped: (first as RestorePlan).skipped }
  }

  /** Rejects when the storage cannot be used; a database that is away is tried again. */
  async load(): Promise<void> {
    await this.loadStorage()
    await this.database?.start()
  }

  /** Begins to share, once this node gossips. */
  start(): void {
    this.state = 'running'
    this.advertise()
    void this.run()
  }

  /** Resolves when this node has all records that the other one holds now. Rejects like a call. */
  async catchUp(nodeId: string): Promise<void> {
    await this.sharing.pull(nodeId)
  }

  /**
   * The node has joined the cluster. With a database, resolves when the node has the records of
   * that, or of a node that serves, however long it takes.
   */
  async settle(): Promise<void> {
    const { options } = this
    for (let tries = 0; this.database?.hasRead === false && this.state === 'running'; tries++) {
      if (await this.pullFromInformed()) break
      if (tries === 0) options.logger.warn('waiting for the database, or for a node that serves')
      await options.timers.wait(TICK_MS)
    }
    this.isInformed = true
    await this.database?.beginAdding()
  }

  /** Hands the records to another node, and leaves a snapshot. */
  async close(): Promise<void> {
    if (this.isSharing) await this.sharing.handOver()
    this.state = 'closed'
    await this.database?.close()
    await this.saver?.saveAll()
  }

  /** For the metrics: the use of each budget, and the health of the storage. */
  readings(): RecordReadings {
    const kinds = Array.from(this.kinds.values(), ({ kind: { name, budget } }) => {
      return { kind: name, budget, count: this.set.liveCount(name) }
    })
    return {
      kinds,
      unsaved: this.saver?.unsavedCount ?? 0,
      failures: this.saver?.failureCount ?? 0,
      isDatabaseUp: this.database?.isUp,
    }
  }

  private get nowMs(): number {
    return this.options.timers.dateMs()
  }

  private get isSharing(): boolean {
    return this.options.isShared && this.state === 'running'
  }

  /** Checks a record from outside, and its value if its kind is known. */
  readonly parse: RecordParser = (parsed) => {
    const record = parseRecord(parsed)
    const kind = record?.value && this.kinds.get(record.kind)?.kind
    return kind === undefined || kind.parse(record?.value) !== undefined ? record : undefined
  }

  /** Reads the storage, and writes it, so that a full or read-only disk shows at the start. */
  private async loadStorage(): Promise<void> {
    const { storage, logger } = this.options
    if (storage === undefined) return
    const saved = await storage.read(this.parse)
    const { records = [] } = saved ?? {}
    if (saved !== undefined) this.history = resumed(saved.history, saved.savedAtMs, this.nowMs)
    // Without a bound: what does not fit would be erased. A deletion that is forgotten by now
    // still has to remove the version before it, so the merge is that of a time before all.
    this.set.merge(records, 0, false)
    this.set.expire(this.nowMs)
    this.tell(this.all())
    const unknown = new Set(records.map(({ kind }) => kind).filter((kind) => !this.kinds.has(kind)))
    if (unknown.size > 0) {
      const about = { path: storage.path, kinds: [...unknown].join(', ') }
      logger.warn('records of unknown kinds are kept, but have no effect here', about)
    }
    const content = () => ({ savedAtMs: this.nowMs, history: this.history, records: this.all() })
    await storage.replace(content())
    this.saver = new RecordSaver({ storage, content, nowMs: () => this.nowMs, logger })
  }

  private async run(): Promise<void> {
    for (;;) {
      await this.options.timers.wait(TICK_MS)
      if (this.state !== 'running') return
      this.tell(this.set.expire(this.nowMs))
      this.saver?.tick()
      this.advertise()
      if (this.isSharing) this.sharing.tick()
    }
  }

  private async pullFromInformed(): Promise<boolean> {
    const { sharing } = this
    for (const { id, proxyAddress } of this.isSharing ? sharing.peers() : []) {
      if (proxyAddress !== '' && (await sharing.pull(id).catch(() => false))) return true
    }
    return false
  }

  private draft(
    { name: kind, budget }: RecordKind<object>,
    key: string,
    { value, expiresAtMs }: Replacement<object>,
  ): SharedRecord {
    const { set, nowMs, options } = this
    if (set.liveCount(kind) >= budget) this.tell(set.expire(nowMs))
    const record = { kind, key, value: value as RecordValue, expiresAtMs, nodeId: options.nodeId }
    return set.draft(record, nowMs, budget)
  }

  /** Throws where a write would stay on this node of a cluster. */
  private checkSharing(): void {
    const { isShared, joins } = this.options
    if (!isShared && (joins || this.sharing.peers().length > 0)) {
      throw new RecordError('needs-secret', UNSHARED)
    }
  }

  /** Resolves with whether the records, and all before them, are on the disk. */
  private async changed(records: readonly SharedRecord[]): Promise<boolean> {
    const { saver } = this
    if (records.length > 0) {
      this.advertise()
      this.tell(records)
      this.database?.changed(records)
      for (const follower of this.followers) follower(records)
    } else if (saver?.unsavedCount === 0) return true
    return saver?.save(records) ?? false
  }

  private revise(history: History, dropped: readonly SharedRecord[]): void {
    if (dropped.length === 0 && JSON.stringify(history) === JSON.stringify(this.history)) return
    this.history = history
    for (const record of dropped) this.set.drop(record)
    this.tell(dropped)
    const keptUntilMs = this.nowMs + DROP_KEPT_MS
    const deletions = dropped.map(({ kind, key, counter, nodeId }) => {
      return { kind, key, counter: counter + 1, nodeId, keptUntilMs }
    })
    for (const follower of this.followers) follower(deletions)
    void this.saver?.saveAll()
  }

  private tell(records: readonly SharedRecord[]): void {
    for (const { kind, key } of records) {
      const known = this.kinds.get(kind)
      known?.changed(key, this.get(known.kind, key))
    }
  }

  private advertise(): void {
    if (this.isSharing) this.sharing.advertise()
  }
}

export interface RecordReadings {
  readonly kinds: readonly {
    readonly kind: string
    readonly count: number
    readonly budget: number
  }[]
  readonly unsaved: number
  readonly failures: number
  /** Undefined without a database. */
  readonly isDatabaseUp: boolean | undefined
}
