import { setTimeout as pause } from 'node:timers/promises'
import { reachableIds } from '../../../calls/gather.ts'
import { describeError } from '../../../../std/errors.ts'
import type { NodeServices } from '../../feature.ts'
import { HAS_CHALLENGE } from '../calls.ts'
import type { Challenge, ChallengeSolver } from '../protocol/challenge-solver.ts'
import { CHALLENGE, challengeKey } from '../records.ts'

/** Longer than an authority may take to validate. */
const KEPT_MS = 600_000
/** Gossip needs some of this to find that a node which does not respond is dead. */
const SPREAD_MS = 20_000
const CHECK_MS = 200

type Services = Pick<NodeServices, 'records' | 'calls' | 'table'>

/** Publishes challenges as records: the authority may ask any process of any node. */
export class RecordSolver implements ChallengeSolver {
  readonly type: 'http-01' | 'tls-alpn-01'
  private readonly node: Services

  constructor(type: RecordSolver['type'], node: Services) {
    this.type = type
    this.node = node
  }

  /** Resolves when every node in reach has confirmed the record for all its workers. */
  async present(challenge: Challenge, signal: AbortSignal): Promise<void> {
    await this.write(challenge, Date.now() + KEPT_MS)
    const untilMs = performance.now() + SPREAD_MS
    for (;;) {
      const [lack] = await this.lacks(challenge)
      if (lack === undefined) return
      if (performance.now() > untilMs) throw new Error(lack)
      await pause(CHECK_MS, undefined, { signal, ref: false })
    }
  }

  /** Lets the record end: a deletion would be kept for a month. */
  async cleanUp(challenge: Challenge): Promise<void> {
    await this.write(challenge, Date.now())
  }

  private async write(challenge: Challenge, endMs: number): Promise<void> {
    const { name, keyAuthorization } = challenge
    await this.node.records.put(CHALLENGE, this.keyOf(challenge), { name, keyAuthorization }, endMs)
  }

  private async lacks(challenge: Challenge): Promise<string[]> {
    const { calls, table } = this.node
    const body = { key: this.keyOf(challenge), keyAuthorization: challenge.keyAuthorization }
    const lacks = reachableIds(table).map(async (id) => {
      try {
        return (await calls.call(id, HAS_CHALLENGE, body)) ? [] : [`the node ${id} has not got it`]
      } catch (error) {
        return [`the node ${id} has not confirmed it: ${describeError(error)}`]
      }
    })
    return (await Promise.all(lacks)).flat()
  }

  private keyOf({ name, token }: Challenge): string {
    return challengeKey(this.type, this.type === 'http-01' ? token : name)
  }
}
