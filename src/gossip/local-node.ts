import { assert } from '../std/assert.ts'
import { randomBelow, type Random } from '../std/prng.ts'
import type { Message } from './codec.ts'
import {
  ENTRIES_PER_NODE_MAX,
  KEY_BYTES_MAX,
  NODE_ID_BYTES_MAX,
  VALUE_BYTES_MAX,
  type GossipConfig,
} from './config.ts'
import type { DigestEntry } from './digest.ts'
import { ADDRESS_KEY, isOwnKey, STARTED_KEY } from './entry.ts'
import type { Incarnation } from './incarnation.ts'
import { NodeState } from './node-state.ts'
import type { StateDelta } from './node-state.ts'
import { utf8Length } from './utf8.ts'

/** A higher generation cannot be a clock reading, and would leave no room for a next one. */
const GENERATION_MAX = 2 ** 52

/**
 * A process takes a generation at a random distance beyond the later one that it found. Two
 * processes that do this at once must not choose the same number with different histories.
 */
const GENERATION_STEP_MAX = 1_000_000

/**
 * Two processes with one id could refute each other forever, so each further refutation waits twice
 * as long.
 */
const REFUTE_DELAY_MIN_MS = 200
const REFUTE_DELAY_MAX_MS = 60_000

/** Another living process with this node's id. */
export interface Rival {
  readonly address: string
  /** Whether the other process started first, so that this node leaves. */
  readonly isOlder: boolean
}

interface Deletion {
  readonly version: number
  readonly nowMs: number
}

/**
 * The state that this node announces. Only the program changes its keys. Statements of peers about
 * this node can only make it take its next incarnation, at a tick.
 *
 *     statement of a peer                               reaction
 *     "dead", this life                                 next life, same history
 *     "left" although it runs, a later generation,      next generation, history from 1
 *     or changes that it never made
 *     a later generation that lives elsewhere           the same; or this node leaves, if the
 *                                                      other process started first
 */
export class LocalNode implements Incarnation {
  readonly id: string
  private readonly address: string
  /** The generation at the start of this process. */
  private readonly started: number
  private readonly deletedKeyMs: number
  private readonly random: Random
  private current: NodeState
  private incarnation: Incarnation
  private beats = 1
  private departed = false
  private readonly deletions: Deletion[] = []
  private claimed = false
  private rivalFound: Rival | undefined
  private accusation: Incarnation | undefined
  private refuteAfter = 0
  private refuteDelayMs = REFUTE_DELAY_MIN_MS

  constructor(id: string, config: GossipConfig, random: Random) {
    assert(id !== '' && utf8Length(id) <= NODE_ID_BYTES_MAX, 'a node id is short and not empty')
    this.id = id
    this.address = config.address
    this.started = config.generation
    this.random = random
    this.deletedKeyMs = config.deletedKeyMs
    this.incarnation = { generation: config.generation, life: 0 }
    this.current = new NodeState()
    this.current.upsert(ADDRESS_KEY, config.address)
  }

  get state(): NodeState {
    return this.current
  }

  get generation(): number {
    return this.incarnation.generation
  }

  get life(): number {
    return this.incarnation.life
  }

  get heartbeat(): number {
    return this.beats
  }

  get hasLeft(): boolean {
    return this.departed
  }

  /** Whether this node has its id and announces itself. */
  get isClaimed(): boolean {
    return this.claimed
  }

  claim(): void {
    this.claimed = true
  }

  /** Returns false at the maximum number of keys that peers accept. */
  upsert(key: string, value: string): boolean {
    assert(!isOwnKey(key) && key !== '', 'the key belongs to gossip itself')
    assert(utf8Length(key) <= KEY_BYTES_MAX, 'the key is too long')
    assert(utf8Length(value) <= VALUE_BYTES_MAX, 'the value is too long')
    const isNew = this.current.get(key) === undefined
    if (isNew && this.current.size >= ENTRIES_PER_NODE_MAX && !this.makeRoom()) return false
    this.current.upsert(key, value)
    return true
  }

  delete(key: string, nowMs: number): void {
    assert(!isOwnKey(key), 'the key belongs to gossip itself')
    const entry = this.current.delete(key)
    if (entry !== undefined) this.deletions.push({ version: entry.version, nowMs })
  }

  leave(): void {
    this.departed = true
  }

  beat(): void {
    this.beats += 1
  }

  /**
   * Before the id is claimed, the entry has generation and version 0. Every peer, also of older
   * builds, then answers with all that it knows about the id, and stores nothing.
   */
  digestEntry(): DigestEntry {
    const { id, generation, life, heartbeat } = this
    if (!this.claimed) {
      return { id, generation: 0, life: 0, heartbeat: 0, liveness: 'alive', version: 0 }
    }
    const liveness = this.departed ? 'left' : 'alive'
    return { id, generation, life, heartbeat, liveness, version: this.current.version }
  }

  /** The other process that was found since the last call. */
  takeRival(): Rival | undefined {
    const rival = this.rivalFound
    this.rivalFound = undefined
    return rival
  }

  /** Records the statement of a peer about this node. It takes effect in `refute`. */
  hear(digestEntry: DigestEntry): void {
    // The keys of a later process, which come separately, tell its address and start.
    if (!this.isLivingLater(digestEntry)) this.note(digestEntry)
  }

  /** Records a statement with keys, which show whether it is about another process. */
  hearKeys(digestEntry: DigestEntry, delta: StateDelta): void {
    if (!this.isLivingLater(digestEntry) || delta.from !== 0) return
    const keys = new Map(delta.entries.map(({ key, value }) => [key, value]))
    const address = keys.get(ADDRESS_KEY)
    const isComplete = delta.entries.length > 1 || delta.to === digestEntry.version
    if (address === undefined || !isComplete) return
    if (address !== this.address) {
      const started = Number(keys.get(STARTED_KEY) ?? digestEntry.generation)
      const isOlder = started < this.started || (started === this.started && address < this.address)
      this.rivalFound = { address, isOlder }
      if (isOlder) return
    }
    this.note(digestEntry)
  }

  /** Records all statements of a message about this node. */
  hearAll({ digestEntries, nodeDeltas }: Pick<Message, 'digestEntries' | 'nodeDeltas'>): void {
    for (const digestEntry of digestEntries) if (digestEntry.id === this.id) this.hear(digestEntry)
    for (const { digestEntry, delta } of nodeDeltas) {
      if (digestEntry.id === this.id) this.hearKeys(digestEntry, delta)
    }
  }

  private isLivingLater({ generation, liveness, heartbeat }: DigestEntry): boolean {
    return liveness === 'alive' && heartbeat > 0 && generation > this.generation
  }

  private note(digestEntry: DigestEntry): void {
    const needed = this.neededAgainst(digestEntry)
    if (needed === undefined || this.departed || needed.generation > GENERATION_MAX) return
    if (this.accusation === undefined || needed.generation >= this.accusation.generation) {
      this.accusation = needed
    }
  }

  /** Takes the next incarnation if one is needed and due. Returns whether it did. */
  refute(nowMs: number): boolean {
    if (nowMs - this.refuteAfter > REFUTE_DELAY_MAX_MS) this.refuteDelayMs = REFUTE_DELAY_MIN_MS
    if (this.accusation === undefined || nowMs < this.refuteAfter) return false
    if (this.accusation.generation > this.generation) this.rewriteHistory()
    this.incarnation = this.accusation
    this.accusation = undefined
    this.refuteAfter = nowMs + this.refuteDelayMs
    this.refuteDelayMs = Math.min(REFUTE_DELAY_MAX_MS, this.refuteDelayMs * 2)
    return true
  }

  /** Forgets deletions after the time in which all connected peers have received them. */
  collect(nowMs: number): void {
    const due = this.deletions.findIndex((deletion) => deletion.nowMs > nowMs - this.deletedKeyMs)
    this.collectFirst(due === -1 ? this.deletions.length : due)
  }

  private neededAgainst(seen: DigestEntry): Incarnation | undefined {
    const { generation, life } = this
    if (seen.generation < generation) return undefined
    const isForeign =
      seen.generation > generation ||
      seen.liveness === 'left' ||
      seen.life > life ||
      seen.version > this.current.version
    if (isForeign) {
      const step = 1 + randomBelow(this.random, GENERATION_STEP_MAX)
      return { generation: seen.generation + step, life: 0 }
    }
    const isCondemned = seen.liveness === 'dead' && seen.life === life
    return isCondemned ? { generation, life: life + 1 } : undefined
  }

  /** Starts a new history with the same keys: the address first, then the start. */
  private rewriteHistory(): void {
    const fresh = new NodeState()
    fresh.upsert(ADDRESS_KEY, this.address)
    fresh.upsert(STARTED_KEY, String(this.started))
    for (const { key, value, deleted } of this.current.entries()) {
      if (!deleted) fresh.upsert(key, value)
    }
    this.current = fresh
    this.deletions.length = 0
  }

  private makeRoom(): boolean {
    this.collectFirst(Math.ceil(this.deletions.length / 2))
    return this.current.size < ENTRIES_PER_NODE_MAX
  }

  private collectFirst(count: number): void {
    const last = this.deletions.splice(0, count).at(-1)
    if (last !== undefined) this.current.collect(last.version)
  }
}
