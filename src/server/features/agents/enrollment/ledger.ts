import { shaped } from '../../../../std/shape.ts'
import { eventId } from '../../../events/event-bus.ts'
import { defineRecordKind } from '../../../records/record-kind.ts'
import { RecordError } from '../../../records/record-set.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import { AGENT, splitAgentKey } from '../agent-record.ts'
import { admit, type Applicant, type Refusal } from './admission.ts'
import { CLEARED, findJoinKey } from './join-key.ts'
import { type Enrolled, enrollmentId, type Roster } from './roster.ts'

interface Entry extends Enrolled {
  readonly address: string
}

/** The enrollments that were decided last, and the node that decided them. */
interface Batch {
  readonly nodeId: string
  readonly entries: readonly Entry[]
}

const parseBatch = shaped({ nodeId: 'text', entries: 'list' })
const parseEntry = shaped({ key: 'text', agent: 'object', address: 'text' })

export const LEDGER = defineRecordKind<Batch>({
  name: 'enrollment-ledger',
  parse: (value) => {
    const isValid = parseBatch(value)?.entries.every((one) => AGENT.parse(parseEntry(one)?.agent))
    return isValid === true ? (value as Batch) : undefined
  },
  budget: 1,
})

/** Less than a CLEARED record lasts. Nobody was told of an entry that is unfinished by then. */
const KEPT_MS = 3_600_000
/** With one more entry, a batch still fits in a record. */
const BATCH_BYTES = 32_768
const ROUNDS_MAX = 5

/** What became of the first applicants of a list. One that is enrolled has no refusal. */
type Outcomes = readonly (Refusal | undefined)[]

/**
 * Decides enrollments exactly, also when two nodes try at once or one is killed between two steps.
 *
 *     read the ledger ─▶ finish its batch ─▶ decide ─▶ compare and set the ledger ─▶ finish that
 *
 * Finishing writes the records of the agents. So whoever sets the ledger has decided with all
 * earlier enrollments in view, and the uses of a join key are the agents that name it.
 */
export class Ledger {
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly roster: Roster

  constructor(node: NodeServices, primary: PrimaryServices, roster: Roster) {
    this.node = node
    this.primary = primary
    this.roster = roster
  }

  /** Decides for as many applicants as fit in a batch. Rejects like a write or a call. */
  async enroll(applicants: readonly Applicant[]): Promise<Outcomes> {
    const { records, nodeId } = this.node
    // Each reading of the database brings all that other nodes wrote.
    let hasCaughtUp = this.primary.database !== undefined
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const seen: { last?: Batch | undefined; outcomes?: Outcomes; entries: Entry[] } = {
        entries: [],
      }
      const written = await records.compareAndSet(LEDGER, 'last', (last, nowMs) => {
        seen.last = last
        const isInView = hasCaughtUp || last?.nodeId === nodeId
        if (!isInView || last?.entries.some((entry) => this.isUnfinished(entry))) return undefined
        const { entries } = Object.assign(seen, this.decide(applicants, nowMs))
        if (entries.length === 0) return undefined
        return { value: { nodeId, entries }, expiresAtMs: nowMs + KEPT_MS }
      })
      const { last, outcomes, entries } = seen
      if (outcomes !== undefined && (written !== undefined || entries.length === 0)) {
        await this.finish(entries)
        return outcomes
      }
      if (!hasCaughtUp) await this.catchUp()
      hasCaughtUp = true
      await this.finish(last?.entries ?? [])
    }
    throw new RecordError('not-confirmed', 'another node enrolls agents at the same time')
  }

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
      // For the rest of this batch only.
      roster.set(outcome.key, outcome.agent)
    }
    for (const { key } of entries) roster.set(key, undefined)
    return { outcomes, entries }
  }

  private joinKeyOf({ joinKeyHash = '' }: Applicant) {
    const { records, tenants } = this.node
    const key = findJoinKey(records, joinKeyHash)
    if (key === undefined || key.tenantId === '') return key
    const { tenantId: id, tenantIncarnation } = key
    return tenants.get(id) && !tenants.isReplaced(id, tenantIncarnation) ? key : undefined
  }

  private isUnfinished(entry: Entry): boolean {
    const isCleared = this.node.records.get(CLEARED, enrollmentId(entry)) !== undefined
    return !isCleared && this.roster.get(entry.key) === undefined
  }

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

  /** Another node has decided before, and this one may have missed some of its writes. */
  private async catchUp(): Promise<void> {
    await Promise.all(this.primary.order.peers().map(async (id) => this.node.records.catchUp(id)))
  }
}
