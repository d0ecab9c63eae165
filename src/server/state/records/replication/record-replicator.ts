import {
  type ClusterNode,
  EXTENDED_RECORDS_DIGEST_KEY,
  hasAnnounced,
  RECORDS_DIGEST_KEY,
} from '#core/routing-table/node.ts'
import type { Logger } from '#io/log/logger.ts'
import { describeError } from '#std/errors.ts'
import { shapeValidator } from '#std/shape.ts'
import {
  defineCall,
  parseNoBody,
  type Calls,
  createCallHandler,
} from '../../../cluster/rpc/call.ts'
import { type MissingNode, gather } from '../../../cluster/rpc/gather.ts'
import { readPages } from '../../../cluster/rpc/peer-pages.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import {
  type History,
  getHistoryAsOf,
  isAuthoritativeFor,
  mayHaveBeenDeleted,
  parseHistory,
} from './history.ts'
import { type RecordPage, EMPTY_DIGEST } from '../store/record-set.ts'
import { type SharedRecord, formatRecordId, isNewerThan } from '../store/record.ts'
import type { Replica } from '../store/replica.ts'

/**
 * How many ticks a digest mismatch may last before this node pulls from a peer that has no newer
 * version counter. The peer may still have older writes from a partition, or record kinds that the
 * counter does not cover.
 */
const DIGEST_MISMATCH_TICKS = 8
/**
 * The timeout for RPCs that carry many records. A node that receives 1,000 tenants has to parse
 * each one.
 */
const BATCH_TIMEOUT_MS = 10_000

interface PullQuery {
  readonly buckets: readonly unknown[]
  readonly firstBucket: number
  readonly after: string
  /** The caller's current time. */
  readonly nowMs: number
}

interface PulledPage extends RecordPage {
  readonly history: History
  /** Whether the node has completed `RecordStore.finishStartup`. */
  readonly isInformed: boolean
  /** Identifies the responding process. */
  readonly voterId: string
}

/** Requests the records in the buckets whose digests differ from `buckets`. */
const PULL_CALL = defineCall<PullQuery, PulledPage>({
  name: 'records.pull',
  parse: shapeValidator({
    buckets: 'list',
    firstBucket: 'integer',
    after: 'text',
    nowMs: 'integer',
  }),
  needsSecret: true,
  merge: 'primary',
})

/** Sends newly written records to a peer. */
const PUSH_CALL = defineCall<
  { readonly records: readonly unknown[] },
  { readonly isSaved: boolean; readonly isEnforced: boolean }
>({
  name: 'records.push',
  parse: shapeValidator({ records: 'list' }),
  needsSecret: true,
  merge: 'primary',
})

/** Asks a peer to pull from the caller now, because the caller is about to shut down. */
const HAND_OVER_CALL = defineCall<null, void>({
  name: 'records.hand-over',
  parse: parseNoBody,
  needsSecret: true,
  merge: 'primary',
})

/** The dependencies that replication needs to discover and call peers. */
export interface ReplicationOptions {
  readonly nodeId: string
  readonly calls: Calls
  readonly nodes: () => Iterable<ClusterNode>
  /** Returns the nodes that were removed from `nodes` without having left. */
  readonly getLostIds?: () => readonly string[]
  /** Publishes a digest under a gossip key. */
  readonly advertise: (key: string, digest: string) => void
  readonly timers: Pick<Timers, 'nowMs' | 'wallClockMs' | 'wait' | 'after'>
  readonly logger: Logger
}

/** The result of pushing a write to all peers. */
interface PushResult {
  /** Whether at least one peer has persisted the write. */
  readonly isSaved: boolean
  readonly missing: readonly MissingNode[]
}

/**
 * Replicates records between nodes. A write is pushed to every reachable node immediately. Pushes
 * are not retried. Instead, each node gossips a digest of its records and pulls from the nodes
 * whose digests differ (anti-entropy):
 *
 *     write ── records.push ──▶ other nodes
 *     digest ──── gossip ─────▶ other nodes ── records.pull ──▶ this node
 *
 * A node that was down or partitioned therefore catches up within seconds of reaching any node that
 * has the write. Until then it serves with the records that it has. If both sides of a partition
 * changed a record, the newer version wins and the other is lost. A write is also lost if every
 * node that holds it crashes before it reaches a disk or the database.
 */
export class RecordReplicator {
  readonly handlers = [
    createCallHandler(PULL_CALL, ({ buckets, firstBucket, after, nowMs }) => {
      const history = this.replica.history.current
      const page = this.replica.set.getDiffPage(buckets, firstBucket, after, nowMs)
      const isInformed = this.replica.hasFinishedStartup
      const { voterId } = this
      return { ...page, history, isInformed, voterId }
    }),
    createCallHandler(PUSH_CALL, async ({ records: incomingRecords }) => {
      const { replica } = this
      const records = incomingRecords.flatMap((record) => replica.parse(record) ?? [])
      if (records.length < incomingRecords.length) throw new Error('the record is malformed')
      const isSaved = await replica.waitBrieflyFor(replica.merge(records))
      const isMissing = (record: SharedRecord) =>
        isNewerThan(record, replica.set.latest(record.kind, record.key))
      if (records.some(isMissing)) throw new Error('the node has not taken it')
      const isExpired = ({ expiresAtMs = Infinity }: SharedRecord) =>
        expiresAtMs <= this.options.timers.wallClockMs()
      const clockProblem = records.some(isExpired) ? replica.clock.problem : undefined
      if (clockProblem !== undefined)
        throw new Error(`it takes the change for ended: ${clockProblem.text}`)
      return { isSaved, isEnforced: records.every(({ kind }) => replica.kinds.has(kind)) }
    }),
    createCallHandler(HAND_OVER_CALL, async (_, { nodeId }) => void (await this.pull(nodeId))),
  ]
  private readonly options: ReplicationOptions
  private readonly replica: Replica
  private readonly voterId: string
  /** The peers that `tick` is currently pulling from. */
  private readonly activePulls = new Set<string>()
  /**
   * For each peer, the number of consecutive ticks in which its digest differed from the local one.
   */
  private mismatchTicks = new Map<string, number>()
  private readonly advertisedDigests = new Map([[EXTENDED_RECORDS_DIGEST_KEY, '']])

  constructor(options: ReplicationOptions, replica: Replica, voterId: string) {
    this.voterId = voterId
    this.options = options
    this.replica = replica
  }

  /** Returns the reachable peers. */
  peers(): ClusterNode[] {
    return this.getKnownPeers().filter(({ status }) => status === 'reachable')
  }

  /**
   * Gossips the digests that have changed. The `records` gossip key also carries the highest
   * version counter.
   */
  advertise(): void {
    const { digest, nonLegacyKindsDigest, highestCounter } = this.replica.set
    // Publish EXTENDED_RECORDS_DIGEST_KEY first, so that a peer that has received
    // RECORDS_DIGEST_KEY has both digests.
    const keys = {
      [EXTENDED_RECORDS_DIGEST_KEY]: nonLegacyKindsDigest,
      [RECORDS_DIGEST_KEY]: `${digest} ${highestCounter}`,
    }
    for (const [key, value] of Object.entries(keys)) {
      if (this.advertisedDigests.get(key) !== value) this.options.advertise(key, value)
      this.advertisedDigests.set(key, value)
    }
  }

  /**
   * Runs one anti-entropy round: pulls from peers that have newer records or a persistent digest
   * mismatch. A matching digest counts as a sync, except on an out-of-sync node, which must still
   * pull to get the peer's history.
   */
  tick(): void {
    const { set, history } = this.replica
    const { isInSync } = history
    const previousTicks = this.mismatchTicks
    this.mismatchTicks = new Map()
    const peers = this.peers().filter(({ records }) => records !== '')
    if (isInSync && peers.some((node) => this.isInSyncWith(node)))
      history.recordSync(history.current)
    for (const { id, records } of peers.filter((node) => !isInSync || this.differsFrom(node))) {
      const count = (previousTicks.get(id) ?? 0) + 1
      this.mismatchTicks.set(id, count)
      const isNewer = Number(records.split(' ')[1]) > set.highestCounter
      const isPullDue = isNewer || count % DIGEST_MISMATCH_TICKS === 0 || (!isInSync && count === 1)
      if (isPullDue && !this.activePulls.has(id)) void this.tryPull(id)
    }
  }

  /**
   * Pulls and merges a peer's records, and resolves with whether that peer has finished starting.
   *
   * If one of the two nodes was offline for longer than the tombstone TTL, its old records are kept
   * only if the up-to-date node has them too (see history.ts). Rejects without merging anything if
   * an RPC fails, the local history changes, or a process other than `voterId` responds.
   */
  async pull(nodeId: string, voterId?: string): Promise<boolean> {
    const { replica } = this
    // Sample the peer's clock too, so that a wrong local clock is not mistaken for a long offline
    // period.
    const [differences] = await Promise.all([
      this.fetch(nodeId, replica.set.bucketDigests(), voterId),
      replica.clock.samplePeer(nodeId),
    ])
    // Detecting missed deletions requires all of the peer's records, not only the buckets that
    // differ.
    const needsFullSet = isAuthoritativeFor(
      getHistoryAsOf(differences.history, replica.history.nowMs),
      replica.history.current,
    )
    const remoteResult = needsFullSet ? await this.fetch(nodeId, [], voterId) : differences
    const { nowMs, current: localHistory } = replica.history
    const history = getHistoryAsOf(remoteResult.history, nowMs)
    let { records } = remoteResult
    if (isAuthoritativeFor(localHistory, history)) {
      const isMissing = ({ kind, key }: SharedRecord) => replica.set.latest(kind, key) === undefined
      const histories = { absent: history, reference: localHistory }
      records = records.filter(
        (incomingRecord) =>
          !isMissing(incomingRecord) || !mayHaveBeenDeleted(incomingRecord, histories, nowMs),
      )
    }
    if (isAuthoritativeFor(history, localHistory)) {
      if (!needsFullSet) throw new Error('the history has changed meanwhile')
      const ids = new Set(records.map(formatRecordId))
      const histories = { absent: localHistory, reference: history }
      const candidates = [...replica.set.all()].filter((record) =>
        mayHaveBeenDeleted(record, histories, nowMs),
      )
      replica.drop(candidates.filter((record) => !ids.has(formatRecordId(record))))
    }
    replica.history.recordSync(history)
    const renewedRecords = records.map((record) => replica.set.renewIfLate(record, nowMs))
    await replica.waitBrieflyFor(replica.merge(renewedRecords))
    return remoteResult.isInformed
  }

  /**
   * Sends records to every reachable peer and reports which nodes are missing them. Never rejects.
   */
  async push(records: readonly SharedRecord[]): Promise<PushResult> {
    if (records.length === 0) return { isSaved: false, missing: [] }
    const timeoutMs = records.length > 1 ? BATCH_TIMEOUT_MS : undefined
    const targets = this.pushTargets()
    const missingNodes: MissingNode[] = []
    let isSaved = false
    await Promise.all(
      targets.map(async (id) => {
        try {
          const response = await this.options.calls.call(id, PUSH_CALL, { records }, timeoutMs)
          isSaved ||= response.isSaved
          if (!response.isEnforced) missingNodes.push({ id, error: CANNOT_ENFORCE_MESSAGE })
        } catch (error) {
          missingNodes.push({ id, error: describeError(error) })
        }
      }),
    )
    for (const { id, status } of this.getKnownPeers()) {
      if (targets.includes(id)) continue
      const error =
        status === 'reachable' ? 'it has not fetched the change yet' : `node ${id} is unreachable`
      missingNodes.push({ id, error })
    }
    for (const id of this.options.getLostIds?.() ?? [])
      missingNodes.push({ id, error: LOST_NODE_MESSAGE })
    return { isSaved, missing: missingNodes.sort((a, b) => (a.id < b.id ? -1 : 1)) }
  }

  /**
   * Asks peers to pull from this node before it shuts down, so that writes held only here are not
   * lost. This is best effort: it also resolves if no peer responds in time.
   */
  async handOver(): Promise<void> {
    if (this.replica.set.digest === EMPTY_DIGEST && this.replica.set.nonLegacyKindsDigest === '')
      return
    await gather(this.options.calls, this.pushTargets(), HAND_OVER_CALL, null)
  }

  /** Returns all peers except those that have left. */
  private getKnownPeers(): ClusterNode[] {
    const { nodeId, nodes } = this.options
    return [...nodes()].filter(({ id, status }) => id !== nodeId && status !== 'left')
  }

  /** Returns the IDs of the reachable peers that have announced themselves. */
  private pushTargets(): string[] {
    return this.peers().flatMap((node) => (hasAnnounced(node) ? node.id : []))
  }

  /**
   * Whether a peer's digest matches the local one. The gossiped version counter is ignored: it can
   * differ between nodes with identical records, because it does not decrease when a record is
   * purged.
   */
  private hasSameDigest({ records }: ClusterNode): boolean {
    return records.startsWith(`${this.replica.set.digest} `)
  }

  /** Whether the peer holds the same versions as this node. */
  private isInSyncWith(node: ClusterNode): boolean {
    const { nonLegacyKindsDigest } = this.replica.set
    return node.extendedRecordsDigest === nonLegacyKindsDigest && this.hasSameDigest(node)
  }

  /**
   * Whether the peer may have records that this node is missing. An empty `extendedRecordsDigest`
   * means that the peer has no records of the newer kinds, so there are none to pull.
   */
  private differsFrom(node: ClusterNode): boolean {
    if (!this.hasSameDigest(node)) return true
    return (
      node.extendedRecordsDigest !== '' &&
      node.extendedRecordsDigest !== this.replica.set.nonLegacyKindsDigest
    )
  }

  private async tryPull(nodeId: string): Promise<void> {
    this.activePulls.add(nodeId)
    try {
      await this.pull(nodeId)
    } catch (error) {
      const logFields = { 'node-id': nodeId, reason: describeError(error) }
      this.options.logger.debug('failed to pull records from peer', logFields)
    } finally {
      this.activePulls.delete(nodeId)
    }
  }

  /** Fetches the records in the buckets that differ from `buckets`, skipping malformed ones. */
  private async fetch(
    nodeId: string,
    buckets: readonly string[],
    voterId: string | undefined,
  ): Promise<FetchResult> {
    const { nowMs } = this.replica.history
    const pages = await readPages(this.options.calls, nodeId, PULL_CALL, {
      first: { buckets, firstBucket: 0, after: '', nowMs },
      next: ({ nextBucket, after = '' }) =>
        nextBucket === undefined ? undefined : { buckets, firstBucket: nextBucket, after, nowMs },
      timeoutMs: BATCH_TIMEOUT_MS,
    })
    if (voterId !== undefined && pages.some((page) => page.voterId !== voterId))
      throw new Error(`node ${nodeId} has restarted`)
    const records = pages.flatMap((page) =>
      page.records.flatMap((incomingRecord) => this.replica.parse(incomingRecord) ?? []),
    )
    // Use the history from the first page. The peer may drop stale records between pages, and its
    // newer history would wrongly mark the copies already fetched as up to date.
    const { history: rawHistory, isInformed } = pages[0] as PulledPage
    const history = parseHistory(rawHistory)
    if (history === undefined) throw new Error(`node ${nodeId} sent a malformed sync history`)
    return { records, history, isInformed }
  }
}

export const LOST_NODE_MESSAGE =
  'it is unreachable; if it is permanently gone, run "piko cluster forget-members"'

const CANNOT_ENFORCE_MESSAGE = 'it runs an older release, which cannot enforce this'

interface FetchResult {
  readonly records: readonly SharedRecord[]
  readonly history: History
  readonly isInformed: boolean
}
