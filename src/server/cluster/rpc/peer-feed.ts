import { errorCode } from '#std/errors.ts'
import { SYSTEM_TIMERS, type Timers } from '#io/net/loop/timers.ts'
import { type Calls, type CallHandler, type Call, defineCall, createCallHandler } from './call.ts'
import type { NodeOrder } from './node-order.ts'

interface PeerFeedOptions {
  readonly calls: Calls
  /** The name of the RPC that carries the messages. */
  readonly name: string
  readonly nodeOrder: Pick<NodeOrder, 'peers' | 'unreachablePeers' | 'mayRejoin'>
  /** Handles a message from a peer. The message has not been validated. */
  readonly onMessage: (message: unknown) => void
  readonly timers?: Timers
}

/** The maximum queue length per peer. Beyond it, the oldest messages are dropped. */
const QUEUE_LENGTH_MAX = 10_000

/** The maximum number of messages per RPC, which keeps it well below the size limit. */
const MESSAGES_PER_BATCH_MAX = 500

/**
 * The RPC error codes that are retried: the request did not reach the peer, or the response was
 * lost.
 */
const RETRYABLE_CODES: ReadonlySet<string> = new Set(['unknown-node', 'lost', 'timeout'])

const RETRY_MS = 1_000
const TIMEOUT_MS = 5_000

/**
 * Broadcasts messages to all peers, in order per peer. Messages sent while an RPC is in flight are
 * batched into the next one:
 *
 *     send(a) ─▶ call [a]      send(b), send(c) ─▶ … call [a] is done ─▶ call [b, c]
 *
 * An unreachable peer receives its messages when it comes back. Delivery is at least once: a
 * message is resent if the response to its RPC was lost.
 */
export class PeerFeed<Message> {
  readonly handler: CallHandler
  private readonly options: PeerFeedOptions
  private readonly call: Call<readonly unknown[], void>
  private readonly queues = new Map<string, Message[]>()

  constructor(options: PeerFeedOptions) {
    const { name, onMessage } = options
    this.options = options
    const parse = (body: unknown) => (Array.isArray(body) ? body : undefined)
    this.call = defineCall({ name, parse, merge: 'primary' })
    this.handler = createCallHandler(this.call, (messages) =>
      messages.forEach((message) => onMessage(message)),
    )
  }

  /** Whether any peer that has not left still has undelivered messages. */
  get isBusy(): boolean {
    return [...this.queues.keys()].some((nodeId) => this.options.nodeOrder.mayRejoin(nodeId))
  }

  /** Whether no message is still queued or in flight for a reachable peer. */
  get isReplicated(): boolean {
    return !this.options.nodeOrder.peers().some((nodeId) => this.queues.has(nodeId))
  }

  send(message: Message): void {
    const { nodeOrder } = this.options
    const nodeIds = [...this.queues.keys(), ...nodeOrder.peers(), ...nodeOrder.unreachablePeers()]
    for (const nodeId of new Set(nodeIds)) {
      const queue = this.queues.get(nodeId)
      if (queue === undefined) void this.drainQueue(nodeId, [message])
      else if (queue.push(message) > QUEUE_LENGTH_MAX) queue.shift()
    }
  }

  /** Drains a peer's queue, including messages added in the meantime. */
  private async drainQueue(nodeId: string, queue: Message[]): Promise<void> {
    const { calls, nodeOrder, timers = SYSTEM_TIMERS } = this.options
    this.queues.set(nodeId, queue)
    while (queue.length > 0) {
      const batch = queue.splice(0, MESSAGES_PER_BATCH_MAX)
      try {
        await calls.call(nodeId, this.call, batch, TIMEOUT_MS)
      } catch (error) {
        // Do not retry a batch that the peer rejected, since it would be rejected again.
        if (!RETRYABLE_CODES.has(errorCode(error) ?? '')) continue
        if (!nodeOrder.mayRejoin(nodeId)) break
        queue.unshift(...batch)
        await timers.wait(RETRY_MS)
      }
    }
    this.queues.delete(nodeId)
  }
}
