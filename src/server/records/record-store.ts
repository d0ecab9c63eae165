import { setTimeout as wait } from 'node:timers/promises'
import type { ClusterNode } from '../../cluster/node.ts'
import type { Logger } from '../../log/logger.ts'
import { CodedError, describeError } from '../../std/errors.ts'
import type { NodeCalls } from '../calls/node-calls.ts'
import { DELETIONS_KEPT_MS, type NewRecord, RecordSet, type RecordPage } from './record-set.ts'
import {
  isRecordKind,
  parseRecord,
  type RecordKind,
  type RecordValue,
  type SharedRecord,
} from './record.ts'
import { RecordsFile } from './records-file.ts'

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

/** The call by which nodes get each other's records. */
const PULL = 'records.pull'

/** A write in a cluster whose members prove nothing to each other. */
export class UnsharedError extends CodedError<'needs-secret'> {
  override readonly name = 'UnsharedError'

  constructor() {
    super('needs-secret', 'nodes share this only if all of them have the same cluster.secret')
  }
}

export interface RecordStoreOptions {
  readonly nodeId: string
  readonly calls: Pick<NodeCalls, 'call' | 'handle'>
  readonly nodes: () => Iterable<ClusterNode>
  /** Gossips the digest. */
  readonly advertise: (digest: string) => void
  /** Gossips the digest of the records whose kinds this release does not know. */
  readonly advertiseLater: (digest: string) => void
  /** Whether the nodes have a `cluster.secret`; without it they share nothing. */
  readonly isShared: boolean
  /** Whether the node is to join others. */
  readonly joins: boolean
  /** Where the records outlive a stop of all nodes; '' for nowhere. */
  readonly path: string
  readonly logger: Logger
}

type ChangeHandler = (kind: RecordKind, key: string) => void

/**
 * The records that all nodes hold, and any node may write. Gossip carries a digest of them; a node
 * whose digest differs is asked for the records that are different.
 *
 *     put ──▶ RecordSet ──▶ digest ── gossip ──▶ other nodes
 *                 │ ▲                                │
 *        state file └─────────── records.pull ◀──────┘
 */
export class RecordStore {
  private readonly options: RecordStoreOptions
  private readonly file: RecordsFile | undefined
  private readonly handlers: ChangeHandler[] = []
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
  private readonly startedMs = Date.now()
  private readonly timers: NodeJS.Timeout[] = []

  constructor(options: RecordStoreOptions) {
    this.options = options
    this.file = options.path === '' ? undefined : new RecordsFile(options.path)
    options.calls.handle(PULL, (body) => this.pulled(body), { needsSecret: true })
  }

  get(kind: RecordKind, key: string): SharedRecord | undefined {
    return this.set.get(kind, key, Date.now())
  }

  list(kind: RecordKind): readonly SharedRecord[] {
    return [...this.set.list(kind, Date.now())]
  }

  /** Whether there is a record of this kind, or was one within the time that deletions are kept. */
  knows(kind: RecordKind): boolean {
    return [...this.set.all()].some((record) => record.kind === kind)
  }

  /** All versions, deletions included. */
  all(): readonly SharedRecord[] {
    return [...this.set.all()]
  }

  /** The newest version of a record, its deletion included; none when it was forgotten. */
  latest(kind: RecordKind, key: string): readonly SharedRecord[] {
    const record = this.set.latest(kind, key)
    return record === undefined ? [] : [record]
  }

  /** Takes what the primary process of this node has, which alone shares with other nodes. */
  receive(records: readonly SharedRecord[]): void {
    this.forget()
    this.take(records)
  }

  /** Throws a RecordError beyond a limit, and an UnsharedError in a cluster without a secret. */
  put(
    kind: RecordKind,
    key: string,
    value: RecordValue,
    { expiresAtMs }: { readonly expiresAtMs?: number | undefined } = {},
  ): void {
    this.write({ kind, key, value, expiresAtMs })
  }

  delete(kind: RecordKind, key: string): void {
    this.write({ kind, key })
  }

  /** Resolves when all that was written is on the disk; false if it stays in memory. */
  async saved(): Promise<boolean> {
    // A file that could not be read is not replaced.
    if (this.file === undefined || !this.isLoaded) return false
    try {
      await this.file.write(() => this.all())
      return true
    } catch (error) {
      const about = { path: this.options.path, reason: describeError(error) }
      this.options.logger.error('shared records not saved', about)
      return false
    }
  }

  /** Calls `handler` after a record was written, deleted or forgotten, on whichever node. */
  onChange(handler: ChangeHandler): void {
    this.handlers.push(handler)
  }

  /** Reads the state file, and writes it, so that a full or read-only disk shows at the start. */
  async load(): Promise<void> {
    if (this.file === undefined) return
    const { savedAtMs = Date.now(), records = [] } = (await this.file.read()) ?? {}
    this.isStale = Date.now() - savedAtMs > DELETIONS_KEPT_MS
    // Without a bound: what does not fit would be erased.
    this.tell(this.set.merge(records, Date.now(), Number.POSITIVE_INFINITY))
    this.warnOfLaterKinds()
    this.isLoaded = true
    await this.file.write(() => this.all())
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

  private warnOfLaterKinds(): void {
    const kinds = new Set(this.all().flatMap(({ kind }) => (isRecordKind(kind) ? [] : [kind])))
    if (kinds.size === 0) return
    const about = { path: this.options.path, kinds: [...kinds].join(', ') }
    this.options.logger.warn('records of unknown kinds are kept, but have no effect here', about)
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

  private write(record: Omit<NewRecord, 'nodeId'>): void {
    const { nodeId, isShared, joins } = this.options
    if (!isShared && (joins || this.others().length > 0)) throw new UnsharedError()
    this.forget()
    this.set.put({ ...record, nodeId }, Date.now())
    this.changed([record])
  }

  /** Makes room: an expired record has no effect, but counts. */
  private forget(): void {
    this.tell(this.set.forget(Date.now()))
  }

  private take(records: Iterable<SharedRecord>): void {
    const taken = this.set.merge(records, Date.now())
    if (taken.length > 0) this.changed(taken)
  }

  private changed(records: Iterable<Pick<SharedRecord, 'kind' | 'key'>>): void {
    this.advertise()
    void this.saved()
    this.tell(records)
  }

  private tell(records: Iterable<Pick<SharedRecord, 'kind' | 'key'>>): void {
    for (const { kind, key } of records) {
      if (isRecordKind(kind)) for (const handler of this.handlers) handler(kind, key)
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
    const records: SharedRecord[] = []
    let page: Partial<RecordPage & Fetched>
    let firstBucket: number | undefined = 0
    do {
      const body = { buckets, firstBucket }
      page = (await this.options.calls.call(nodeId, PULL, body, PULL_TIMEOUT_MS)) as typeof page
      records.push(...parseRecords(page.records))
      const next = page.nextBucket ?? 0
      firstBucket = next > firstBucket ? next : undefined
    } while (firstBucket !== undefined)
    return { records, isStale: page.isStale === true }
  }

  /** Another node asks for the records that it lacks. */
  private pulled(body: unknown): RecordPage & Pick<Fetched, 'isStale'> {
    const { buckets, firstBucket } = (body ?? {}) as Record<string, unknown>
    const theirs = Array.isArray(buckets) ? (buckets as string[]) : []
    return { ...this.set.pageFor(theirs, Number(firstBucket ?? 0)), isStale: this.isStale }
  }

  /** Deletions that this node missed are forgotten elsewhere: only what it wrote since stays. */
  private replace(records: readonly SharedRecord[]): void {
    const outdated = [...this.set.all()]
    this.isStale = false
    this.set = new RecordSet()
    this.set.merge(
      outdated.filter(({ counter }) => counter > this.startedMs),
      Date.now(),
    )
    this.set.merge(records, Date.now())
    this.changed([...outdated, ...records])
  }
}

/** The records of another node, and whether it was away for too long itself. */
interface Fetched {
  readonly records: readonly SharedRecord[]
  readonly isStale: boolean
}

/** Malformed records are dropped. */
function parseRecords(parsed: unknown): SharedRecord[] {
  if (!Array.isArray(parsed)) return []
  return parsed.flatMap((record) => parseRecord(record) ?? [])
}
