import { shaped } from '../../../../std/shape.ts'
import { eventId } from '../../../events/event-bus.ts'
import { defineRecordKind } from '../../../records/record-kind.ts'
import { RecordError } from '../../../records/record-set.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import { AGENT, splitAgentKey } from '../agent-record.ts'
import { admit, type Applicant, type Refusal } from './admission.ts'
import { CLEARED, findJoinKey } from './join-key.ts'
import { type Enrolled, enrollmentId, type Roster } from './roster.ts'

/** An accepted enrollment. It is finished once its AGENT record has been written. */
interface Entry extends Enrolled {
  readonly address: string
}

/** The value of the ledger: the enrollments that were accepted last, and the deciding node. */
interface Batch {
  readonly nodeId: string
  readonly entries: readonly Entry[]
}

const parseBatch = shaped({ nodeId: 'text', entries: 'list' })
const parseEntry = shaped({ key: 'text', agent: 'object', address: 'text' })

/** The ledger is a single record, with the key `last`. */
export const ENROLLMENT_LEDGER = defineRecordKind<Batch>({
  name: 'enrollment-ledger',
  parse: (value) => {
    const isValid = parseBatch(value)?.entries.every((one) => AGENT.parse(parseEntry(one)?.agent))
    return isValid === true ? (value as Batch) : undefined
  },
  budget: 1,
})

/**
 * How long a batch stays in the ledger. It must expire before the CLEARED record of any of its
 * agents (a day or more), or the entry of a cleared agent would look unfinished and be written
 * again. An entry that expires unfinished does no harm: its agent was never told that it is
 * enrolled.
 */
const KEPT_MS = 3_600_000
/** A batch of this size takes no further entry, so that it always fits in a record. */
const BATCH_BYTES = 32_768
/** How often `enroll` tries the swap before it gives up. */
const ROUNDS_MAX = 5

/** For each applicant that was decided, in order: its refusal, or undefined if it is enrolled. */
type Outcomes = readonly (Refusal | undefined)[]

/**
 * Decides enrollments so that no name, endpoint or use of a join key is given away twice.
 *
 * A decision depends on all AGENT records, but compare-and-set covers only one record. So every
 * enrollment first goes through one record, the ledger, which works as a write-ahead log with room
 * for one batch:
 *
 *     read the ledger ─▶ finish its batch ─▶ decide ─▶ swap in the new batch ─▶ finish it
 *
 * To finish a batch is to write the AGENT record of each entry. Any node may do that, any number of
 * times. A node decides only when the previous batch is finished, so it sees all earlier
 * enrollments.
 *
 * - If two nodes decide at once, one swap fails. That node finishes the other's batch and decides
 *   again.
 * - If a node crashes before its swap, nothing has happened. If it crashes after the swap, the next
 *   node that enrolls an agent finishes the batch. The agent asks again and finds itself enrolled.
 * - In a partition, only the side with the database or a majority can read or swap the ledger.
 */
export class EnrollmentLedger {
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly roster: Roster

  constructor(node: NodeServices, primary: PrimaryServices, roster: Roster) {
    this.node = node
    this.primary = primary
    this.roster = roster
  }

  /**
   * Decides for as many applicants as fit in one batch, from the start of the list. Resolves when
   * the accepted ones have their records. Rejects when a write or a call fails, or when other nodes
   * keep winning the swap; a batch that is in the ledger by then still counts.
   */
  async enroll(applicants: readonly Applicant[]): Promise<Outcomes> {
    const { records, nodeId } = this.node
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const ledger = await records.readForSwap(ENROLLMENT_LEDGER, 'last')
      const { value: last, nowMs } = ledger
      if (last?.nodeId !== nodeId) await this.catchUpWithOlder()
      await this.finish(last?.entries ?? [])
      if (last?.entries.some((entry) => this.isUnfinished(entry)) === true) continue
      const { outcomes, entries } = this.decide(applicants, nowMs)
      if (entries.length === 0) return outcomes
      const batch = { value: { nodeId, entries }, expiresAtMs: nowMs + KEPT_MS }
      if ((await ledger.swap(batch)) === undefined) continue
      await this.finish(entries)
      return outcomes
    }
    throw new RecordError('not-confirmed', 'another node enrolls agents at the same time')
  }

  /** Applies `admit` to one applicant after the other. A known key pair needs no new entry. */
  private decide(applicants: readonly Applicant[], nowMs: number) {
    const { roster, node } = this
    const usesOf = roster.usesOfJoinKeys(node.records)
    const outcomes: (Refusal | undefined)[] = []
    const entries: Entry[] = []
    let byteLength = 0
    for (const applicant of applicants) {
      if (byteLength >= BATCH_BYTES) break
      const outcome =
        roster.withPublicKey(applicant.publicKey) === undefined
          ? admit(applicant, { roster, joinKey: this.joinKeyOf(applicant), usesOf, nowMs })
          : undefined
      outcomes.push(outcome !== undefined && 'error' in outcome ? outcome : undefined)
      if (outcome === undefined || 'error' in outcome) continue
      entries.push({ ...outcome, address: applicant.address })
      byteLength += Buffer.byteLength(JSON.stringify(entries.at(-1)))
      // The following applicants must see this agent. It leaves the roster again below, and returns
      // when its record is written.
      roster.set(outcome.key, outcome.agent)
    }
    for (const { key } of entries) roster.set(key, undefined)
    return { outcomes, entries }
  }

  /** Undefined if the join key is unknown, or if its tenant was deleted or replaced. */
  private joinKeyOf({ joinKeyHash = '' }: Applicant) {
    const { records, tenants } = this.node
    const key = findJoinKey(records, joinKeyHash)
    if (key === undefined || key.tenantId === '') return key
    const { tenantId: id, tenantIncarnation } = key
    return tenants.get(id) && !tenants.isReplaced(id, tenantIncarnation) ? key : undefined
  }

  /**
   * Whether the AGENT record is still to be written. A cleared agent must not come back, even if
   * the clock has just jumped past the end of its mark.
   */
  private isUnfinished(entry: Entry): boolean {
    const isCleared = this.node.records.has(CLEARED, enrollmentId(entry))
    return !isCleared && this.roster.get(entry.key) === undefined
  }

  /** Writes the missing AGENT records. The node whose write succeeds reports the enrollment. */
  private async finish(entries: readonly Entry[]): Promise<void> {
    const { records, events, logger } = this.node
    const write = async (entry: Entry): Promise<void> => {
      const { key, agent, address } = entry
      const create = () => (this.isUnfinished(entry) ? { value: agent } : undefined)
      if ((await records.compareAndSet(AGENT, key, create)) === undefined) return
      const { tenantId, name } = splitAgentKey(key)
      const data = { state: agent.state, join_key_id: agent.joinKeyId, address }
      const id = eventId('agent.enrolled', enrollmentId(entry))
      events.emit({ type: 'agent.enrolled', subject: name, tenantId, data, id })
      const about = { agent: key, 'join-key-id': agent.joinKeyId, 'client-ip': address }
      logger.child('enrollment').info('agent enrolled', about)
    }
    await Promise.all(entries.filter((entry) => this.isUnfinished(entry)).map(write))
  }

  /** Nodes before 0.4.0 enroll without a majority, so only they may have all of their agents. */
  private async catchUpWithOlder(): Promise<void> {
    const { records, table } = this.node
    if (this.primary.database !== undefined) return
    const isOlder = (id: string) => table.node(id)?.features.has('votes') === false
    const older = this.primary.order.peers().filter(isOlder)
    await Promise.all(older.map(async (id) => records.catchUp(id)))
  }
}
