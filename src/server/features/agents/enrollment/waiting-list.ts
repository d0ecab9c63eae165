import { clientNetwork } from '../../../../std/client-network.ts'
import { eventId } from '../../../events/event-bus.ts'
import type { NodeServices } from '../../feature.ts'
import {
  CANDIDATE,
  type Candidate,
  candidateOf,
  keyFingerprint,
  splitAgentKey,
} from '../agent-record.ts'
import {
  type Admitted,
  type Applicant,
  type Refusal,
  temporaryRefusal,
  waitingRefusal,
} from './admission.ts'
import { joinKeyId } from './join-key.ts'

/** An entry expires this long after it was written, unless its agent keeps retrying. */
const KEPT_MS = 900_000
/**
 * For this long after an entry is written, its agent is told to keep waiting without a new
 * decision.
 */
const DECIDED_MS = 300_000
/** The maximum number of entries per IP address or IPv6 /64. */
const PER_ADDRESS_MAX = 100

const FULL = temporaryRefusal(429, 'too many agents wait for approval', 10)

/**
 * Manages the CANDIDATE records: re-imaged and forgotten agents that await an operator's approval.
 */
export class WaitingList {
  private readonly node: Pick<NodeServices, 'records' | 'events' | 'logger'>

  constructor(node: WaitingList['node']) {
    this.node = node
  }

  /**
   * Returns the "pending" refusal if this request was recently added to the list, or else
   * undefined.
   */
  recall(applicant: Applicant, keys: readonly string[], nowMs: number): Refusal | undefined {
    const { records } = this.node
    for (const key of keys) {
      const listed = candidateOf(records, key)
      if (listed?.agent.publicKey !== applicant.publicKey) continue
      const writtenMs = (records.get(CANDIDATE, key)?.expiresAtMs ?? 0) - KEPT_MS
      const isSame = listed.presented === presentedBy(applicant)
      if (isSame && nowMs - writtenMs < DECIDED_MS) return waitingRefusal(listed.agent)
    }
    return undefined
  }

  /**
   * Adds a candidate or renews its entry, and returns the refusal to send. The first key pair to
   * request a name keeps its entry, so that an operator approves the same key pair that was
   * displayed.
   */
  async add(applicant: Applicant, admitted: Admitted, nowMs: number): Promise<Refusal> {
    const { records } = this.node
    const { key, agent, replaces } = admitted
    const listed = candidateOf(records, key)
    if (listed !== undefined && listed.agent.publicKey !== agent.publicKey) {
      return temporaryRefusal(409, `another key pair waits for the name ${applicant.name}`, 5)
    }
    if (listed === undefined && !this.hasRoomFor(applicant.address)) return FULL
    const candidate = { agent, replaces, presented: presentedBy(applicant) }
    await records.put(CANDIDATE, key, candidate, nowMs + KEPT_MS)
    if (listed === undefined) this.report(key, candidate, nowMs)
    return waitingRefusal(agent)
  }

  private hasRoomFor(address: string): boolean {
    const all = this.node.records.list(CANDIDATE)
    const network = clientNetwork(address)
    const own = all.filter(
      ({ value: { agent } }) => clientNetwork(agent.waiting?.address ?? '') === network,
    )
    return all.length < CANDIDATE.budget && own.length < PER_ADDRESS_MAX
  }

  private report(key: string, { agent }: Candidate, nowMs: number): void {
    const { events, logger } = this.node
    const { tenantId, name } = splitAgentKey(key)
    const { cause, address } = agent.waiting ?? {}
    const data = { cause, address, key_fingerprint: keyFingerprint(agent.publicKey) }
    const id = eventId('agent.waiting', `${key} ${nowMs}`)
    events.emit({ type: 'agent.waiting', subject: name, tenantId, data, id })
    const about = { agent: key, cause, 'client-ip': address }
    logger.child('enrollment').warn('agent waits for approval', about)
  }
}

function presentedBy({ joinKeyHash }: Applicant): string | undefined {
  return joinKeyHash && joinKeyId(joinKeyHash)
}
