import { formatDuration } from '../../std/duration.ts'
import { errorCode } from '../../std/errors.ts'

/**
 * How long a node that needs no records waits for unresponsive addresses, once DNS lookups are
 * done.
 */
const ANSWER_MS = 1_000
/**
 * How long a node that needs no records waits for DNS lookups before starting that timeout anyway.
 */
const LOOKUP_MS = 5_000

/** DNS error codes for a name that does not exist or has no addresses. */
const NOTHING_FOUND: ReadonlySet<string | undefined> = new Set(['ENOTFOUND', 'ENODATA'])

/**
 * The possible results of a sync attempt. `text` is used in logs. A result is final if retrying
 * could not add anything.
 */
const FINDINGS = {
  own: { text: 'this node', isFinal: true },
  refused: { text: 'connection refused', isFinal: true },
  silent: { text: 'no answer', isFinal: false },
  /** A node is at the address, but its records or endpoints have not arrived yet. */
  pending: { text: 'its state has not arrived', isFinal: false },
  /**
   * The peer's state was copied but may be incomplete, for example because the peer is still
   * starting.
   */
  merged: { text: 'merged', isFinal: true },
  /** The state was copied from a peer that is serving. */
  serving: { text: 'serving', isFinal: true },
} as const

export type Finding = keyof typeof FINDINGS

/** An IP address and port that a join address resolved to. */
export interface FoundAddress {
  readonly address: string
  readonly isOwn: boolean
}

/** The DNS lookup status of one entry in the join list. */
type LookUp =
  | { readonly kind: 'pending' }
  | { readonly kind: 'found'; readonly addresses: readonly string[] }
  | { readonly kind: 'failed'; readonly code: string | undefined; readonly reason: string }

export interface ReadinessConfig {
  readonly join: readonly string[]
  readonly joinTimeoutMs: number
  readonly abortIfJoinFails: boolean
  /** Whether the node must fetch its records from peers (see `RecordStore.needsPeers`). */
  readonly needsRecords: boolean
}

export type StartVerdict =
  | { readonly kind: 'wait'; readonly untilMs: number }
  | { readonly kind: 'synced' | 'cold' | 'unanswered' | 'unsynced' | 'fail' }

/**
 * Decides when a starting node may serve. It is a pure state machine, with no clock or sockets.
 *
 * A node that served too early would be missing the cluster's endpoints and records, and could
 * accept a revoked token. A node that always waited for a serving peer could never bootstrap a
 * cluster. The verdicts, in the order in which they are checked:
 *
 *     synced       the state was copied from a serving peer
 *     fail         the node had to find a peer, and found none before the join timeout
 *     cold         no serving node can exist: every address is local, refused, or merged
 *     unsynced     the join timeout expired, and records or endpoints may still be missing
 *     unanswered   no records are needed, and the remaining addresses did not respond for 1 s
 *
 * If records are needed, a lack of responses is never taken to mean that the cluster is empty,
 * because a partition looks the same. Even `synced` guarantees only the state that one peer held.
 *
 * A node that finds itself in the join list may be the first node of its cluster. Any other node is
 * expected to join existing nodes, so with `abortIfJoinFails` it must find one.
 */
export class Readiness {
  readonly deadlineMs: number
  private readonly config: ReadinessConfig
  private readonly startedMs: number
  private readonly lookUps: Map<string, LookUp>
  private readonly findings = new Map<string, Finding>()
  /** The addresses of peers discovered through gossip. They are treated like join addresses. */
  private readonly peers = new Set<string>()
  /** When the first lookup of every join address had completed, successfully or not. */
  private completeMs: number | undefined

  constructor(config: ReadinessConfig, nowMs: number) {
    this.config = config
    this.startedMs = nowMs
    this.deadlineMs = nowMs + config.joinTimeoutMs
    this.lookUps = new Map(config.join.map((joinAddress) => [joinAddress, { kind: 'pending' }]))
  }

  /** Records the addresses that a join list entry resolved to. */
  found(joinAddress: string, found: readonly FoundAddress[], nowMs: number): void {
    this.lookUps.set(joinAddress, { kind: 'found', addresses: found.map(({ address }) => address) })
    for (const { address, isOwn } of found) if (isOwn) this.visited(address, 'own')
    this.noteComplete(nowMs)
  }

  /**
   * Records a failed lookup. Addresses from an earlier lookup are kept, since nodes may still be
   * there.
   */
  failed(joinAddress: string, error: Error, nowMs: number): void {
    const failure = { kind: 'failed', code: errorCode(error), reason: error.message } as const
    if (this.lookUps.get(joinAddress)?.kind !== 'found') this.lookUps.set(joinAddress, failure)
    this.noteComplete(nowMs)
  }

  /**
   * Records that gossip discovered a new process at this address, which therefore needs a new sync.
   */
  met(address: string): void {
    this.peers.add(address)
    this.visited(address, 'pending')
  }

  visited(address: string, finding: Finding): void {
    const known = this.findingAt(address)
    // An address may front several nodes, as a Kubernetes Service does. Once it has led back to the
    // local node, only a serving node behind it can change the result.
    if (known === 'serving' || (known === 'own' && finding !== 'serving')) return
    this.findings.set(address, finding)
  }

  /** The addresses that do not have a final result yet. */
  get toVisit(): string[] {
    return this.addresses().filter((address) => !FINDINGS[this.findingAt(address)].isFinal)
  }

  /** Whether at least one address is known and all of them refer to the local node. */
  get isAlone(): boolean {
    const addresses = this.addresses()
    return addresses.length > 0 && addresses.every((address) => this.findingAt(address) === 'own')
  }

  get hasMet(): boolean {
    return this.peers.size > 0
  }

  /** Whether the node has found no peer yet and cannot be the first node of its cluster. */
  get mustMeet(): boolean {
    return !this.hasMet && this.addresses().every((address) => this.findingAt(address) !== 'own')
  }

  decide(nowMs: number): StartVerdict {
    const { abortIfJoinFails, needsRecords } = this.config
    if ([...this.findings.values()].includes('serving')) return { kind: 'synced' }
    const findings = new Set(this.addresses().map((address) => this.findingAt(address)))
    const waiting = { kind: 'wait', untilMs: this.deadlineMs } as const
    const isOverdue = nowMs >= this.deadlineMs
    if (abortIfJoinFails && this.mustMeet) {
      return isOverdue ? { kind: 'fail' } : waiting
    }
    if (this.areNamesResolved && this.toVisit.length === 0) return { kind: 'cold' }
    if (needsRecords || findings.has('pending')) {
      return isOverdue ? { kind: 'unsynced' } : waiting
    }
    const answeredMs = (this.completeMs ?? this.startedMs + LOOKUP_MS) + ANSWER_MS
    const untilMs = Math.min(answeredMs, this.deadlineMs)
    return nowMs >= untilMs ? { kind: 'unanswered' } : { kind: 'wait', untilMs }
  }

  /** Formats each address with its result for the log, as in `10.0.0.1:8003 (no answer)`. */
  tried(): string {
    const names = [...this.lookUps].flatMap(([joinAddress, lookUp]) => {
      if (lookUp.kind === 'found') return []
      return `${joinAddress} (${lookUp.kind === 'failed' ? lookUp.reason : 'being looked up'})`
    })
    const shown = (address: string) => `${address} (${FINDINGS[this.findingAt(address)].text})`
    return [...this.addresses().map(shown), ...names].join(', ')
  }

  waited(nowMs: number): string {
    return formatDuration(Math.round(nowMs - this.startedMs))
  }

  /**
   * Whether every hostname has either resolved or is known not to exist, so no node can be
   * undiscovered.
   */
  private get areNamesResolved(): boolean {
    return [...this.lookUps.values()].every(
      (lookUp) =>
        lookUp.kind === 'found' || (lookUp.kind === 'failed' && NOTHING_FOUND.has(lookUp.code)),
    )
  }

  private noteComplete(nowMs: number): void {
    const isComplete = [...this.lookUps.values()].every(({ kind }) => kind !== 'pending')
    if (isComplete) this.completeMs ??= nowMs
  }

  private addresses(): string[] {
    const listed = [...this.lookUps.values()].flatMap((lookUp) =>
      lookUp.kind === 'found' ? lookUp.addresses : [],
    )
    return [...new Set([...listed, ...this.peers])]
  }

  private findingAt(address: string): Finding {
    return this.findings.get(address) ?? 'silent'
  }
}
