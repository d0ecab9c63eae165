import { setTimeout as pause } from 'node:timers/promises'
import { reachableIds } from '../../../rpc/gather.ts'
import { describeError } from '../../../../std/errors.ts'
import type { NodeServices } from '../../feature.ts'
import { HAS_CHALLENGE } from '../calls.ts'
import type { Challenge, ChallengeSolver } from '../protocol/challenge-solver.ts'
import { CHALLENGE, challengeKey } from '../records.ts'
import type { ChallengeType } from '../settings.ts'

/** When the record of a challenge expires if nobody cleans it up. Validation takes less time. */
const KEPT_MS = 600_000
/** How long to wait for all nodes. It includes the time that gossip needs to give up a dead one. */
const CONFIRM_TIMEOUT_MS = 20_000
const CHECK_MS = 200

type Services = Pick<NodeServices, 'records' | 'calls' | 'table'>

/**
 * Publishes the responses to challenges as shared records, for the ports and the name server. The
 * authority's request may reach any process of any node, so all must have the response before it is
 * asked to validate.
 *
 * A node confirms that it holds the record, and not that it has a port for the challenge. So a node
 * without a name server, such as one of 0.3.0, holds up no order: it gives resolvers no answer, and
 * so no wrong one.
 */
export class RecordSolver implements ChallengeSolver {
  readonly type: ChallengeType
  private readonly node: Services

  constructor(type: RecordSolver['type'], node: Services) {
    this.type = type
    this.node = node
  }

  /** Resolves when every reachable node has confirmed that all its processes have the record. */
  async present(challenge: Challenge, signal: AbortSignal): Promise<void> {
    await this.write(challenge, Date.now() + KEPT_MS)
    const untilMs = performance.now() + CONFIRM_TIMEOUT_MS
    for (;;) {
      const [problem] = await this.unconfirmed(challenge)
      if (problem === undefined) return
      if (performance.now() > untilMs) throw new Error(problem)
      await pause(CHECK_MS, undefined, { signal, ref: false })
    }
  }

  /** Lets the record expire now. A deletion would be kept by all nodes for 30 days. */
  async cleanUp(challenge: Challenge): Promise<void> {
    await this.write(challenge, Date.now())
  }

  private async write(challenge: Challenge, endMs: number): Promise<void> {
    const { name, keyAuthorization } = challenge
    await this.node.records.put(CHALLENGE, this.keyOf(challenge), { name, keyAuthorization }, endMs)
  }

  /** One message for each reachable node that has not confirmed the record. */
  private async unconfirmed(challenge: Challenge): Promise<string[]> {
    const { calls, table } = this.node
    const body = { key: this.keyOf(challenge), keyAuthorization: challenge.keyAuthorization }
    const problems = reachableIds(table).map(async (id) => {
      try {
        return (await calls.call(id, HAS_CHALLENGE, body)) ? [] : [`the node ${id} has not got it`]
      } catch (error) {
        return [`the node ${id} has not confirmed it: ${describeError(error)}`]
      }
    })
    return (await Promise.all(problems)).flat()
  }

  private keyOf({ name, token }: Challenge): string {
    return challengeKey(this.type, this.type === 'tls-alpn-01' ? name : token)
  }
}
