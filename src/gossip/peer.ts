import type { GossipConfig } from './config.ts'
import type { DigestEntry } from './digest.ts'
import { FailureDetector } from './failure-detector.ts'
import type { Incarnation } from './incarnation.ts'
import { NodeState } from './node-state.ts'

/**
 * A peer's status, as seen by the local failure detector.
 *
 *     reachable ──timeout──▶ unreachable ──timeout──▶ (removed, leaving a tombstone)
 *         │    ◀─heartbeats──     │
 *         └───── leave notice ────┴──▶ left ────────▶ (removed, leaving a tombstone)
 */
export type PeerStatus = 'reachable' | 'unreachable' | 'left'

/**
 * How many new heartbeats an unreachable peer needs to become reachable again. One is not enough,
 * because the last heartbeats of a crashed node may still arrive late through other peers.
 */
const RETURN_HEARTBEATS = 10

/** The local view of a remote node: a replica of its state, plus its heartbeat history. */
export class Peer implements Incarnation {
  readonly id: string
  readonly generation: number
  readonly state = new NodeState()
  private readonly detector: FailureDetector
  private currentLife: number
  private currentStatus: PeerStatus = 'reachable'
  private currentSince: number
  private lastHeartbeat: number
  private returnHeartbeat = 0
  /** Whether a heartbeat has arrived since the local process last stalled. */
  private fresh = true
  private place = ''

  constructor(digestEntry: DigestEntry, config: GossipConfig, nowMs: number) {
    this.id = digestEntry.id
    this.generation = digestEntry.generation
    this.currentLife = digestEntry.life
    this.lastHeartbeat = digestEntry.heartbeat
    this.currentSince = nowMs
    this.detector = new FailureDetector(config, nowMs)
  }

  get life(): number {
    return this.currentLife
  }

  get status(): PeerStatus {
    return this.currentStatus
  }

  /** When the peer's status last changed. */
  get since(): number {
    return this.currentSince
  }

  get address(): string {
    return this.place
  }

  /** The peer's latest heartbeat, or 0 if the local node cannot confirm that the peer is alive. */
  get vouchedHeartbeat(): number {
    return this.fresh && this.currentStatus === 'reachable' ? this.lastHeartbeat : 0
  }

  settle(address: string): void {
    this.place = address
  }

  digestEntry(): DigestEntry {
    const liveness = this.currentStatus === 'left' ? 'left' : 'alive'
    const { id, generation, life, vouchedHeartbeat: heartbeat } = this
    return { id, generation, life, heartbeat, liveness, version: this.state.version }
  }

  /**
   * Records the heartbeat in a digest entry for this process. Returns true if the peer became
   * reachable again. `isFresh` is false for messages that may have been buffered during a stall.
   */
  hear(digestEntry: DigestEntry, nowMs: number, isNews: boolean): boolean {
    if (this.currentStatus === 'left') return false
    this.currentLife = Math.max(this.currentLife, digestEntry.life)
    if (digestEntry.heartbeat <= this.lastHeartbeat) return false
    this.lastHeartbeat = digestEntry.heartbeat
    this.fresh ||= isNews
    this.detector.heard(nowMs)
    const isBack = isNews && this.isBackAlive()
    if (isBack) this.become('reachable', nowMs)
    return isBack
  }

  /** Marks the peer as unreachable if its heartbeat timeout has elapsed. Returns whether it did. */
  fallsSilent(nowMs: number, patience: number): boolean {
    if (this.currentStatus !== 'reachable') return false
    if (this.detector.silenceMs(nowMs) <= this.detector.toleratedMs(patience)) return false
    this.returnHeartbeat = this.lastHeartbeat + RETURN_HEARTBEATS
    this.become('unreachable', nowMs)
    return true
  }

  /** Marks the peer as left. Returns false if it had already left. */
  departs(nowMs: number): boolean {
    if (this.currentStatus === 'left') return false
    this.become('left', nowMs)
    return true
  }

  /**
   * Whether the local node also suspects the peer, and should therefore accept a death notice for
   * it.
   */
  isDoubtful(nowMs: number): boolean {
    if (this.currentStatus !== 'reachable' || !this.fresh) return true
    return this.detector.silenceMs(nowMs) > this.detector.toleratedMs(1) / 2
  }

  /** Called after a local stall. The peer is not advertised as alive until its next heartbeat. */
  distrust(): void {
    this.fresh = false
  }

  private isBackAlive(): boolean {
    return this.currentStatus === 'unreachable' && this.lastHeartbeat >= this.returnHeartbeat
  }

  private become(status: PeerStatus, nowMs: number): void {
    this.currentStatus = status
    this.currentSince = nowMs
  }
}
