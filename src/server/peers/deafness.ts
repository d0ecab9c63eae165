import type { DigestEntry } from '../../gossip/digest.ts'

/** How often a node that receives no datagrams asks others over streams, and how many at once. */
const ROUND_MS = 1_000
const ADDRESSES_PER_ROUND = 3
/** How long evidence holds. It also gives all peers time to be reachable again afterwards. */
const EVIDENCE_MS = 5_000

/** The last answer from an address. */
type Answer = Pick<DigestEntry, 'id' | 'generation' | 'heartbeat'>

/**
 * Tells a node that hears nobody from the last survivor of its cluster. Neither receives datagrams,
 * but the first can still open streams, and sees there that the heartbeat of another node goes on.
 *
 * The heartbeat of a node that hears nobody stands still. So where no datagram passes at all, no
 * node has evidence, and all stay ready.
 */
export class Deafness {
  /** Addresses that answered in the last round: they are asked again. */
  private answering = new Set<string>()
  private readonly answers = new Map<string, Answer>()
  private nextRoundMs = 0
  private nextIndex = 0
  private untilMs = Number.NEGATIVE_INFINITY

  isDeaf(nowMs: number): boolean {
    return nowMs < this.untilMs
  }

  /** Datagrams arrive. Earlier answers say nothing about the next silence. */
  hears(): void {
    this.answers.clear()
  }

  /** No datagrams arrive. Returns the addresses of other nodes to ask now. */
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

  /** Another node answered over a stream while no datagrams arrived. */
  answered(address: string, answer: Answer, nowMs: number): void {
    const last = this.answers.get(address)
    this.answers.set(address, answer)
    if (this.answering.size < ADDRESSES_PER_ROUND) this.answering.add(address)
    const isSame = last?.id === answer.id && last.generation === answer.generation
    if (isSame && answer.heartbeat > last.heartbeat) this.untilMs = nowMs + EVIDENCE_MS
  }
}
