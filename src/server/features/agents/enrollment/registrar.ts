import { describeError } from '#std/errors.ts'
import { shapeValidator } from '#std/shape.ts'
import { type CallHandler, defineCall, createCallHandler } from '../../../cluster/rpc/call.ts'
import { RecordError } from '../../../state/records/store/record-set.ts'
import type { ServerConfig } from '../../../settings.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import {
  type EnrollmentRequest,
  createTemporaryRejection,
  type EnrollmentRejection,
} from './admission.ts'
import { EnrollmentLedger } from './enrollment-ledger.ts'
import type { EnrolledAgent, AgentIndex } from './agent-index.ts'

/**
 * Prevents forwarding loops between nodes that disagree about which node is the registrar. An
 * enrollment RPC first goes to the local primary process, which forwards it to the registrar with
 * `hops: 1`. An RPC is never forwarded twice.
 */
interface HopCount {
  readonly hops?: number | undefined
}

/**
 * Returned when the registrar's clock is too skewed to check join key expiry. The forwarding node
 * then tries to process the enrollment itself.
 */
interface ClockSkewRejection extends EnrollmentRejection {
  readonly hasWrongClock: true
}

const parseEnrollmentRequest = shapeValidator({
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
export const ENROLL_CALL = defineCall<
  EnrollmentRequest & HopCount,
  EnrolledAgent | EnrollmentRejection | ClockSkewRejection
>({
  name: 'agents.enroll',
  parse: (body) => parseEnrollmentRequest(body) as (EnrollmentRequest & HopCount) | undefined,
  needsSecret: true,
  merge: 'primary',
})

export const ENROLL_TIMEOUT_MS = 20_000
/**
 * The maximum number of queued enrollment requests. Set to half of a node's RPC concurrency limit,
 * because each queued request may occupy an RPC slot and the record writes need slots too.
 */
const QUEUE_LENGTH_MAX = 128

const NO_QUORUM_REJECTION = createTemporaryRejection(
  503,
  'this node reaches no majority of its cluster, so it enrolls no new agent',
)

const CLOCK_SKEW_REJECTION: ClockSkewRejection = {
  ...createTemporaryRejection(503, 'the clock of this node is wrong, so it enrolls no new agent'),
  hasWrongClock: true,
}

export const NEEDS_STORAGE_MESSAGE =
  'enrollment needs state_dir or state_url: without them, a restart would lock all agents out'

export function hasDurableStorage({ stateDir, stateUrl }: ServerConfig): boolean {
  return stateDir !== '' || stateUrl.isSet
}

interface QueuedRequest {
  readonly request: EnrollmentRequest
  readonly resolve: (outcome: EnrolledAgent | EnrollmentRejection) => void
}

/**
 * Queues all of the cluster's enrollments on the oldest node (the registrar), and passes them to
 * the ledger in batches. Every primary process has a Registrar object, but on other nodes it only
 * forwards requests.
 *
 * The single registrar is only an optimization that avoids contention. The ledger guarantees
 * correctness. If a request cannot be processed, the agent gets a 503 with Retry-After and retries.
 * If the registrar's clock is skewed, each node processes the requests that it receives.
 */
export class Registrar {
  readonly handlers: readonly CallHandler[]
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly agentIndex: AgentIndex
  private readonly ledger: EnrollmentLedger
  private readonly queue: QueuedRequest[] = []

  constructor(node: NodeServices, primary: PrimaryServices, agentIndex: AgentIndex) {
    this.node = node
    this.primary = primary
    this.agentIndex = agentIndex
    this.ledger = new EnrollmentLedger(node, agentIndex)
    this.handlers = [
      createCallHandler(ENROLL_CALL, async (request) => {
        const outcome = await this.route(request)
        return 'error' in outcome ? { message: outcome.error, ...outcome } : outcome
      }),
    ]
  }

  /** Whether this node believes that it is the cluster's registrar. */
  get isRegistrar(): boolean {
    return this.nodeId === this.node.nodeId
  }

  private get nodeId(): string {
    return this.primary.nodeOrder.coordinatorId
  }

  private async route({ hops = 0, ...request }: EnrollmentRequest & HopCount) {
    const refusal = this.ledger.getAwaitingApprovalRejection(request)
    if (refusal !== undefined) return refusal
    if (this.isRegistrar) return this.enroll(request)
    if (hops > 0) return createUnavailableRefusal('another node takes over the enrollments')
    const body = { ...request, hops: 1 }
    const outcome = await this.node.calls.call(this.nodeId, ENROLL_CALL, body, ENROLL_TIMEOUT_MS)
    return 'hasWrongClock' in outcome ? this.enroll(request) : outcome
  }

  private async enroll(request: EnrollmentRequest): Promise<EnrolledAgent | EnrollmentRejection> {
    if (this.queue.length >= QUEUE_LENGTH_MAX)
      return createUnavailableRefusal('too many agents enroll at once')
    return new Promise((resolve) => {
      if (this.queue.push({ request, resolve }) === 1) void this.processQueue()
    })
  }

  /**
   * Processes the queued enrollment requests. A request stays in the queue until it has a result,
   * so a non-empty queue means that this loop is running and must not be started again.
   */
  private async processQueue(): Promise<void> {
    const { queue, agentIndex } = this
    while (queue.length > 0) {
      for (const refusal of await this.decide(queue.map(({ request }) => request))) {
        const { request, resolve } = queue.shift() as QueuedRequest
        resolve(
          refusal ??
            agentIndex.findByPublicKey(request.publicKey) ??
            createUnavailableRefusal('try again'),
        )
      }
    }
  }

  private async decide(requests: readonly EnrollmentRequest[]) {
    const { config, records } = this.node
    if (!hasDurableStorage(config))
      return requests.map(() => createUnavailableRefusal(NEEDS_STORAGE_MESSAGE))
    // Do not enroll with a skewed clock. A clock that runs ahead would treat a valid join key as
    // expired, and the agent would give up.
    if ((await records.getClusterTime()).status === 'far-off')
      return requests.map(() => CLOCK_SKEW_REJECTION)
    return this.ledger.enroll(requests).catch((error: unknown) => {
      const lacksQuorum = error instanceof RecordError && error.code === 'minority'
      if (lacksQuorum) return requests.map(() => NO_QUORUM_REJECTION)
      const logFields = { agents: requests.length, reason: describeError(error) }
      this.node.logger
        .child('enrollment')
        .warn('failed to process enrollments; agents will retry', logFields)
      return requests.map(() =>
        createUnavailableRefusal('the nodes cannot store an enrollment now'),
      )
    })
  }
}

function createUnavailableRefusal(error: string): EnrollmentRejection {
  return createTemporaryRejection(503, error)
}
