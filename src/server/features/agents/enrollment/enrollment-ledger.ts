import { joinKeyId } from '#io/auth/keys/join-key-format.ts'
import { shapeValidator } from '#std/shape.ts'
import { defineCall, parseTextBody } from '../../../cluster/rpc/call.ts'
import { gather, reachableIds } from '../../../cluster/rpc/gather.ts'
import { deriveEventId } from '../../../base/events/event-bus.ts'
import { defineRecordKind } from '../../../state/records/record-kind.ts'
import { RecordError } from '../../../state/records/store/record-set.ts'
import type { NodeServices } from '../../feature.ts'
import {
  AGENT_RECORD,
  agentKey,
  type AgentRecord,
  CANDIDATE_RECORD,
  getCandidate,
  getKeyFingerprint,
  isRejected,
  splitAgentKey,
  VERSION_INCREMENTS,
} from '../agent-record.ts'
import {
  admit,
  type Admission,
  type EnrollmentRequest,
  type EnrollmentRejection,
} from './admission.ts'
import { AGENT_TOMBSTONE, findJoinKey, getReenrollPolicy } from './join-key.ts'
import { type EnrolledAgent, getEnrollmentId, type AgentIndex } from './agent-index.ts'
import { ServedEndpoints } from './served-endpoints.ts'
import { WaitingList } from './waiting-list.ts'

/**
 * RPC that checks whether a node has a tunnel from the enrolled agent with the given public key.
 */
export const IS_ONLINE_CALL = defineCall<string, boolean>({
  name: 'agents.is-online',
  parse: parseTextBody,
  merge: (results) => results.includes(true),
})

/** An accepted enrollment. It counts as applied once its agent record has been written. */
interface LedgerEntry extends EnrolledAgent {
  readonly address: string
  /** For a re-imaged device: the public key being replaced. */
  readonly replaces?: string | undefined
  /** For a re-imaged device: the ID of the join key that it presented. */
  readonly presented?: string | undefined
}

/**
 * The value of the ledger record: the latest batch of accepted enrollments, and the node that
 * accepted them.
 */
interface LedgerBatch {
  readonly nodeId: string
  readonly entries: readonly LedgerEntry[]
}

const parseBatch = shapeValidator({ nodeId: 'text', entries: 'list' })
const parseEntry = shapeValidator({ key: 'text', agent: 'object', address: 'text' })

/** The enrollment write-ahead log: a single record with the key `last`. */
export const ENROLLMENT_LEDGER = defineRecordKind<LedgerBatch>({
  name: 'enrollment-ledger',
  parse: (value) => {
    const isValid = parseBatch(value)?.entries.every((entry) =>
      AGENT_RECORD.parse(parseEntry(entry)?.agent),
    )
    return isValid === true ? (value as LedgerBatch) : undefined
  },
  budget: 1,
})

/**
 * The TTL of a batch in the ledger. It must be shorter than the lifetime of an agent tombstone (a
 * day or more), or a deleted agent's entry would look unapplied and be written again. An entry that
 * expires before it is applied does no harm, because its agent never received a success response.
 */
const BATCH_TTL_MS = 3_600_000
/** The maximum size of a batch of enrollments, which must fit in a single record. */
const BATCH_BYTES = 32_768
/** How many times `enroll` attempts the compare-and-set before giving up. */
const ATTEMPTS_MAX = 5

/**
 * The result of each processed enrollment request, in order: an error response, or undefined if the
 * agent is enrolled.
 */
type EnrollmentOutcomes = readonly (EnrollmentRejection | undefined)[]

/** The decision on one enrollment request. Undefined if the key pair is already enrolled. */
type EnrollmentDecision = Admission | EnrollmentRejection | undefined

/**
 * Accepts or rejects enrollments, ensuring that no name or endpoint is granted twice and that no
 * join key exceeds its use limit.
 *
 * A decision depends on all agent records, but a compare-and-set covers only one record. Every
 * enrollment therefore goes through a single record, the ledger, which acts as a write-ahead log
 * holding one batch:
 *
 *     read the ledger ─▶ apply its batch ─▶ decide ─▶ swap in the new batch ─▶ apply it
 *
 * Applying a batch means writing the agent record of each entry. This is idempotent, and any node
 * may do it. A node decides only after the previous batch has been applied, so it sees all earlier
 * enrollments.
 *
 * - If two nodes decide concurrently, one swap fails. The losing node applies the winner's batch
 *   and decides again.
 * - If a node crashes before its swap, nothing has changed. If it crashes after the swap, the next
 *   node to enroll an agent applies the batch. The agent retries and finds that it is enrolled.
 * - During a network partition, only the side with the database or a quorum can read or swap the
 *   ledger.
 */
export class EnrollmentLedger {
  private readonly node: NodeServices
  private readonly agentIndex: AgentIndex
  private readonly servedEndpoints: ServedEndpoints
  private readonly waitingList: WaitingList

  constructor(node: NodeServices, agentIndex: AgentIndex) {
    this.node = node
    this.agentIndex = agentIndex
    this.servedEndpoints = new ServedEndpoints(node.table, agentIndex)
    this.waitingList = new WaitingList(node)
  }

  /**
   * Returns the cached "awaiting approval" response for a repeated request, or undefined if the
   * request must be processed again.
   */
  getAwaitingApprovalRejection(request: EnrollmentRequest): EnrollmentRejection | undefined {
    const { name, receipt, approved: approvedKey } = request
    const tenantIds = [this.getJoinKey(request)?.tenantId, receipt?.tenant_id]
    const keys = tenantIds.flatMap((id) =>
      id === undefined ? [] : agentKey({ tenantId: id, name }),
    )
    return approvedKey === undefined
      ? this.waitingList.getAwaitingApprovalRejection(request, keys, Date.now())
      : undefined
  }

  /**
   * Processes as many requests from the start of the list as fit in one batch. Resolves once the
   * accepted agents' records are written. Rejects if a write or an RPC fails, or if the
   * compare-and-set keeps conflicting with other nodes. A batch that is already in the ledger takes
   * effect even if the promise rejects.
   */
  async enroll(requests: readonly EnrollmentRequest[]): Promise<EnrollmentOutcomes> {
    const { records, nodeId } = this.node
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const offlineKeys = await this.findOfflineKeys(requests)
      const ledger = await records.beginCompareAndSet(ENROLLMENT_LEDGER, 'last')
      const { value: lastBatch, nowMs } = ledger
      await this.applyEntries(lastBatch?.entries ?? [])
      if (lastBatch?.entries.some((entry) => this.isUnapplied(entry)) === true) continue
      const { decisions, entries } = this.decide(requests, offlineKeys, nowMs)
      if (entries.length === 0) return this.toOutcomes(requests, decisions, nowMs)
      const batch = { value: { nodeId, entries }, expiresAtMs: nowMs + BATCH_TTL_MS }
      if ((await ledger.swap(batch)) === undefined) continue
      await this.applyEntries(entries)
      return this.toOutcomes(requests, decisions, nowMs)
    }
    throw new RecordError('not-confirmed', 'another node is enrolling agents at the same time')
  }

  /** Returns the public keys of the offline agents that these requests would replace. */
  private async findOfflineKeys(
    requests: readonly EnrollmentRequest[],
  ): Promise<ReadonlySet<string>> {
    const { calls, table } = this.node
    const offlineKeys = new Set<string>()
    const checkIfOffline = async (request: EnrollmentRequest): Promise<void> => {
      const joinKey = this.getJoinKey(request)
      const mayReplace = joinKey !== undefined && getReenrollPolicy(joinKey) !== 'never'
      const requestedKey = mayReplace ? agentKey({ ...joinKey, name: request.name }) : ''
      const { publicKey } = this.agentIndex.get(request.approved ?? requestedKey) ?? {}
      if (publicKey === undefined) return
      const { results, missing: missingNodes } = await gather(
        calls,
        reachableIds(table),
        IS_ONLINE_CALL,
        publicKey,
      )
      if (missingNodes.length === 0 && !results.includes(true)) offlineKeys.add(publicKey)
    }
    await Promise.all(requests.map(checkIfOffline))
    return offlineKeys
  }

  /**
   * Decides each enrollment request in order. A key pair that is already enrolled needs no new
   * ledger entry.
   */
  private decide(
    requests: readonly EnrollmentRequest[],
    offlineKeys: ReadonlySet<string>,
    nowMs: number,
  ) {
    const { agentIndex } = this
    const context = this.buildAdmissionContext(offlineKeys, nowMs)
    const decisions: EnrollmentDecision[] = []
    const entries: LedgerEntry[] = []
    const previousAgents = new Map<string, AgentRecord | undefined>()
    let byteLength = 0
    for (const request of requests) {
      if (byteLength >= BATCH_BYTES) break
      const decision: EnrollmentDecision =
        agentIndex.findByPublicKey(request.publicKey) === undefined
          ? admit(request, { ...context, joinKey: this.getJoinKey(request) })
          : undefined
      decisions.push(decision)
      if (decision === undefined || 'error' in decision || decision.isCandidate === true) continue
      const { key, agent, replaces: replacedPublicKey } = decision
      const { address, joinKeyHash } = request
      const presentedJoinKeyId =
        replacedPublicKey &&
        (joinKeyHash ? joinKeyId(joinKeyHash) : context.getCandidate(key)?.presented)
      entries.push({
        key,
        agent,
        address,
        ...(replacedPublicKey && { replaces: replacedPublicKey, presented: presentedJoinKeyId }),
      })
      byteLength += Buffer.byteLength(JSON.stringify(entries.at(-1)))
      // Add the agent to the index temporarily, so that later requests in this batch see it. The
      // change is rolled back below, and becomes permanent when the agent's record is written.
      previousAgents.set(key, agentIndex.get(key))
      agentIndex.set(key, agent)
    }
    for (const [key, agent] of previousAgents) agentIndex.set(key, agent)
    return { decisions, entries }
  }

  private buildAdmissionContext(offlineKeys: ReadonlySet<string>, nowMs: number) {
    const { agentIndex, servedEndpoints } = this
    const { records, tenants, config } = this.node
    let clearedPublicKeys: ReadonlySet<string | undefined> | undefined
    return {
      agentIndex,
      nowMs,
      countJoinKeyUses: agentIndex.createUseCounter(records),
      getCandidate: (key: string) => getCandidate(records, key),
      isRejected: (key: string, candidate: AgentRecord) => isRejected(records, key, candidate),
      findCandidateByPublicKey: (publicKey: string) => {
        const matchingCandidate = records
          .list(CANDIDATE_RECORD)
          .find(({ value }) => value.agent.publicKey === publicKey)
        return matchingCandidate && getCandidate(records, matchingCandidate.key)
      },
      findConflict: (request: EnrolledAgent) => servedEndpoints.findConflict(request, nowMs),
      isOffline: (publicKey: string) => offlineKeys.has(publicKey),
      wasRecentlyDeleted: (publicKey: string) => {
        clearedPublicKeys ??= new Set(
          records.list(AGENT_TOMBSTONE).map(({ key }) => key.split(' ')[2]),
        )
        return clearedPublicKeys.has(publicKey)
      },
      findTenant: (id: string) => {
        const isKnownTenant = id === '' ? config.upstream.tenants.length === 0 : tenants.get(id)
        return isKnownTenant ? { incarnation: tenants.getIncarnation(id) } : undefined
      },
    }
  }

  /**
   * Converts enrollment decisions to responses. Agents that need approval are added to the waiting
   * list one at a time, so that its size limits are checked for each.
   */
  private async toOutcomes(
    requests: readonly EnrollmentRequest[],
    decisions: readonly EnrollmentDecision[],
    nowMs: number,
  ): Promise<EnrollmentOutcomes> {
    const outcomes: (EnrollmentRejection | undefined)[] = []
    for (const [i, decision] of decisions.entries()) {
      if (decision === undefined || 'error' in decision) outcomes.push(decision)
      else if (decision.isCandidate !== true) outcomes.push(undefined)
      else
        outcomes.push(await this.waitingList.add(requests[i] as EnrollmentRequest, decision, nowMs))
    }
    return outcomes
  }

  /**
   * Returns the request's join key, or undefined if it is unknown or its tenant was deleted or
   * replaced.
   */
  private getJoinKey({ joinKeyHash = '' }: EnrollmentRequest) {
    const { records, tenants } = this.node
    const key = findJoinKey(records, joinKeyHash)
    if (key === undefined || key.tenantId === '') return key
    const { tenantId: id, tenantIncarnation } = key
    return tenants.get(id) && !tenants.isReplaced(id, tenantIncarnation) ? key : undefined
  }

  /**
   * Whether the entry's agent record still has to be written. False for a deleted agent, even if a
   * clock jump has just expired its tombstone. Also false if the agent's tenant was deleted.
   */
  private isUnapplied(entry: LedgerEntry): boolean {
    const { records, tenants } = this.node
    const {
      key,
      agent: { tenantIncarnation: incarnation },
      replaces: replacedPublicKey,
    } = entry
    if (records.has(AGENT_TOMBSTONE, getEnrollmentId(entry))) return false
    if (
      incarnation !== undefined &&
      tenants.getIncarnation(splitAgentKey(key).tenantId) !== incarnation
    )
      return false
    const currentAgent = this.agentIndex.get(key)
    return currentAgent?.publicKey === replacedPublicKey && currentAgent?.state !== 'removed'
  }

  /**
   * Writes the agent records that are still missing. The node whose write succeeds emits the
   * enrollment event.
   */
  private async applyEntries(entries: readonly LedgerEntry[]): Promise<void> {
    const { records } = this.node
    const writeEntry = async (entry: LedgerEntry): Promise<void> => {
      const { key, agent, replaces: replacedPublicKey } = entry
      const change = {
        value: agent,
        step: replacedPublicKey === undefined ? undefined : VERSION_INCREMENTS.update,
      }
      const createIfUnapplied = () => (this.isUnapplied(entry) ? change : undefined)
      if ((await records.compareAndSet(AGENT_RECORD, key, createIfUnapplied)) === undefined) return
      this.emitEnrollmentEvent(entry)
      if (records.get(CANDIDATE_RECORD, key) !== undefined)
        await records.delete(CANDIDATE_RECORD, key)
    }
    await Promise.all(entries.filter((entry) => this.isUnapplied(entry)).map(writeEntry))
  }

  private emitEnrollmentEvent(entry: LedgerEntry): void {
    const { events, logger } = this.node
    const {
      key,
      agent,
      address,
      replaces: replacedPublicKey,
      presented: id = agent.joinKeyId,
    } = entry
    const { tenantId, name: subject } = splitAgentKey(key)
    const type = replacedPublicKey === undefined ? 'agent.enrolled' : 'agent.reenrolled'
    const data = {
      state: agent.state,
      join_key_id: id,
      address,
      key_fingerprint: getKeyFingerprint(agent.publicKey),
      ...(agent.waiting?.contested !== undefined && { contested: agent.waiting.contested }),
    }
    events.emit({ type, subject, tenantId, data, id: deriveEventId(type, getEnrollmentId(entry)) })
    const logFields = { agent: key, 'join-key-id': id, 'client-ip': address }
    const log = logger.child('enrollment')
    if (replacedPublicKey === undefined) log.info('agent enrolled', logFields)
    else log.warn('agent enrolled again with a new key pair', logFields)
  }
}
