import { assert } from '#std/assert.ts'
import { randomBelow, type Random } from '#std/prng.ts'
import type { Message } from './codec.ts'
import {
  ENTRIES_PER_NODE_MAX,
  KEY_BYTES_MAX,
  NODE_ID_BYTES_MAX,
  VALUE_BYTES_MAX,
  type GossipConfig,
} from './config.ts'
import type { DigestEntry } from './digest.ts'
import { ADDRESS_KEY, isReservedKey, STARTED_KEY } from './entry.ts'
import type { Incarnation } from './incarnation.ts'
import { NodeState } from './node-state.ts'
import type { StateDelta } from './node-state.ts'
import { encodeUtf8 } from './utf8.ts'

/**
 * The maximum generation. A higher value cannot be a real timestamp and would leave no room for
 * further increments.
 */
const GENERATION_MAX = 2 ** 52

/**
 * The maximum random increment when a process bumps its generation. The increment is random so that
 * two processes that bump concurrently do not pick the same generation.
 */
const GENERATION_STEP_MAX = 1_000_000

/**
 * The initial backoff between refutations. Without exponential backoff, two processes with the same
 * ID could refute each other in a tight loop.
 */
const REFUTE_DELAY_MIN_MS = 200
const REFUTE_DELAY_MAX_MS = 60_000

/** Another live process that uses this node's ID. */
export interface ConflictingProcess {
  readonly address: string
  /** Whether the other process started first, in which case this node must leave. */
  readonly isOlder: boolean
}

interface KeyTombstone {
  readonly version: number
  readonly nowMs: number
}

/**
 * The state that the local node advertises. Only the application changes its keys. What peers
 * report about this node can only move it to a new incarnation, on the next tick.
 *
 *     a peer reports                                  response
 *     "dead" for the current incarnation              refutationCount + 1, same state
 *     "left" while running, a higher generation,      new generation, versions restart at 1
 *     or versions that this node never wrote
 *     a higher generation alive at another address    new generation, or leave if that process
 *                                                     started first
 */
export class LocalNode implements Incarnation {
  readonly id: string
  private readonly address: string
  /** The generation that this process started with. */
  private readonly startGeneration: number
  private readonly keyTombstoneTtlMs: number
  private readonly random: Random
  private nodeState: NodeState
  private incarnation: Incarnation
  private heartbeatCount = 1
  private hasDeparted = false
  private readonly tombstones: KeyTombstone[] = []
  private hasClaimedId = false
  private pendingConflict: ConflictingProcess | undefined
  private pendingIncarnation: Incarnation | undefined
  private nextRefuteAtMs = 0
  private refuteDelayMs = REFUTE_DELAY_MIN_MS

  constructor(id: string, config: GossipConfig, random: Random) {
    assert(
      id !== '' && encodeUtf8(id).length <= NODE_ID_BYTES_MAX,
      'the node ID must not be empty or exceed the length limit',
    )
    this.id = id
    this.address = config.address
    this.startGeneration = config.generation
    this.random = random
    this.keyTombstoneTtlMs = config.keyTombstoneTtlMs
    this.incarnation = { generation: config.generation, refutationCount: 0 }
    this.nodeState = new NodeState()
    this.nodeState.upsert(ADDRESS_KEY, config.address)
  }

  get state(): NodeState {
    return this.nodeState
  }

  get generation(): number {
    return this.incarnation.generation
  }

  get refutationCount(): number {
    return this.incarnation.refutationCount
  }

  get heartbeat(): number {
    return this.heartbeatCount
  }

  get hasLeft(): boolean {
    return this.hasDeparted
  }

  /** Whether this node has claimed its ID and is advertising itself. */
  get isClaimed(): boolean {
    return this.hasClaimedId
  }

  claim(): void {
    this.hasClaimedId = true
  }

  /** Sets a key. Returns false if the per-node key limit has been reached. */
  upsert(key: string, value: string): boolean {
    assert(
      !isReservedKey(key) && key !== '',
      'the key is empty or reserved for the gossip protocol',
    )
    assert(encodeUtf8(key).length <= KEY_BYTES_MAX, 'the key is too long')
    assert(encodeUtf8(value).length <= VALUE_BYTES_MAX, 'the value is too long')
    const isNewKey = this.nodeState.get(key) === undefined
    if (isNewKey && this.nodeState.size >= ENTRIES_PER_NODE_MAX && !this.evictTombstones())
      return false
    this.nodeState.upsert(key, value)
    return true
  }

  delete(key: string, nowMs: number): void {
    assert(!isReservedKey(key), 'the key is reserved for the gossip protocol')
    const entry = this.nodeState.delete(key)
    if (entry !== undefined) this.tombstones.push({ version: entry.version, nowMs })
  }

  leave(): void {
    this.hasDeparted = true
  }

  incrementHeartbeat(): void {
    this.heartbeatCount += 1
  }

  /**
   * Returns this node's digest entry. Until the node ID is claimed, the generation and version are
   * 0. Peers of every release treat those zeros as a query: they respond with what they know about
   * the ID and do not store the entry.
   */
  digestEntry(): DigestEntry {
    const { id, generation, refutationCount, heartbeat } = this
    if (!this.hasClaimedId) {
      return { id, generation: 0, refutationCount: 0, heartbeat: 0, liveness: 'alive', version: 0 }
    }
    const liveness = this.hasDeparted ? 'left' : 'alive'
    return { id, generation, refutationCount, heartbeat, liveness, version: this.nodeState.version }
  }

  /** Returns and clears the conflicting process detected since the last call, if any. */
  takeConflict(): ConflictingProcess | undefined {
    const conflict = this.pendingConflict
    this.pendingConflict = undefined
    return conflict
  }

  /**
   * Records a peer's digest entry for the local node. If the entry is wrong, `refute` corrects it
   * on a later tick.
   */
  observeDigestEntry(digestEntry: DigestEntry): void {
    // If a newer live process has this ID, wait for its delta, which contains its address and start
    // time.
    if (!this.isNewerLiveProcess(digestEntry)) this.scheduleRefutation(digestEntry)
  }

  /**
   * Records a peer's delta for the local node ID. The address in the delta reveals whether another
   * process is using the ID.
   */
  observeNodeDelta(digestEntry: DigestEntry, delta: StateDelta): void {
    if (!this.isNewerLiveProcess(digestEntry) || delta.fromVersion !== 0) return
    const keys = new Map(delta.entries.map(({ key, value }) => [key, value]))
    const address = keys.get(ADDRESS_KEY)
    const hasIdentityKeys = delta.entries.length > 1 || delta.toVersion === digestEntry.version
    if (address === undefined || !hasIdentityKeys) return
    if (address !== this.address) {
      const startGeneration = Number(keys.get(STARTED_KEY) ?? digestEntry.generation)
      const isOlder =
        startGeneration < this.startGeneration ||
        (startGeneration === this.startGeneration && address < this.address)
      this.pendingConflict = { address, isOlder }
      if (isOlder) return
    }
    this.scheduleRefutation(digestEntry)
  }

  /** Records everything that a message reports about this node. */
  observeMessage({
    digestEntries,
    nodeDeltas,
  }: Pick<Message, 'digestEntries' | 'nodeDeltas'>): void {
    for (const digestEntry of digestEntries)
      if (digestEntry.id === this.id) this.observeDigestEntry(digestEntry)
    for (const { digestEntry, delta } of nodeDeltas) {
      if (digestEntry.id === this.id) this.observeNodeDelta(digestEntry, delta)
    }
  }

  private isNewerLiveProcess({ generation, liveness, heartbeat }: DigestEntry): boolean {
    return liveness === 'alive' && heartbeat > 0 && generation > this.generation
  }

  private scheduleRefutation(digestEntry: DigestEntry): void {
    const nextIncarnation = this.getRefutingIncarnation(digestEntry)
    if (
      nextIncarnation === undefined ||
      this.hasDeparted ||
      nextIncarnation.generation > GENERATION_MAX
    )
      return
    if (
      this.pendingIncarnation === undefined ||
      nextIncarnation.generation >= this.pendingIncarnation.generation
    ) {
      this.pendingIncarnation = nextIncarnation
    }
  }

  /**
   * Increments the incarnation if a refutation is pending and its backoff has elapsed. Returns true
   * if the incarnation changed.
   */
  refute(nowMs: number): boolean {
    if (nowMs - this.nextRefuteAtMs > REFUTE_DELAY_MAX_MS) this.refuteDelayMs = REFUTE_DELAY_MIN_MS
    if (this.pendingIncarnation === undefined || nowMs < this.nextRefuteAtMs) return false
    if (this.pendingIncarnation.generation > this.generation) this.resetVersions()
    this.incarnation = this.pendingIncarnation
    this.pendingIncarnation = undefined
    this.nextRefuteAtMs = nowMs + this.refuteDelayMs
    this.refuteDelayMs = Math.min(REFUTE_DELAY_MAX_MS, this.refuteDelayMs * 2)
    return true
  }

  /** Garbage-collects key tombstones that are old enough to have reached all connected peers. */
  collectTombstones(nowMs: number): void {
    const firstRetainedIndex = this.tombstones.findIndex(
      (tombstone) => tombstone.nowMs > nowMs - this.keyTombstoneTtlMs,
    )
    this.collectOldestTombstones(
      firstRetainedIndex === -1 ? this.tombstones.length : firstRetainedIndex,
    )
  }

  private getRefutingIncarnation(reportedEntry: DigestEntry): Incarnation | undefined {
    const { generation, refutationCount } = this
    if (reportedEntry.generation < generation) return undefined
    const isFromOtherProcess =
      reportedEntry.generation > generation ||
      reportedEntry.liveness === 'left' ||
      reportedEntry.refutationCount > refutationCount ||
      reportedEntry.version > this.nodeState.version
    if (isFromOtherProcess) {
      const step = 1 + randomBelow(this.random, GENERATION_STEP_MAX)
      return { generation: reportedEntry.generation + step, refutationCount: 0 }
    }
    const isDeclaredDead =
      reportedEntry.liveness === 'dead' && reportedEntry.refutationCount === refutationCount
    return isDeclaredDead ? { generation, refutationCount: refutationCount + 1 } : undefined
  }

  /**
   * Rebuilds the state with the same keys and fresh versions, starting with the address and start
   * time.
   */
  private resetVersions(): void {
    const newState = new NodeState()
    newState.upsert(ADDRESS_KEY, this.address)
    newState.upsert(STARTED_KEY, String(this.startGeneration))
    for (const { key, value, deleted } of this.nodeState.entries()) {
      if (!deleted) newState.upsert(key, value)
    }
    this.nodeState = newState
    this.tombstones.length = 0
  }

  private evictTombstones(): boolean {
    this.collectOldestTombstones(Math.ceil(this.tombstones.length / 2))
    return this.nodeState.size < ENTRIES_PER_NODE_MAX
  }

  private collectOldestTombstones(count: number): void {
    const lastCollected = this.tombstones.splice(0, count).at(-1)
    if (lastCollected !== undefined) this.nodeState.collectTombstones(lastCollected.version)
  }
}
