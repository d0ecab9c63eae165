import type { DigestEntry } from '../../gossip/digest.ts'

/** How often a node that receives no datagrams probes other nodes over TCP. */
const ROUND_MS = 1_000
/**
 * How many new addresses each round probes, in addition to those that responded in the previous
 * round.
 */
const ADDRESSES_PER_ROUND = 3
/**
 * How long the node stays marked as isolated after the last evidence of isolation. This also gives
 * all peers time to become reachable again once datagrams resume.
 */
const EVIDENCE_MS = 5_000

/** A probed node's report about itself. */
type Answer = Pick<DigestEntry, 'id' | 'generation' | 'heartbeat'>

/**
 * Detects that the local node is *isolated*: other nodes are alive but none of their datagrams
 * arrive, for example because a firewall drops UDP. An isolated node reports that it is not ready.
 *
 * Receiving no datagrams is not enough evidence, because the last surviving node of a cluster
 * receives none either and must stay ready. The node therefore probes other addresses over TCP. If
 * a process's heartbeat increases between two probes, that process is still receiving datagrams, so
 * the fault is local.
 *
 * A node's heartbeat stops while it receives no datagrams. If UDP fails across the whole cluster,
 * no node finds evidence and all stay ready. A node that is also cut off over TCP stays ready too.
 */
export class Isolation {
  /** The addresses that responded in the last round, which the next round probes again. */
  private answering = new Set<string>()
  private readonly answers = new Map<string, Answer>()
  private nextRoundMs = 0
  private nextIndex = 0
  private untilMs = Number.NEGATIVE_INFINITY

  isIsolated(nowMs: number): boolean {
    return nowMs < this.untilMs
  }

  /** Records that datagrams are arriving, and discards earlier probe results as stale. */
  hears(): void {
    this.answers.clear()
  }

  /** Returns the addresses to probe now. Call this while no datagrams are arriving. */
  due(addressesOf: () => readonly string[], nowMs: number): string[] {
    if (nowMs < this.nextRoundMs) return []
    this.nextRoundMs = nowMs + ROUND_MS
    const addresses = addressesOf()
    const start = this.nextIndex % Math.max(1, addresses.length)
    this.nextIndex = start + ADDRESSES_PER_ROUND
    const inTurn = new Set([...this.answering, ...addresses.slice(start), ...addresses])
    const count = this.answering.size + ADDRESSES_PER_ROUND
    this.answering = new Set()
    return [...inTurn].slice(0, count)
  }

  /** Records the response to a probe. */
  answered(address: string, answer: Answer, nowMs: number): void {
    const last = this.answers.get(address)
    this.answers.set(address, answer)
    if (this.answering.size < ADDRESSES_PER_ROUND) this.answering.add(address)
    const isSame = last?.id === answer.id && last.generation === answer.generation
    if (isSame && answer.heartbeat > last.heartbeat) this.untilMs = nowMs + EVIDENCE_MS
  }
}
