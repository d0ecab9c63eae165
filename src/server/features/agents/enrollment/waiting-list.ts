import { clientNetwork } from '../../../../std/client-network.ts'
import { deriveEventId } from '../../../events/event-bus.ts'
import type { NodeServices } from '../../feature.ts'
import {
  CANDIDATE,
  type Candidate,
  getCandidate,
  keyFingerprint,
  splitAgentKey,
} from '../agent-record.ts'
import {
  type Admission,
  type EnrollmentRequest,
  type Refusal,
  temporaryRefusal,
  waitingRefusal,
} from './admission.ts'
import { joinKeyId } from './join-key.ts'

/** An entry expires this long after it was written, unless its agent keeps retrying. */
const ENTRY_TTL_MS = 900_000
/**
 * For this long after an entry is written, its agent is told to keep waiting without a new
 * decision.
 */
const DECISION_CACHE_MS = 300_000
/** The maximum number of entries per IP address or IPv6 /64. */
const PER_ADDRESS_MAX = 100

const LIST_FULL = temporaryRefusal(429, 'too many agents wait for approval', 10)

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
  getPendingRefusal(
    request: EnrollmentRequest,
    keys: readonly string[],
    nowMs: number,
  ): Refusal | undefined {
    const { records } = this.node
    for (const key of keys) {
      const existing = getCandidate(records, key)
      if (existing?.agent.publicKey !== request.publicKey) continue
      const writtenMs = (records.get(CANDIDATE, key)?.expiresAtMs ?? 0) - ENTRY_TTL_MS
      const isSame = existing.presented === getPresentedKeyId(request)
      if (isSame && nowMs - writtenMs < DECISION_CACHE_MS) return waitingRefusal(existing.agent)
    }
    return undefined
  }

  /**
   * Adds a candidate or renews its entry, and returns the refusal to send. The first key pair to
   * request a name keeps its entry, so that an operator approves the same key pair that was
   * displayed.
   */
  async add(request: EnrollmentRequest, admission: Admission, nowMs: number): Promise<Refusal> {
    const { records } = this.node
    const { key, agent, replaces } = admission
    const existing = getCandidate(records, key)
    if (existing !== undefined && existing.agent.publicKey !== agent.publicKey) {
      return temporaryRefusal(409, `another key pair waits for the name ${request.name}`, 5)
    }
    if (existing === undefined && !this.hasRoomFor(request.address)) return LIST_FULL
    const candidate = { agent, replaces, presented: getPresentedKeyId(request) }
    await records.put(CANDIDATE, key, candidate, nowMs + ENTRY_TTL_MS)
    if (existing === undefined) this.report(key, candidate, nowMs)
    return waitingRefusal(agent)
  }

  private hasRoomFor(address: string): boolean {
    const candidates = this.node.records.list(CANDIDATE)
    const network = clientNetwork(address)
    const fromSameNetwork = candidates.filter(
      ({ value: { agent } }) => clientNetwork(agent.waiting?.address ?? '') === network,
    )
    return candidates.length < CANDIDATE.budget && fromSameNetwork.length < PER_ADDRESS_MAX
  }

  private report(key: string, { agent }: Candidate, nowMs: number): void {
    const { events, logger } = this.node
    const { tenantId, name } = splitAgentKey(key)
    const { cause, address } = agent.waiting ?? {}
    const data = { cause, address, key_fingerprint: keyFingerprint(agent.publicKey) }
    const id = deriveEventId('agent.waiting', `${key} ${nowMs}`)
    events.emit({ type: 'agent.waiting', subject: name, tenantId, data, id })
    const logFields = { agent: key, cause, 'client-ip': address }
    logger.child('enrollment').warn('agent waits for approval', logFields)
  }
}

function getPresentedKeyId({ joinKeyHash }: EnrollmentRequest): string | undefined {
  return joinKeyHash && joinKeyId(joinKeyHash)
}
