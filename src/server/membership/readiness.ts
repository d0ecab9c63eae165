import { formatDuration } from '../../std/duration.ts'
import { errorCode } from '../../std/errors.ts'

/** How long a node that needs no records waits for silent addresses, after the look-ups. */
const ANSWER_MS = 1_000
/** How long such a node waits for the look-ups before that time begins anyway. */
const LOOKUP_MS = 5_000

/** The system's codes for a name that does not exist, or has no addresses. */
const NOTHING_FOUND: ReadonlySet<string | undefined> = new Set(['ENOTFOUND', 'ENODATA'])

/**
 * What a visit can find at an address. `text` is for the log. A finding is final if another visit
 * could add nothing.
 */
const FINDINGS = {
  own: { text: 'this node', isFinal: true },
  refused: { text: 'connection refused', isFinal: true },
  silent: { text: 'no answer', isFinal: false },
  /** A node is there, but its records or endpoints have not arrived here yet. */
  pending: { text: 'its state has not arrived', isFinal: false },
  /** This node has copied a state that may be incomplete, such as that of a starting node. */
  merged: { text: 'merged', isFinal: true },
  /** This node has copied the state of a node that was serving. */
  serving: { text: 'serving', isFinal: true },
} as const

export type Finding = keyof typeof FINDINGS

/** An address that a join address was resolved to. */
export interface FoundAddress {
  readonly address: string
  readonly isOwn: boolean
}

/** The outcome of looking up one entry of the list of nodes to join. */
type LookUp =
  | { readonly kind: 'pending' }
  | { readonly kind: 'found'; readonly addresses: readonly string[] }
  | { readonly kind: 'failed'; readonly code: string | undefined; readonly reason: string }

export interface ReadinessConfig {
  readonly join: readonly string[]
  readonly joinTimeoutMs: number
  readonly abortIfJoinFails: boolean
  /** Whether the node must get its records from other nodes (`RecordStore.needsPeers`). */
  readonly needsRecords: boolean
}

export type StartVerdict =
  | { readonly kind: 'wait'; readonly untilMs: number }
  | { readonly kind: 'synced' | 'cold' | 'unanswered' | 'unsynced' | 'fail' }

/**
 * Decides when a starting node may serve. It gets facts and `nowMs`, and has no clock or socket.
 *
 * A node that served too early would lack the cluster's endpoints and records, and could admit a
 * revoked token. A node that always waited for a serving peer could never start a cluster. The
 * verdicts, in the order in which they are checked:
 *
 *     synced       it has copied the state of a serving node
 *     fail         it had to meet another node, and met none before the join timeout
 *     cold         no address can hide a serving node: each is its own, refuses, or is merged
 *     unsynced     the join timeout is over, and records or endpoints may still be missing
 *     unanswered   it needs no records, and the remaining addresses were silent for 1 s
 *
 * Silence is never taken for an empty cluster if records are needed, because a partition looks the
 * same. Even `synced` promises only what that one peer held.
 *
 * A node that finds itself in the join list may be the first of its cluster. One that does not is
 * meant to join others, so with `abortIfJoinFails` it has to meet one.
 */
export class Readiness {
  readonly deadlineMs: number
  private readonly config: ReadinessConfig
  private readonly startedMs: number
  private readonly lookUps: Map<string, LookUp>
  private readonly findings = new Map<string, Finding>()
  /** The gossip addresses of the nodes that gossip has reported. They count like join addresses. */
  private readonly peers = new Set<string>()
  /** When every join address had been looked up once, successfully or not. */
  private completeMs: number | undefined

  constructor(config: ReadinessConfig, nowMs: number) {
    this.config = config
    this.startedMs = nowMs
    this.deadlineMs = nowMs + config.joinTimeoutMs
    this.lookUps = new Map(config.join.map((joinAddress) => [joinAddress, { kind: 'pending' }]))
  }

  /** Notes the addresses that an entry of the join list resolved to. */
  found(joinAddress: string, found: readonly FoundAddress[], nowMs: number): void {
    this.lookUps.set(joinAddress, { kind: 'found', addresses: found.map(({ address }) => address) })
    for (const { address, isOwn } of found) if (isOwn) this.visited(address, 'own')
    this.noteComplete(nowMs)
  }

  /** Notes a failed look-up. Addresses from an earlier one stay, since nodes may still be there. */
  failed(joinAddress: string, error: Error, nowMs: number): void {
    const failure = { kind: 'failed', code: errorCode(error), reason: error.message } as const
    if (this.lookUps.get(joinAddress)?.kind !== 'found') this.lookUps.set(joinAddress, failure)
    this.noteComplete(nowMs)
  }

  /** Notes that gossip reports a new process at this address, which therefore needs a new visit. */
  met(address: string): void {
    this.peers.add(address)
    this.visited(address, 'pending')
  }

  visited(address: string, finding: Finding): void {
    const known = this.findingAt(address)
    // An address may lead to several nodes, as a Kubernetes Service does. Once it has led to this
    // node, only a serving node behind it changes the finding.
    if (known === 'serving' || (known === 'own' && finding !== 'serving')) return
    this.findings.set(address, finding)
  }

  /** The addresses whose findings are not final. */
  get toVisit(): string[] {
    return this.addresses().filter((address) => !FINDINGS[this.findingAt(address)].isFinal)
  }

  /** Whether addresses were found, and all of them lead to this node. */
  get isAlone(): boolean {
    const addresses = this.addresses()
    return addresses.length > 0 && addresses.every((address) => this.findingAt(address) === 'own')
  }

  get hasMet(): boolean {
    return this.peers.size > 0
  }

  /** Whether the node cannot be the first of its cluster, and has met no other node. */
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

  /** Lists each address with its outcome for the log, as in `10.0.0.1:8003 (no answer)`. */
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

  /** Whether every name has resolved or is known not to exist, so that none can hide a node. */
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
