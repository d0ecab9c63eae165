import { type ClusterNode, reportedStatus } from '../../../../cluster/node.ts'
import { describeError } from '../../../../std/errors.ts'
import { shaped } from '../../../../std/shape.ts'
import { type CallHandler, defineCall, handler } from '../../../calls/call.ts'
import type { ServerConfig } from '../../../settings.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import { type Applicant, passingRefusal, type Refusal } from './admission.ts'
import { Ledger } from './ledger.ts'
import type { Enrolled, Roster } from './roster.ts'
import { type Sighting, Sightings } from './sightings.ts'

/** A call that the primary process of a node passes on to the registrar, once. */
interface Passed {
  readonly hops?: number | undefined
}

export const ENROLL = defineCall<Applicant & Passed, Enrolled | Refusal>({
  name: 'agents.enroll',
  parse: shaped({
    name: 'text',
    publicKey: 'text',
    joinKeyHash: 'text?',
    address: 'text',
    hops: 'integer?',
  }),
  needsSecret: true,
  merge: 'primary',
})

/** An agent got a token. */
export const SIGHTED = defineCall<Sighting & Passed, null>({
  name: 'agents.sighted',
  parse: shaped({ key: 'text', machine: 'text', address: 'text', hops: 'integer?' }),
  needsSecret: true,
  merge: 'primary',
})

const ENROLL_MS = 20_000
/** Half of the calls that a node responds to at once: records travel by calls, too. */
const WAITING_MAX = 128

export const NEEDS_STORAGE =
  'enrollment needs state_dir or state_url: without them, a restart would lock all agents out'

export function hasLastingStorage({ stateDir, stateUrl }: ServerConfig): boolean {
  return stateDir !== '' || stateUrl.isSet
}

interface Waiting {
  readonly applicant: Applicant
  readonly resolve: (outcome: Enrolled | Refusal) => void
}

/**
 * The oldest node decides all enrollments, one batch after the other, so that nodes rarely compete
 * for the ledger. It also hears of all tokens, and so notices an identity on two machines.
 */
export class Registrar {
  readonly handlers: readonly CallHandler[]
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly roster: Roster
  private readonly ledger: Ledger
  private readonly waiting: Waiting[] = []

  constructor(node: NodeServices, primary: PrimaryServices, roster: Roster) {
    this.node = node
    this.primary = primary
    this.roster = roster
    this.ledger = new Ledger(node, primary, roster)
    const sightings = new Sightings(node)
    this.handlers = [
      handler(ENROLL, async ({ hops = 0, ...applicant }) => {
        if (this.isHere) return this.enroll(applicant)
        if (hops > 0) return unavailable('another node takes over the enrollments')
        return node.calls.call(this.nodeId, ENROLL, { ...applicant, hops: 1 }, ENROLL_MS)
      }),
      handler(SIGHTED, async ({ hops = 0, ...sighting }) => {
        if (this.isHere) sightings.note(sighting, performance.now())
        else if (hops === 0) await node.calls.call(this.nodeId, SIGHTED, { ...sighting, hops: 1 })
        return null
      }),
    ]
  }

  get isHere(): boolean {
    return this.nodeId === this.node.nodeId
  }

  private get nodeId(): string {
    return this.primary.order.firstWith('enrolls-agents')
  }

  private async enroll(applicant: Applicant): Promise<Enrolled | Refusal> {
    if (this.waiting.length >= WAITING_MAX) return unavailable('too many agents enroll at once')
    return new Promise((resolve) => {
      if (this.waiting.push({ applicant, resolve }) === 1) void this.work()
    })
  }

  /** Applicants stay in the list until they have their outcome, so one loop runs at a time. */
  private async work(): Promise<void> {
    const { waiting, roster } = this
    while (waiting.length > 0) {
      for (const refusal of await this.decide(waiting.map(({ applicant }) => applicant))) {
        const { applicant, resolve } = waiting.shift() as Waiting
        resolve(refusal ?? roster.withPublicKey(applicant.publicKey) ?? unavailable('try again'))
      }
    }
  }

  private async decide(applicants: readonly Applicant[]) {
    const doubt = this.doubt()
    if (doubt !== undefined) return applicants.map(() => unavailable(doubt))
    return this.ledger.enroll(applicants).catch((error: unknown) => {
      const about = { agents: applicants.length, reason: describeError(error) }
      this.node.logger.child('enrollment').warn('enrollments not decided; agents retry', about)
      return applicants.map(() => unavailable('the nodes cannot store an enrollment now'))
    })
  }

  /** Why this node must not decide now. A database decides for both sides of a partition. */
  private doubt(): string | undefined {
    const { node, primary } = this
    if (!hasLastingStorage(node.config)) return NEEDS_STORAGE
    if (!this.isHere) return 'another node takes over the enrollments'
    if (primary.database !== undefined) return undefined
    const isCutOff =
      primary.isDeaf() || primary.isUninformed() || !hasMajority([...node.table.nodes()])
    return isCutOff ? 'this node is cut off from its cluster' : undefined
  }
}

/** Whether most nodes are in reach. Of two equal sides, that with the lowest id wins. */
export function hasMajority(nodes: readonly ClusterNode[]): boolean {
  const members = nodes.filter((node) => reportedStatus(node) !== 'left')
  const [lowest] = members.toSorted((a, b) => (a.id < b.id ? -1 : 1))
  const lead = 2 * members.filter(({ status }) => status === 'reachable').length - members.length
  return lead > 0 || (lead === 0 && lowest?.status === 'reachable')
}

function unavailable(error: string): Refusal {
  return passingRefusal(503, error)
}
