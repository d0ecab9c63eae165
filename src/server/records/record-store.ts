import { setTimeout as wait } from 'node:timers/promises'
import type { ClusterNode } from '../../cluster/node.ts'
import type { Logger } from '../../log/logger.ts'
import { assert } from '../../std/assert.ts'
import { describeError } from '../../std/errors.ts'
import { shaped } from '../../std/shape.ts'
import { defineCall, type Caller, handler } from '../calls/call.ts'
import { readPages } from '../calls/peer-pages.ts'
import type { RecordHandler, RecordKind, LiveRecord } from './record-kind.ts'
import {
  DELETIONS_KEPT_MS,
  type NewRecord,
  RecordSet,
  type RecordPage,
  RecordError,
} from './record-set.ts'
import { parseRecord, type RecordValue, type SharedRecord } from './record.ts'

/** How often the digests of the other nodes are compared with the own one. */
const COMPARE_MS = 250
/** A node whose records differ for so many comparisons, but are not newer, is asked as well. */
const PATIENCE = 8
const PULL_TIMEOUT_MS = 10_000
/** How long a starting node waits for the records of the others, before listeners and clients. */
const CATCH_UP_MS = 5_000
const CATCH_UP_STEP_MS = 50
/** So that the file says when the node ran last. */
const SAVE_MS = 3_600_000

/** Asks for the records of the buckets whose digests differ from `buckets`. */
const PULL = defineCall<
  { readonly buckets: readonly unknown[]; readonly firstBucket: number },
  RecordPage & Pick<Fetched, 'isStale'>
>({
  name: 'records.pull',
  parse: shaped({ buckets: 'list', firstBucket: 'integer' }),
  needsSecret: true,
  merge: 'primary',
})

const UNSHARED = 'nodes share this only if all of them have the same cluster.secret'

export interface SavedRecords {
  /** When the node ran last, in milliseconds since 1970. */
  readonly savedAtMs: number
  readonly records: readonly SharedRecord[]
}

/** Undefined for a record that is malformed. */
export type RecordParser = (parsed: unknown) => SharedRecord | undefined

/** Where records outlive a stop of all nodes. */
export interface RecordStorage {
  /** For the log. */
  readonly path: string
  /** Undefined when nothing was saved yet. Rejects when anything cannot be read. */
  read(parse: RecordParser): Promise<SavedRecords | undefined>
  /** Resolves when what `content` returns now, or later, is saved. */
  write(content: () => SavedRecords): Promise<void>
}

/** The outcome of a write. */
export interface Written {
  /** Whether it outlives a stop of all nodes. */
  readonly durable: boolean
}

export interface RecordStoreOptions {
  readonly nodeId: string
  readonly calls: Caller
  readonly nodes: () => Iterable<ClusterNode>
  /** Gossips the digest. */
  readonly advertise: (digest: string) => void
  /** Gossips the digest of the records whose kinds this release does not know. */
  readonly advertiseLater: (digest: string) => void
  /** Whether the nodes have a `cluster.secret`; without it they share nothing. */
  readonly isShared: boolean
  /** Whether the node is to join others. */
  readonly joins: boolean
  readonly storage: RecordStorage | undefined
  /** The time in milliseconds since 1970. */
  readonly nowMs: () => number
  readonly logger: Logger
}

/**
 * The records that all nodes hold, and any node may write. Gossip carries a digest of them; a node
 * whose digest differs is asked for the records that are different.
 *
 *     put ──▶ RecordSet ──▶ digest ── gossip ──▶ other nodes
 *                 │ ▲                                │
 *        state file └─────────── records.pull ◀──────┘
 */
export class RecordStore {
  /** Responds to nodes that ask for the records that they lack. */
  readonly handler = handler(PULL, ({ buckets, firstBucket }) => ({
    ...this.set.pageFor(buckets, firstBucket),
    isStale: this.isStale,
  }))
  private readonly options: RecordStoreOptions
  private readonly kinds = new Map<string, RecordHandler>()
  private readonly followers: ((records: readonly SharedRecord[]) => void)[] = []
  private readonly pulls = new Set<string>()
  /** For how many comparisons a node has differed. */
  private readonly differing = new Map<string, number>()
  private set = new RecordSet()
  /** While the node starts: its file is older than deletions are kept, so others know better. */
  private isStale = false
  private advertised = ''
  private advertisedLater = ''
  private isLoaded = false
  private hasPulled = false
  private readonly startedMs: number
  private readonly timers: NodeJS.Timeout[] = []

  constructor(options: RecordStoreOptions) {
    this.options = options
    this.startedMs = options.nowMs()
  }

  /** Makes kinds known, before `load`. */
  handle(...handlers: readonly RecordHandler[]): void {
    for (const added of handlers) {
      assert(!this.kinds.has(added.kind.name), `one handler for ${added.kind.name}`)
      this.kinds.set(added.kind.name, added)
    }
  }

  get<Value extends object>(kind: RecordKind<Value>, key: string): LiveRecord<Value> | undefined {
    return this.set.get(kind.name, key, this.options.nowMs()) as LiveRecord<Value> | undefined
  }

  list<Value extends object>(kind: RecordKind<Value>): readonly LiveRecord<Value>[] {
    return [...this.set.list(kind.name, this.options.nowMs())] as LiveRecord<Value>[]
  }

  /** Whether there is a record of this kind, or was one within the time that deletions are kept. */
  knows({ name }: RecordKind<object>): boolean {
    return this.all().some(({ kind }) => kind === name)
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
    this.forget()
    this.take(records)
  }

  /** Rejects with a RecordError beyond a limit, and in a cluster without a secret. */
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

  /** Reads the storage, and writes it, so that a full or read-only disk shows at the start. */
  async load(): Promise<void> {
    const { storage, nowMs, logger } = this.options
    if (storage === undefined) return
    const { savedAtMs = nowMs(), records = [] } = (await storage.read(this.parse)) ?? {}
    this.isStale = nowMs() - savedAtMs > DELETIONS_KEPT_MS
    // Without a bound: what does not fit would be erased.
    this.tell(this.set.merge(records, nowMs(), Number.POSITIVE_INFINITY))
    const unknown = new Set(records.map(({ kind }) => kind).filter((kind) => !this.kinds.has(kind)))
    if (unknown.size > 0) {
      const about = { path: storage.path, kinds: [...unknown].join(', ') }
      logger.warn('records of unknown kinds are kept, but have no effect here', about)
    }
    this.isLoaded = true
    await storage.write(this.content)
  }

  /** Begins to share, once this node gossips. Resolves when it has the records of another node. */
  async start(): Promise<void> {
    this.every(SAVE_MS, () => {
      this.forget()
      void this.saved()
    })
    if (!this.options.isShared) return
    this.advertise()
    const deadlineMs = performance.now() + CATCH_UP_MS
    while (this.lacksRecords && performance.now() < deadlineMs) {
      this.compare()
      await wait(CATCH_UP_STEP_MS)
    }
    this.isStale = false
    this.every(COMPARE_MS, () => this.compare())
  }

  async close(): Promise<void> {
    for (const timer of this.timers) clearInterval(timer)
    await this.saved()
  }

  private readonly parse: RecordParser = (parsed) => {
    const record = parseRecord(parsed)
    const kind = record?.value && this.kinds.get(record.kind)?.kind
    return kind === undefined || kind.parse(record?.value) !== undefined ? record : undefined
  }

  private readonly content = (): SavedRecords => ({
    savedAtMs: this.options.nowMs(),
    records: this.all(),
  })

  /** Resolves when all that was written is saved; false if it stays in memory. */
  private async saved(): Promise<boolean> {
    const { storage, logger } = this.options
    // A file that could not be read is not replaced.
    if (storage === undefined || !this.isLoaded) return false
    try {
      await storage.write(this.content)
      return true
    } catch (error) {
      logger.error('shared records not saved', { path: storage.path, reason: describeError(error) })
      return false
    }
  }

  private every(intervalMs: number, act: () => void): void {
    this.timers.push(setInterval(act, intervalMs).unref())
  }

  /** Whether another node may have records that this one has never seen. */
  private get lacksRecords(): boolean {
    if (this.hasPulled) return false
    const others = this.others()
    // Nodes announce their address after their records: this one has heard all of such a node.
    const isHeard = others.every(
      ({ records, proxyAddress }) => records === '' && proxyAddress !== '',
    )
    return !isHeard && !others.some((node) => node.records !== '' && !this.differsFrom(node))
  }

  /**
   * Whether the node may have records that this one lacks. A node without later kinds has none to
   * give, and a node of 0.2.0 never has any. The counter behind the digest does not count: it stays
   * when its record is forgotten.
   */
  private differsFrom({ records, laterRecords }: ClusterNode): boolean {
    if (records === '') return false
    if (!records.startsWith(`${this.set.digest} `)) return true
    return laterRecords !== '' && laterRecords !== this.set.laterDigest
  }

  private others(): ClusterNode[] {
    const { nodeId, nodes } = this.options
    return [...nodes()].filter(({ id, status }) => id !== nodeId && status === 'reachable')
  }

  private async write(
    { name: kind, budget }: RecordKind<object>,
    record: Omit<NewRecord, 'kind' | 'nodeId'>,
  ): Promise<Written> {
    const { nodeId, isShared, joins, nowMs } = this.options
    if (!isShared && (joins || this.others().length > 0)) {
      throw new RecordError('needs-secret', UNSHARED)
    }
    this.forget()
    this.changed([this.set.put({ kind, ...record, nodeId }, nowMs(), budget)])
    return { durable: await this.saved() }
  }

  /** Makes room: an expired record has no effect, but counts. */
  private forget(): void {
    this.tell(this.set.forget(this.options.nowMs()))
  }

  private take(records: Iterable<SharedRecord>): void {
    const taken = this.set.merge(records, this.options.nowMs())
    if (taken.length > 0) this.changed(taken)
  }

  private changed(records: readonly SharedRecord[]): void {
    this.advertise()
    void this.saved()
    this.tell(records)
    for (const follower of this.followers) follower(records)
  }

  private tell(records: readonly SharedRecord[]): void {
    for (const { kind, key } of records) {
      const known = this.kinds.get(kind)
      known?.changed(key, this.get(known.kind, key))
    }
  }

  private advertise(): void {
    const { isShared, advertise, advertiseLater } = this.options
    if (!isShared || this.timers.length === 0) return
    const { digest, laterDigest, highestCounter } = this.set
    const text = `${digest} ${highestCounter}`
    // First, so that a starting node which has heard the digest has heard both.
    if (laterDigest !== this.advertisedLater) advertiseLater(laterDigest)
    if (text !== this.advertised) advertise(text)
    this.advertisedLater = laterDigest
    this.advertised = text
  }

  /** Asks the nodes whose records are newer, and those that have differed for a while. */
  private compare(): void {
    this.forget()
    this.advertise()
    for (const node of this.others()) {
      const { id, records } = node
      if (!this.differsFrom(node)) {
        this.differing.delete(id)
        continue
      }
      const count = (this.differing.get(id) ?? 0) + 1
      this.differing.set(id, count)
      const isNewer = Number(records.split(' ')[1]) > this.set.highestCounter
      if ((isNewer || count % PATIENCE === 0) && !this.pulls.has(id)) void this.pull(id)
    }
  }

  private async pull(nodeId: string): Promise<void> {
    this.pulls.add(nodeId)
    try {
      const { records, isStale } = await this.fetch(nodeId, this.isStale)
      if (this.isStale && !isStale && records.length > 0) this.replace(records)
      else if (this.isStale || !isStale) this.take(records)
      this.hasPulled = true
    } catch (error) {
      const about = { 'node-id': nodeId, reason: describeError(error) }
      this.options.logger.debug('shared records not fetched', about)
    } finally {
      this.pulls.delete(nodeId)
    }
  }

  /** What another node has and this one has not; `whole`: all that it has. */
  private async fetch(nodeId: string, whole: boolean): Promise<Fetched> {
    const buckets = whole ? [] : this.set.bucketDigests()
    const pages = await readPages(this.options.calls, nodeId, PULL, {
      first: { buckets, firstBucket: 0 },
      next: ({ nextBucket = 0 }, { firstBucket }) =>
        nextBucket > firstBucket ? { buckets, firstBucket: nextBucket } : undefined,
      timeoutMs: PULL_TIMEOUT_MS,
    })
    // Malformed records are dropped.
    const records = pages.flatMap((page) => page.records).flatMap((sent) => this.parse(sent) ?? [])
    return { records, isStale: pages.some(({ isStale }) => isStale) }
  }

  /** Deletions that this node missed are forgotten elsewhere: only what it wrote since stays. */
  private replace(records: readonly SharedRecord[]): void {
    const outdated = [...this.set.all()]
    this.isStale = false
    this.set = new RecordSet()
    this.set.merge(
      outdated.filter(({ counter }) => counter > this.startedMs),
      this.options.nowMs(),
    )
    this.set.merge(records, this.options.nowMs())
    this.tell(outdated)
    this.changed(this.all())
  }
}

/** The records of another node, and whether it was away for too long itself. */
interface Fetched {
  readonly records: readonly SharedRecord[]
  readonly isStale: boolean
}
