import { clientNetwork } from '../../../../std/client-network.ts'
import { deriveEventId } from '../../../events/event-bus.ts'
import type { NodeServices } from '../../feature.ts'
import {
  CANDIDATE,
  type Candidate,
  getCandidate,
  getKeyFingerprint,
  splitAgentKey,
} from '../agent-record.ts'
import {
  type Admission,
  type EnrollmentRequest,
  type Refusal,
  createTemporaryRefusal,
  createPendingRefusal,
} from './admission.ts'
import { joinKeyId } from './join-key.ts'

/** The TTL of an approval request. The agent's retries renew it. */
const ENTRY_TTL_MS = 900_000
/**
 * How long the "awaiting approval" response is cached before an agent's request is processed again.
 */
const DECISION_CACHE_MS = 300_000
/** The maximum number of pending approval requests per IPv4 address or IPv6 /64. */
const PER_ADDRESS_MAX = 100

const LIST_FULL = createTemporaryRefusal(429, 'too many agents wait for approval', 10)

/**
 * Manages the agents that await an operator's approval (CANDIDATE records): re-imaged devices, and
 * agents whose record the cluster has lost.
 */
export class WaitingList {
  private readonly node: Pick<NodeServices, 'records' | 'events' | 'logger'>

  constructor(node: WaitingList['node']) {
    this.node = node
  }

  /**
   * Returns the "awaiting approval" response if the same request was recently added to the waiting
   * list, or else undefined.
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
      if (isSame && nowMs - writtenMs < DECISION_CACHE_MS)
        return createPendingRefusal(existing.agent)
    }
    return undefined
  }

  /**
   * Adds or renews an approval request, and returns the response for the agent. The first key pair
   * to request a name keeps its entry, so the key pair cannot change between being displayed and
   * being approved.
   */
  async add(request: EnrollmentRequest, admission: Admission, nowMs: number): Promise<Refusal> {
    const { records } = this.node
    const { key, agent, replaces } = admission
    const existing = getCandidate(records, key)
    if (existing !== undefined && existing.agent.publicKey !== agent.publicKey) {
      return createTemporaryRefusal(409, `another key pair waits for the name ${request.name}`, 5)
    }
    if (existing === undefined && !this.hasRoomFor(request.address)) return LIST_FULL
    const candidate = { agent, replaces, presented: getPresentedKeyId(request) }
    await records.put(CANDIDATE, key, candidate, nowMs + ENTRY_TTL_MS)
    if (existing === undefined) this.report(key, candidate, nowMs)
    return createPendingRefusal(agent)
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
    const data = { cause, address, key_fingerprint: getKeyFingerprint(agent.publicKey) }
    const id = deriveEventId('agent.waiting', `${key} ${nowMs}`)
    events.emit({ type: 'agent.waiting', subject: name, tenantId, data, id })
    const logFields = { agent: key, cause, 'client-ip': address }
    logger.child('enrollment').warn('agent waits for approval', logFields)
  }
}

function getPresentedKeyId({ joinKeyHash }: EnrollmentRequest): string | undefined {
  return joinKeyHash && joinKeyId(joinKeyHash)
}
