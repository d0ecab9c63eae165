import { errorCode } from '../../std/errors.ts'
import { SYSTEM_TIMERS, type Timers } from '../../net/loop/timers.ts'
import { type Calls, type CallHandler, type Call, defineCall, handler } from './call.ts'
import type { NodeOrder } from './node-order.ts'

interface PeerFeedOptions {
  readonly calls: Calls
  /** The name of the call that carries the messages. */
  readonly name: string
  readonly order: Pick<NodeOrder, 'peers' | 'mayReturn'>
  /** Handles a message of another node, which may be malformed. */
  readonly received: (message: unknown) => void
  readonly timers?: Timers
}

/** Messages that wait for one node; the oldest ones are dropped beyond it. */
const WAITING_MAX = 10_000

/** Messages in one call: far below the limit of its bytes. */
const BATCH_MAX = 1_000

/** Codes of calls that did not reach the node, or whose response was lost. */
const LOST: ReadonlySet<string> = new Set(['unknown-node', 'lost', 'timeout'])

const RETRY_MS = 1_000
const TIMEOUT_MS = 5_000

/**
 * Sends messages to all other nodes, to each in order. A call carries what has come up during the
 * one before:
 *
 *     send(a) ─▶ call [a]      send(b), send(c) ─▶ … call [a] is done ─▶ call [b, c]
 *
 * A node that is out of reach gets its messages when it is back. A message may arrive twice, when
 * the response to its call was lost.
 */
export class PeerFeed<Message> {
  readonly handler: CallHandler
  private readonly options: PeerFeedOptions
  private readonly call: Call<readonly unknown[], void>
  private readonly queues = new Map<string, Message[]>()

  constructor(options: PeerFeedOptions) {
    const { name, received } = options
    this.options = options
    const parse = (body: unknown) => (Array.isArray(body) ? body : undefined)
    this.call = defineCall({ name, parse, merge: 'primary' })
    this.handler = handler(this.call, (messages) => messages.forEach((sent) => received(sent)))
  }

  /** Whether some nodes have not received everything yet, and have not left. */
  get isBusy(): boolean {
    return [...this.queues.keys()].some((nodeId) => this.options.order.mayReturn(nodeId))
  }

  send(message: Message): void {
    for (const nodeId of new Set([...this.queues.keys(), ...this.options.order.peers()])) {
      const waiting = this.queues.get(nodeId)
      if (waiting === undefined) void this.serve(nodeId, [message])
      else if (waiting.push(message) > WAITING_MAX) waiting.shift()
    }
  }

  /** Sends what waits for a node, and what is added meanwhile. */
  private async serve(nodeId: string, waiting: Message[]): Promise<void> {
    const { calls, order, timers = SYSTEM_TIMERS } = this.options
    this.queues.set(nodeId, waiting)
    while (waiting.length > 0) {
      const batch = waiting.splice(0, BATCH_MAX)
      try {
        await calls.call(nodeId, this.call, batch, TIMEOUT_MS)
      } catch (error) {
        // A node that refused the messages would refuse them again.
        if (!LOST.has(errorCode(error) ?? '')) continue
        if (!order.mayReturn(nodeId)) break
        waiting.unshift(...batch)
        await timers.wait(RETRY_MS)
      }
    }
    this.queues.delete(nodeId)
  }
}
