import type { DigestEntry } from '../../gossip/digest.ts'

/** How often a node that receives no datagrams probes others over TCP. */
const ROUND_MS = 1_000
/** How many further addresses each round tries, besides those that answered in the last one. */
const ADDRESSES_PER_ROUND = 3
/**
 * How long the node counts as isolated after the last evidence. This also gives all peers time to
 * become reachable again once datagrams return.
 */
const EVIDENCE_MS = 5_000

/** What a probed node says about itself. */
type Answer = Pick<DigestEntry, 'id' | 'generation' | 'heartbeat'>

/**
 * Detects that this node is *isolated*: other nodes are alive, but none of their datagrams arrive,
 * for example because a firewall drops UDP. An isolated node reports that it is not ready.
 *
 * Silence alone is no evidence, because the last survivor of a cluster receives no datagrams
 * either, and must stay ready. So the node probes other addresses over TCP. If the heartbeat of one
 * process rises between two answers, that process still receives datagrams, and the fault is here.
 *
 * A node's heartbeat stops while it receives no datagrams. So if UDP fails for the whole cluster,
 * no node finds evidence, and all stay ready. A node that is cut off on TCP as well also stays
 * ready.
 */
export class Isolation {
  /** The addresses that answered in the last round. The next round probes them again. */
  private answering = new Set<string>()
  private readonly answers = new Map<string, Answer>()
  private nextRoundMs = 0
  private nextIndex = 0
  private untilMs = Number.NEGATIVE_INFINITY

  isIsolated(nowMs: number): boolean {
    return nowMs < this.untilMs
  }

  /** Notes that datagrams arrive. Answers from before say nothing about the next silence. */
  hears(): void {
    this.answers.clear()
  }

  /** Returns the addresses to probe now. Call it while no datagrams arrive. */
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

  /** Notes the answer to a probe. */
  answered(address: string, answer: Answer, nowMs: number): void {
    const last = this.answers.get(address)
    this.answers.set(address, answer)
    if (this.answering.size < ADDRESSES_PER_ROUND) this.answering.add(address)
    const isSame = last?.id === answer.id && last.generation === answer.generation
    if (isSame && answer.heartbeat > last.heartbeat) this.untilMs = nowMs + EVIDENCE_MS
  }
}
