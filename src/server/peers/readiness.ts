import { formatDuration } from '../../std/duration.ts'
import { errorCode } from '../../std/errors.ts'

/** How long silent addresses are waited for where no records can exist. */
const ANSWER_MS = 1_000
/** How long names may take to be looked up before that time begins. */
const LOOKUP_MS = 5_000

/** The system's codes for a name that does not exist, or has no addresses. */
const NOTHING_FOUND: ReadonlySet<string | undefined> = new Set(['ENOTFOUND', 'ENODATA'])

/** What is at an address, in the words of the log, and whether another visit can add anything. */
const FINDINGS = {
  own: { text: 'this node', isFinal: true },
  refused: { text: 'connection refused', isFinal: true },
  silent: { text: 'no answer', isFinal: false },
  /** A node is there, and this one does not have its records and endpoints yet. */
  pending: { text: 'its state has not arrived', isFinal: false },
  /** This node has all that the other one held, which proves nothing: it was starting too. */
  merged: { text: 'merged', isFinal: true },
  /** This node has all that the other one held while it served. */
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
  /** Whether other nodes may have records that this one needs: no database has given them. */
  readonly hasRecords: boolean
}

export type StartVerdict =
  | { readonly kind: 'wait'; readonly untilMs: number }
  | { readonly kind: 'informed' | 'cold' | 'unanswered' | 'uninformed' | 'fail' }

/**
 * Decides when a starting node may serve. Facts and `nowMs` go in; it has no clock and no socket.
 *
 *     it has the state of a node that was serving             ──▶ informed
 *     no address can lead to a serving node, all are merged   ──▶ cold
 *     no records can exist, and the rest was silent for 1 s   ──▶ unanswered
 *     the time to join is over                                ──▶ uninformed
 *
 * A list that has this node in it is the list of the whole cluster, which some node has to start.
 * With any other list and `abortIfJoinFails`, a node that meets no other one waits, and then fails.
 */
export class Readiness {
  readonly deadlineMs: number
  private readonly config: ReadinessConfig
  private readonly startedMs: number
  private readonly lookUps: Map<string, LookUp>
  private readonly findings = new Map<string, Finding>()
  /** The gossip addresses of the nodes that were met. They count like join addresses. */
  private readonly peers = new Set<string>()
  private completeMs: number | undefined

  constructor(config: ReadinessConfig, nowMs: number) {
    this.config = config
    this.startedMs = nowMs
    this.deadlineMs = nowMs + config.joinTimeoutMs
    this.lookUps = new Map(config.join.map((written) => [written, { kind: 'pending' }]))
  }

  found(written: string, found: readonly FoundAddress[], nowMs: number): void {
    this.lookUps.set(written, { kind: 'found', addresses: found.map(({ address }) => address) })
    for (const { address, isOwn } of found) if (isOwn) this.visited(address, 'own')
    this.noteComplete(nowMs)
  }

  /** The name could not be looked up. What was found before stays: other nodes may be there. */
  failed(written: string, error: Error, nowMs: number): void {
    if (this.lookUps.get(written)?.kind !== 'found') {
      this.lookUps.set(written, { kind: 'failed', code: errorCode(error), reason: error.message })
    }
    this.noteComplete(nowMs)
  }

  /** Gossip told of a process at this address: what was found there before is outdated. */
  met(address: string): void {
    this.peers.add(address)
    this.visited(address, 'pending')
  }

  visited(address: string, finding: Finding): void {
    const known = this.findingAt(address)
    // An address that leads to several nodes, this one among them, stays its own.
    if (known === 'serving' || (known === 'own' && finding !== 'serving')) return
    this.findings.set(address, finding)
  }

  /** The addresses to visit. */
  get open(): string[] {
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

  decide(nowMs: number): StartVerdict {
    const { abortIfJoinFails, hasRecords } = this.config
    if ([...this.findings.values()].includes('serving')) return { kind: 'informed' }
    const findings = new Set(this.addresses().map((address) => this.findingAt(address)))
    const waiting = { kind: 'wait', untilMs: this.deadlineMs } as const
    const isOverdue = nowMs >= this.deadlineMs
    if (abortIfJoinFails && !this.hasMet && !findings.has('own')) {
      return isOverdue ? { kind: 'fail' } : waiting
    }
    if (this.areNamesSettled && this.open.length === 0) return { kind: 'cold' }
    if (hasRecords || findings.has('pending')) {
      return isOverdue ? { kind: 'uninformed' } : waiting
    }
    const answeredMs = (this.completeMs ?? this.startedMs + LOOKUP_MS) + ANSWER_MS
    const untilMs = Math.min(answeredMs, this.deadlineMs)
    return nowMs >= untilMs ? { kind: 'unanswered' } : { kind: 'wait', untilMs }
  }

  /** Each address with its outcome, as `10.0.0.1:8003 (no answer)`. */
  tried(): string {
    const names = [...this.lookUps].flatMap(([written, lookUp]) => {
      if (lookUp.kind === 'found') return []
      return `${written} (${lookUp.kind === 'failed' ? lookUp.reason : 'being looked up'})`
    })
    const shown = (address: string) => `${address} (${FINDINGS[this.findingAt(address)].text})`
    return [...this.addresses().map(shown), ...names].join(', ')
  }

  waited(nowMs: number): string {
    return formatDuration(Math.round(nowMs - this.startedMs))
  }

  /** Whether no name can hide further addresses. */
  private get areNamesSettled(): boolean {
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
