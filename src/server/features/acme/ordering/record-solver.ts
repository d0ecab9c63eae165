import { setTimeout as pause } from 'node:timers/promises'
import { reachableIds } from '../../../cluster/rpc/gather.ts'
import { describeError } from '#std/errors.ts'
import type { NodeServices } from '../../feature.ts'
import { HAS_CHALLENGE_CALL } from '../calls.ts'
import type { Challenge, ChallengeSolver } from '../protocol/challenge-solver.ts'
import { CHALLENGE_RECORD, getChallengeRecordKey } from '../records.ts'
import type { ChallengeType } from '../settings.ts'

/** The TTL of a challenge record, in case cleanup never runs. Longer than any validation takes. */
const CHALLENGE_TTL_MS = 600_000
/**
 * How long to wait for all nodes to confirm that they have the challenge. Long enough for gossip to
 * detect a dead node.
 */
const CONFIRM_TIMEOUT_MS = 20_000
const POLL_INTERVAL_MS = 200

type SolverServices = Pick<NodeServices, 'records' | 'calls' | 'table'>

/**
 * Publishes challenge responses as replicated records, which the ports and the name server then
 * serve. The CA's validation request may reach any process on any node, so every process must have
 * the response before validation is requested.
 *
 * A node only confirms that it has the record, not that it serves that challenge type. A node
 * without a name server therefore does not block an order. This is safe,
 * because such a node never answers DNS queries.
 */
export class RecordSolver implements ChallengeSolver {
  readonly type: ChallengeType
  private readonly node: SolverServices

  constructor(type: RecordSolver['type'], node: SolverServices) {
    this.type = type
    this.node = node
  }

  /** Resolves when every reachable node has confirmed that all its processes have the record. */
  async present(challenge: Challenge, signal: AbortSignal): Promise<void> {
    await this.write(challenge, Date.now() + CHALLENGE_TTL_MS)
    const deadlineMs = performance.now() + CONFIRM_TIMEOUT_MS
    for (;;) {
      const [firstProblem] = await this.findUnconfirmedNodes(challenge)
      if (firstProblem === undefined) return
      if (performance.now() > deadlineMs) throw new Error(firstProblem)
      await pause(POLL_INTERVAL_MS, undefined, { signal, ref: false })
    }
  }

  /**
   * Expires the record instead of deleting it, since a delete would leave a tombstone on every node
   * for 30 days.
   */
  async cleanUp(challenge: Challenge): Promise<void> {
    await this.write(challenge, Date.now())
  }

  private async write(challenge: Challenge, expiresAtMs: number): Promise<void> {
    const { name, keyAuthorization } = challenge
    await this.node.records.put(
      CHALLENGE_RECORD,
      this.getRecordKey(challenge),
      { name, keyAuthorization },
      expiresAtMs,
    )
  }

  /** Returns an error message for each reachable node that has not confirmed the record. */
  private async findUnconfirmedNodes(challenge: Challenge): Promise<string[]> {
    const { calls, table } = this.node
    const body = { key: this.getRecordKey(challenge), keyAuthorization: challenge.keyAuthorization }
    const problems = reachableIds(table).map(async (id) => {
      try {
        return (await calls.call(id, HAS_CHALLENGE_CALL, body))
          ? []
          : [`node ${id} has not received the challenge`]
      } catch (error) {
        return [`node ${id} has not confirmed the challenge: ${describeError(error)}`]
      }
    })
    return (await Promise.all(problems)).flat()
  }

  private getRecordKey({ name, token }: Challenge): string {
    return getChallengeRecordKey(this.type, this.type === 'tls-alpn-01' ? name : token)
  }
}
