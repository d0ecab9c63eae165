import { type ClusterNode, LATER_RECORDS_KEY, RECORDS_KEY } from '../../cluster/node.ts'
import type { Logger } from '../../log/logger.ts'
import { describeError } from '../../std/errors.ts'
import { shaped } from '../../std/shape.ts'
import { defineCall, noBody, type Caller, handler } from '../calls/call.ts'
import { type MissingNode, gather } from '../calls/gather.ts'
import { readPages } from '../calls/peer-pages.ts'
import type { Timers } from '../../net/loop/timers.ts'
import { type History, isFromBefore, isWitness, mergedHistory, parseHistory } from './history.ts'
import { type RecordPage, type RecordSet, EMPTY_DIGEST, DELETIONS_KEPT_MS } from './record-set.ts'
import { type RecordParser, type SharedRecord, idOf, isNewerThan, FIRST_KINDS } from './record.ts'

/** A node whose records differ for so many ticks, but are not newer, is asked as well. */
const PATIENCE = 8
/** For many records at once: a node that takes 1,000 tenants reads the settings of each. */
const BATCH_TIMEOUT_MS = 10_000
/** How long a node of 0.2.0 is given to fetch records, when no other node has taken them. */
const FETCH_WAIT_MS = 3_000
const FETCH_CHECK_MS = 50

interface PullRequest {
  readonly buckets: readonly unknown[]
  readonly firstBucket: number
  readonly after?: string | undefined
}

interface PulledPage extends RecordPage {
  /** Missing in 0.2.0, which only says whether it has an absence. */
  readonly history?: History
  readonly isStale: boolean
  /** Whether the node has what it needs to serve. Missing in 0.2.0. */
  readonly isInformed?: boolean
}

/** Asks for the records of the buckets whose digests differ from `buckets`. */
const PULL = defineCall<PullRequest, PulledPage>({
  name: 'records.pull',
  parse: shaped({ buckets: 'list', firstBucket: 'integer', after: 'text?' }),
  needsSecret: true,
  merge: 'primary',
})

/** Gives a node records that were just written. */
const PUSH = defineCall<
  { readonly records: readonly unknown[] },
  { readonly isSaved: boolean; readonly isEnforced: boolean }
>({
  name: 'records.push',
  parse: shaped({ records: 'list' }),
  needsSecret: true,
  merge: 'primary',
})

/** A node that stops asks another one to pull from it now. */
const HAND_OVER = defineCall<null, void>({
  name: 'records.hand-over',
  parse: noBody,
  needsSecret: true,
  merge: 'primary',
})

/** The other nodes, and the ways to them. */
export interface SharingOptions {
  readonly nodeId: string
  readonly calls: Caller
  readonly nodes: () => Iterable<ClusterNode>
  /** Gossips a digest. */
  readonly advertise: (key: string, digest: string) => void
  readonly timers: Pick<Timers, 'dateMs' | 'wait'>
  readonly logger: Logger
}

/** The records of this node. */
export interface SharingHost {
  readonly set: RecordSet
  readonly parse: RecordParser
  history(): History
  enforces(kind: string): boolean
  isInformed(): boolean
  /** Merges records at once. Resolves with whether they are on the disk; never rejects. */
  take(records: readonly SharedRecord[], isBounded?: boolean): Promise<boolean>
  /** Drops records whose deletions this node has missed, and goes on with another history. */
  revise(history: History, dropped: readonly SharedRecord[]): void
}

/** Where a written record has arrived. */
export interface Spread {
  /** Whether another node has it on its disk. */
  readonly isSaved: boolean
  readonly missing: readonly MissingNode[]
}

/**
 * Keeps the records of all nodes equal. A write goes to every node in reach at once. For the nodes
 * that miss it, gossip carries a digest, and a node whose digest differs is asked for the rest.
 *
 *     write ── records.push ──▶ other nodes
 *     digest ──── gossip ─────▶ other nodes ── records.pull ──▶ this node
 */
export class RecordSharing {
  readonly handlers = [
    handler(PULL, ({ buckets, firstBucket, after }) => {
      const history = this.host.history()
      const page = this.host.set.pageFor(buckets, firstBucket, after)
      const isInformed = this.host.isInformed()
      return { ...page, history, isStale: history.absence !== undefined, isInformed }
    }),
    handler(PUSH, async ({ records: sent }) => {
      const { host } = this
      const records = sent.flatMap((record) => host.parse(record) ?? [])
      if (records.length < sent.length) throw new Error('the record is malformed')
      const isSaved = await host.take(records)
      const isLacking = (record: SharedRecord) =>
        isNewerThan(record, host.set.latest(record.kind, record.key))
      if (records.some(isLacking)) throw new Error('the node has not taken it')
      return { isSaved, isEnforced: records.every(({ kind }) => host.enforces(kind)) }
    }),
    handler(HAND_OVER, async (_, { nodeId }) => void (await this.pull(nodeId))),
  ]
  private readonly options: SharingOptions
  private readonly host: SharingHost
  private readonly pulls = new Set<string>()
  /** For how many ticks a node has differed. */
  private differing = new Map<string, number>()
  private readonly advertised = new Map([[LATER_RECORDS_KEY, '']])

  constructor(options: SharingOptions, host: SharingHost) {
    this.options = options
    this.host = host
  }

  /** The other nodes that are in reach. */
  peers(): ClusterNode[] {
    return this.others().filter(({ status }) => status === 'reachable')
  }

  advertise(): void {
    const { digest, laterDigest, highestCounter } = this.host.set
    // The later kinds first, so that a node which has heard the digest has heard both.
    const keys = { [LATER_RECORDS_KEY]: laterDigest, [RECORDS_KEY]: `${digest} ${highestCounter}` }
    for (const [key, value] of Object.entries(keys)) {
      if (this.advertised.get(key) !== value) this.options.advertise(key, value)
      this.advertised.set(key, value)
    }
  }

  /** Asks the nodes whose records are newer, and those that have differed for a while. */
  tick(): void {
    const before = this.differing
    this.differing = new Map()
    for (const { id, records } of this.peers().filter((node) => this.differsFrom(node))) {
      const count = (before.get(id) ?? 0) + 1
      this.differing.set(id, count)
      const isNewer = Number(records.split(' ')[1]) > this.host.set.highestCounter
      if ((isNewer || count % PATIENCE === 0) && !this.pulls.has(id)) void this.tryPull(id)
    }
  }

  /**
   * Merges all that another node holds now. Resolves with whether that is enough to serve; rejects
   * like a call.
   */
  async pull(nodeId: string): Promise<boolean> {
    const { host } = this
    let theirs = await this.fetch(nodeId, host.set.bucketDigests())
    // Only the whole set of a witness shows which records it lacks.
    const isWhole = isWitness(theirs.history, host.history())
    if (isWhole) theirs = await this.fetch(nodeId, [])
    const own = host.history()
    const { history } = theirs
    let { records } = theirs
    let dropped: SharedRecord[] = []
    if (isWitness(own, history)) records = records.filter((sent) => !isFromBefore(sent, history))
    if (isWitness(history, own)) {
      if (!isWhole) throw new Error('the history has changed meanwhile')
      const ids = new Set(records.map(idOf))
      dropped = [...host.set.all()].filter(
        (held) => isFromBefore(held, own) && !ids.has(idOf(held)),
      )
    }
    host.revise(mergedHistory(own, history), dropped)
    await host.take(records)
    return theirs.isInformed
  }

  /** Gives records to all other nodes. Never rejects. */
  async push(records: readonly SharedRecord[]): Promise<Spread> {
    if (records.length === 0) return { isSaved: false, missing: [] }
    const timeoutMs = records.length > 1 ? BATCH_TIMEOUT_MS : undefined
    const takers = this.takers()
    const missing: MissingNode[] = []
    let isSaved = false
    let isHeld = false
    await Promise.all(
      takers.map(async ({ id }) => {
        try {
          const taken = await this.options.calls.call(id, PUSH, { records }, timeoutMs)
          isHeld = true
          isSaved ||= taken.isSaved
          if (!taken.isEnforced) missing.push({ id, error: CANNOT_ENFORCE })
        } catch (error) {
          missing.push({ id, error: describeError(error) })
        }
      }),
    )
    const isFirstKind = records.every(({ kind }) => FIRST_KINDS.includes(kind))
    if (!isHeld && isFirstKind) await this.untilFetched()
    for (const node of this.others().filter((other) => takers.every(({ id }) => id !== other.id))) {
      const error = this.whyMissing(node, isFirstKind)
      if (error !== undefined) missing.push({ id: node.id, error })
    }
    return { isSaved, missing: missing.sort((a, b) => (a.id < b.id ? -1 : 1)) }
  }

  /** Before this node stops: resolves when another one has its records, or none takes them. */
  async handOver(): Promise<void> {
    if (this.host.set.digest === EMPTY_DIGEST && this.host.set.laterDigest === '') return
    const ids = this.takers().map(({ id }) => id)
    const { results } = await gather(this.options.calls, ids, HAND_OVER, null)
    if (results.length === 0) await this.untilFetched()
  }

  /** The other nodes, except those that have left. */
  private others(): ClusterNode[] {
    const { nodeId, nodes } = this.options
    return [...nodes()].filter(({ id, status }) => id !== nodeId && status !== 'left')
  }

  private takers(): ClusterNode[] {
    return this.peers().filter(({ features }) => features.has('takes-records'))
  }

  /** Why a node that was not given a record lacks it; undefined when it has fetched it. */
  private whyMissing(node: ClusterNode, isFirstKind: boolean): string | undefined {
    if (node.status !== 'reachable') return `node ${node.id} is not in reach`
    if (!isFirstKind && isOlder(node)) return CANNOT_ENFORCE
    return isFirstKind && this.hasSameDigest(node) ? undefined : 'it has not fetched the change yet'
  }

  /** Nodes of 0.2.0 cannot be given records: waits until one of them has fetched what is here. */
  private async untilFetched(): Promise<void> {
    for (let waitedMs = 0; waitedMs < FETCH_WAIT_MS; waitedMs += FETCH_CHECK_MS) {
      const older = this.peers().filter(isOlder)
      if (older.length === 0 || older.some((node) => this.hasSameDigest(node))) return
      await this.options.timers.wait(FETCH_CHECK_MS)
    }
  }

  /** The counter behind the digest does not count: it stays when its record is forgotten. */
  private hasSameDigest({ records }: ClusterNode): boolean {
    return records.startsWith(`${this.host.set.digest} `)
  }

  /**
   * Whether the node may have records that this one lacks. A node without later kinds has none to
   * give, and a node of 0.2.0 never has any.
   */
  private differsFrom(node: ClusterNode): boolean {
    if (node.records === '') return false
    if (!this.hasSameDigest(node)) return true
    return node.laterRecords !== '' && node.laterRecords !== this.host.set.laterDigest
  }

  private async tryPull(nodeId: string): Promise<void> {
    this.pulls.add(nodeId)
    try {
      await this.pull(nodeId)
    } catch (error) {
      const about = { 'node-id': nodeId, reason: describeError(error) }
      this.options.logger.debug('shared records not fetched', about)
    } finally {
      this.pulls.delete(nodeId)
    }
  }

  /** The records of the buckets that differ from `buckets`. Malformed ones are dropped. */
  private async fetch(nodeId: string, buckets: readonly string[]): Promise<Fetched> {
    const pages = await readPages(this.options.calls, nodeId, PULL, {
      first: { buckets, firstBucket: 0, after: '' },
      next: ({ nextBucket, after = '' }) =>
        nextBucket === undefined ? undefined : { buckets, firstBucket: nextBucket, after },
      timeoutMs: BATCH_TIMEOUT_MS,
    })
    const records = pages.flatMap((page) =>
      page.records.flatMap((sent) => this.host.parse(sent) ?? []),
    )
    // The first page: a node that met its witness meanwhile has sent records that it has dropped.
    const { history: told, isStale, isInformed = false } = pages[0] as PulledPage
    const history = parseHistory(told) ?? this.olderHistory(nodeId, isStale)
    return { records, history, isInformed }
  }

  /** A node of 0.2.0 is taken to be as old as the cluster, if it has any record. */
  private olderHistory(nodeId: string, isStale: boolean): History {
    const nowMs = this.options.timers.dateMs()
    if (isStale) return { sinceMs: 0, absence: { fromMs: nowMs - DELETIONS_KEPT_MS, toMs: nowMs } }
    const { records = '' } = this.peers().find(({ id }) => id === nodeId) ?? {}
    return { sinceMs: records === '' || records.startsWith(EMPTY_DIGEST) ? nowMs : 0 }
  }
}

const CANNOT_ENFORCE = 'it runs an older release, which cannot enforce this'

/** Whether a node shares records as 0.2.0 does. Of a node that has just joined nothing is known. */
function isOlder({ features, records }: ClusterNode): boolean {
  return records !== '' && !features.has('takes-records')
}

interface Fetched {
  readonly records: readonly SharedRecord[]
  readonly history: History
  readonly isInformed: boolean
}
