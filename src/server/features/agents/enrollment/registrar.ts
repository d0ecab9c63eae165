import { describeError } from '../../../../std/errors.ts'
import { shaped } from '../../../../std/shape.ts'
import { type CallHandler, defineCall, handler, noBody } from '../../../rpc/call.ts'
import { RecordError } from '../../../records/record-set.ts'
import type { ServerConfig } from '../../../settings.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import { type Applicant, temporaryRefusal, type Refusal } from './admission.ts'
import { EnrollmentLedger } from './enrollment-ledger.ts'
import type { Enrolled, Roster } from './roster.ts'

/**
 * An enrollment RPC first goes to the local node's primary process, which forwards it to the
 * registrar with `hops: 1`. It is never forwarded twice, so it cannot loop between nodes that
 * disagree about which one is the registrar.
 */
interface Forwarded {
  readonly hops?: number | undefined
}

/**
 * Returned when the registrar's clock is too skewed to check join key expiry. The forwarding node
 * may still be able to decide.
 */
interface WrongClock extends Refusal {
  readonly hasWrongClock: true
}

const parseApplicant = shaped({
  name: 'text',
  publicKey: 'text',
  joinKeyHash: 'text?',
  address: 'text',
  platform: 'text?',
  receipt: 'object?',
  approved: 'text?',
  hops: 'integer?',
})

/**
 * RPC that asks the registrar to enroll an agent. Returns the existing enrollment for a known key
 * pair.
 */
export const ENROLL = defineCall<Applicant & Forwarded, Enrolled | Refusal | WrongClock>({
  name: 'agents.enroll',
  parse: (body) => parseApplicant(body) as (Applicant & Forwarded) | undefined,
  needsSecret: true,
  merge: 'primary',
})

/**
 * 0.3.0 nodes report each issued token to the registrar. The RPC is accepted for compatibility and
 * ignored.
 */
const TOKEN_ISSUED = defineCall<null, null>({
  name: 'agents.sighted',
  parse: noBody,
  needsSecret: true,
  merge: 'primary',
})

export const ENROLL_TIMEOUT_MS = 20_000
/**
 * The maximum number of queued requests. Each may occupy an RPC slot, so this is half of a node's
 * RPC concurrency limit: the writes that these requests wait for need RPC slots too.
 */
const WAITING_MAX = 128

const MINORITY = temporaryRefusal(
  503,
  'this node reaches no majority of its cluster, so it enrolls no new agent',
)

const WRONG_CLOCK: WrongClock = {
  ...temporaryRefusal(503, 'the clock of this node is wrong, so it enrolls no new agent'),
  hasWrongClock: true,
}

export const NEEDS_STORAGE =
  'enrollment needs state_dir or state_url: without them, a restart would lock all agents out'

export function hasDurableStorage({ stateDir, stateUrl }: ServerConfig): boolean {
  return stateDir !== '' || stateUrl.isSet
}

interface Waiting {
  readonly applicant: Applicant
  readonly resolve: (outcome: Enrolled | Refusal) => void
}

/**
 * Queues all of the cluster's enrollments on one node, the oldest, and passes them to the ledger in
 * batches. Every primary process has a Registrar, but those on other nodes only forward.
 *
 * Using a single node merely avoids contention on the ledger; correctness comes from the ledger
 * itself. Whenever no decision is possible, the agent gets a 503 with Retry-After and retries. If
 * the registrar's clock is skewed, each node decides the requests that it receives.
 */
export class Registrar {
  readonly handlers: readonly CallHandler[]
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly roster: Roster
  private readonly ledger: EnrollmentLedger
  private readonly waiting: Waiting[] = []

  constructor(node: NodeServices, primary: PrimaryServices, roster: Roster) {
    this.node = node
    this.primary = primary
    this.roster = roster
    this.ledger = new EnrollmentLedger(node, primary, roster)
    this.handlers = [
      handler(ENROLL, async ({ hops = 0, ...applicant }) => {
        const refusal = this.ledger.recall(applicant)
        if (refusal !== undefined) return refusal
        if (this.isThisNode) return this.enroll(applicant)
        if (hops > 0) return unavailable('another node takes over the enrollments')
        const forwarded = { ...applicant, hops: 1 }
        const outcome = await node.calls.call(this.nodeId, ENROLL, forwarded, ENROLL_TIMEOUT_MS)
        return 'hasWrongClock' in outcome ? this.enroll(applicant) : outcome
      }),
      handler(TOKEN_ISSUED, () => null),
    ]
  }

  /** Whether this node believes that it is the cluster's registrar. */
  get isThisNode(): boolean {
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

  /**
   * Drains the queue. A request stays queued until it has an outcome, so the queue is empty only
   * while this loop is not running, and `enroll` never starts a second loop.
   */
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
    const { config, records } = this.node
    if (!hasDurableStorage(config)) return applicants.map(() => unavailable(NEEDS_STORAGE))
    // A clock that runs ahead would treat a valid join key as expired, and the agent would give up.
    if ((await records.time()).status === 'far-off') return applicants.map(() => WRONG_CLOCK)
    return this.ledger.enroll(applicants).catch((error: unknown) => {
      const isMinority = error instanceof RecordError && error.code === 'minority'
      if (isMinority) return applicants.map(() => MINORITY)
      const about = { agents: applicants.length, reason: describeError(error) }
      this.node.logger.child('enrollment').warn('enrollments not decided; agents retry', about)
      return applicants.map(() => unavailable('the nodes cannot store an enrollment now'))
    })
  }
}

function unavailable(error: string): Refusal {
  return temporaryRefusal(503, error)
}
