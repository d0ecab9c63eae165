import { assert } from '../../std/assert.ts'
import type { CallHandler } from '../calls/call.ts'
import type { MissingNode } from '../calls/gather.ts'
import { type History, resumed } from './history.ts'
import type { RecordHandler, RecordKind, LiveRecord } from './record-kind.ts'
import { type RecordStorage, RecordSaver } from './record-saver.ts'
import { RecordSet, type NewRecord, RecordError } from './record-set.ts'
import { type SharingOptions, RecordSharing } from './record-sharing.ts'
import {
  type SharedRecord,
  type RecordValue,
  type RecordParser,
  parseRecord,
  replaces,
} from './record.ts'

/** How often digests are compared, ended records dropped, and failed saves looked at. */
const TICK_MS = 250

/** How long a worker holds the deletion that stands for a dropped record. */
const DROP_KEPT_MS = 60_000

const UNSHARED = 'nodes share this only if all of them have the same cluster.secret'
const NOT_SAVED =
  'the change is in force, but no disk has taken it: see the log of the node, which keeps trying'

/** The outcome of a write, as the API shows it. */
export interface Written {
  /** Whether it is on the disk of this node. */
  readonly durable: boolean
  /** Undefined when all nodes enforce it. */
  readonly missing_nodes?: readonly MissingNode[]
}

/** What became of the records of a backup. */
export interface Restored {
  /** The versions that were written. */
  readonly taken: readonly SharedRecord[]
  readonly skipped: Readonly<Record<Skip, number>>
  readonly durable: boolean
}

/** Why a record of a backup is left out: its time is over, or what this node has is as new. */
type Skip = 'expired' | 'unchanged' | 'changed' | 'deleted'

export interface RecordStoreOptions extends SharingOptions {
  /** Whether the nodes have a `cluster.secret`; without it they share nothing. */
  readonly isShared: boolean
  /** Whether the node is to join others. */
  readonly joins: boolean
  readonly storage: RecordStorage | undefined
}

/**
 * The records that all nodes hold, and any node may write. Reads come from memory.
 *
 *     put ──▶ RecordSet ─┬─▶ the handler of the kind, and the workers
 *                 ▲      ├─▶ RecordSaver ──▶ storage
 *                 └──────┴─ RecordSharing ◀─▶ other nodes
 */
export class RecordStore {
  private readonly options: RecordStoreOptions
  private readonly set = new RecordSet()
  private readonly sharing: RecordSharing
  private readonly kinds = new Map<string, RecordHandler>()
  private readonly followers: ((records: readonly SharedRecord[]) => void)[] = []
  /** Set by `load`: a storage that could not be read is never written. */
  private saver: RecordSaver | undefined
  private history: History
  private state: 'new' | 'running' | 'closed' = 'new'

  constructor(options: RecordStoreOptions) {
    this.options = options
    this.history = { sinceMs: this.nowMs }
    this.sharing = new RecordSharing(options, {
      set: this.set,
      parse: this.parse,
      history: () => this.history,
      enforces: (kind) => this.kinds.has(kind),
      take: async (records) => this.changed(this.set.merge(records, this.nowMs)),
      revise: (history, dropped) => this.revise(history, dropped),
    })
  }

  /** Respond to the other nodes. */
  get handlers(): readonly CallHandler[] {
    return this.sharing.handlers
  }

  /** Makes kinds known, before `load`. */
  handle(...handlers: readonly RecordHandler[]): void {
    for (const added of handlers) {
      assert(!this.kinds.has(added.kind.name), `one handler for ${added.kind.name}`)
      this.kinds.set(added.kind.name, added)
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
   * Resolves when the record is on the disk and on the nodes in reach. Rejects with a RecordError
   * beyond a limit, in a cluster without a secret, and when no disk takes it.
   */
  async put<Value extends object>(
    kind: RecordKind<Value>,
    key: string,
    value: Value,
    expiresAtMs?: number,
  ): Promise<Written> {
    return this.write(kind, { key, value: value as RecordValue, expiresAtMs })
  }

  async delete(kind: RecordKind<object>, key: string): Promise<Written> {
    return this.write(kind, { key })
  }

  /**
   * Takes records of a backup with their versions, so that later changes and deletions stay, also
   * those on nodes out of reach. `overwrites` writes new versions over those that this node has.
   * Resolves when they are on the disk; other nodes fetch them. Rejects like `put`, and keeps what
   * it has taken until then.
   */
  async restore(records: readonly SharedRecord[], overwrites: boolean): Promise<Restored> {
    this.checkSharing()
    this.tell(this.set.expire(this.nowMs))
    const taken: SharedRecord[] = []
    const skipped = { expired: 0, unchanged: 0, changed: 0, deleted: 0 }
    let durable: boolean
    try {
      for (const record of records) {
        const outcome = this.restoreOne(record, overwrites)
        if (typeof outcome === 'string') skipped[outcome] += 1
        else taken.push(outcome)
      }
    } finally {
      durable = await this.changed(taken)
    }
    if (this.saver !== undefined && !durable) throw new RecordError('not-saved', NOT_SAVED)
    return { taken, skipped, durable }
  }

  /** Reads the storage, and writes it, so that a full or read-only disk shows at the start. */
  async load(): Promise<void> {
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

  /** Hands the records to another node, and leaves a snapshot. */
  async close(): Promise<void> {
    if (this.isSharing) await this.sharing.handOver()
    this.state = 'closed'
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
    }
  }

  private get nowMs(): number {
    return this.options.clock.nowMs()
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

  private async run(): Promise<void> {
    for (;;) {
      await this.options.clock.wait(TICK_MS)
      if (this.state !== 'running') return
      this.tell(this.set.expire(this.nowMs))
      this.saver?.tick()
      this.advertise()
      if (this.isSharing) this.sharing.tick()
    }
  }

  private async write(
    { name: kind, budget }: RecordKind<object>,
    change: Omit<NewRecord, 'kind' | 'nodeId'>,
  ): Promise<Written> {
    const { nodeId } = this.options
    this.checkSharing()
    if (this.set.liveCount(kind) >= budget) this.tell(this.set.expire(this.nowMs))
    const record = this.set.put({ kind, ...change, nodeId }, this.nowMs, budget)
    const [durable, { isSaved, missing }] = await Promise.all([
      this.changed([record]),
      this.sharing.push(record),
    ])
    if (this.saver !== undefined && !durable && !isSaved)
      throw new RecordError('not-saved', NOT_SAVED)
    return { durable, ...(missing.length > 0 && { missing_nodes: missing }) }
  }

  private restoreOne(record: SharedRecord, overwrites: boolean): SharedRecord | Skip {
    const { kind, key, value, expiresAtMs } = record
    const { set, nowMs } = this
    if (expiresAtMs !== undefined && expiresAtMs <= nowMs) return 'expired'
    const budget = this.kinds.get(kind)?.kind.budget ?? Number.POSITIVE_INFINITY
    const held = set.latest(kind, key)
    if (held === undefined || replaces(record, held)) {
      const hasRoom = set.get(kind, key, nowMs) !== undefined || set.liveCount(kind) < budget
      if (hasRoom && set.merge([record], nowMs).length > 0) return record
      throw new RecordError('too-many', `the cluster has no room for another ${kind}`)
    }
    const isSame = JSON.stringify(held.value) === JSON.stringify(value)
    if (isSame && held.expiresAtMs === expiresAtMs) return 'unchanged'
    if (!overwrites) return held.value === undefined ? 'deleted' : 'changed'
    return set.put({ kind, key, value, expiresAtMs, nodeId: this.options.nodeId }, nowMs, budget)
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
}
