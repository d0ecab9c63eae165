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
const RECOVERY_HEARTBEATS = 10

/** The local view of a remote node: a replica of its state, plus its heartbeat history. */
export class Peer implements Incarnation {
  readonly id: string
  readonly generation: number
  readonly state = new NodeState()
  private readonly detector: FailureDetector
  private currentRefutationCount: number
  private currentStatus: PeerStatus = 'reachable'
  private statusChangedAtMs: number
  private lastHeartbeat: number
  private recoveryHeartbeat = 0
  /** Whether a heartbeat has arrived since the local process last stalled. */
  private hasFreshHeartbeat = true
  private gossipAddress = ''

  constructor(digestEntry: DigestEntry, config: GossipConfig, nowMs: number) {
    this.id = digestEntry.id
    this.generation = digestEntry.generation
    this.currentRefutationCount = digestEntry.refutationCount
    this.lastHeartbeat = digestEntry.heartbeat
    this.statusChangedAtMs = nowMs
    this.detector = new FailureDetector(config, nowMs)
  }

  get refutationCount(): number {
    return this.currentRefutationCount
  }

  get status(): PeerStatus {
    return this.currentStatus
  }

  /** When the peer's status last changed. */
  get since(): number {
    return this.statusChangedAtMs
  }

  get address(): string {
    return this.gossipAddress
  }

  /** The peer's latest heartbeat, or 0 if the local node cannot confirm that the peer is alive. */
  get confirmedHeartbeat(): number {
    return this.hasFreshHeartbeat && this.currentStatus === 'reachable' ? this.lastHeartbeat : 0
  }

  setAddress(address: string): void {
    this.gossipAddress = address
  }

  digestEntry(): DigestEntry {
    const liveness = this.currentStatus === 'left' ? 'left' : 'alive'
    const { id, generation, refutationCount, confirmedHeartbeat: heartbeat } = this
    return { id, generation, refutationCount, heartbeat, liveness, version: this.state.version }
  }

  /**
   * Records the heartbeat in a digest entry for this process. Returns true if the peer became
   * reachable again. `isFresh` is false for messages that may have been buffered during a stall.
   */
  observeDigestEntry(digestEntry: DigestEntry, nowMs: number, isFresh: boolean): boolean {
    if (this.currentStatus === 'left') return false
    this.currentRefutationCount = Math.max(this.currentRefutationCount, digestEntry.refutationCount)
    if (digestEntry.heartbeat <= this.lastHeartbeat) return false
    this.lastHeartbeat = digestEntry.heartbeat
    this.hasFreshHeartbeat ||= isFresh
    this.detector.recordHeartbeat(nowMs)
    const isRecovered = isFresh && this.hasRecovered()
    if (isRecovered) this.setStatus('reachable', nowMs)
    return isRecovered
  }

  /**
   * Marks the peer as unreachable if its heartbeat timeout has elapsed. Returns true if the status
   * changed.
   */
  markUnreachableIfOverdue(nowMs: number, timeoutMultiplier: number): boolean {
    if (this.currentStatus !== 'reachable') return false
    if (this.detector.sinceHeartbeatMs(nowMs) <= this.detector.getTimeoutMs(timeoutMultiplier))
      return false
    this.recoveryHeartbeat = this.lastHeartbeat + RECOVERY_HEARTBEATS
    this.setStatus('unreachable', nowMs)
    return true
  }

  /** Marks the peer as having left the cluster. Returns false if it was already marked. */
  markLeft(nowMs: number): boolean {
    if (this.currentStatus === 'left') return false
    this.setStatus('left', nowMs)
    return true
  }

  /**
   * Whether the local failure detector suspects the peer. A gossiped death notice is accepted only
   * for a suspected peer.
   */
  isSuspect(nowMs: number): boolean {
    if (this.currentStatus !== 'reachable' || !this.hasFreshHeartbeat) return true
    return this.detector.sinceHeartbeatMs(nowMs) > this.detector.getTimeoutMs(1) / 2
  }

  /**
   * Called after the local process has stalled. The peer is not gossiped as alive until its next
   * heartbeat arrives.
   */
  markStale(): void {
    this.hasFreshHeartbeat = false
  }

  private hasRecovered(): boolean {
    return this.currentStatus === 'unreachable' && this.lastHeartbeat >= this.recoveryHeartbeat
  }

  private setStatus(status: PeerStatus, nowMs: number): void {
    this.currentStatus = status
    this.statusChangedAtMs = nowMs
  }
}
