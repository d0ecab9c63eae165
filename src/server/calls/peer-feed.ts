import { errorCode } from '../../std/errors.ts'

/** The part of the calls between nodes that events use. */
export interface NodeCaller {
  handle(name: string, handler: (body: unknown) => unknown): void
  call(nodeId: string, name: string, body: unknown, timeoutMs?: number): Promise<unknown>
}

export interface PeerFeedOptions {
  readonly calls: NodeCaller
  /** The name of the call that carries the messages. */
  readonly name: string
  /** The nodes that get the messages from now on. */
  readonly peers: () => Iterable<string>
  /** Whether a node that was not reached may come back. */
  readonly mayReturn: (nodeId: string) => boolean
  /** Handles a message of another node, which may be malformed. */
  readonly received: (message: unknown) => void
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
  private readonly options: PeerFeedOptions
  private readonly queues = new Map<string, Message[]>()

  constructor(options: PeerFeedOptions) {
    this.options = options
    options.calls.handle(options.name, (body) => {
      for (const message of Array.isArray(body) ? body : []) options.received(message)
    })
  }

  /** Whether some nodes have not received everything yet, and have not left. */
  get isBusy(): boolean {
    return [...this.queues.keys()].some((nodeId) => this.options.mayReturn(nodeId))
  }

  send(message: Message): void {
    for (const nodeId of new Set([...this.queues.keys(), ...this.options.peers()])) {
      const waiting = this.queues.get(nodeId)
      if (waiting === undefined) void this.serve(nodeId, [message])
      else if (waiting.push(message) > WAITING_MAX) waiting.shift()
    }
  }

  /** Sends what waits for a node, and what is added meanwhile. */
  private async serve(nodeId: string, waiting: Message[]): Promise<void> {
    const { calls, name, mayReturn } = this.options
    this.queues.set(nodeId, waiting)
    while (waiting.length > 0) {
      const batch = waiting.splice(0, BATCH_MAX)
      try {
        await calls.call(nodeId, name, batch, TIMEOUT_MS)
      } catch (error) {
        // A node that refused the messages would refuse them again.
        if (!LOST.has(errorCode(error) ?? '')) continue
        if (!mayReturn(nodeId)) break
        waiting.unshift(...batch)
        await new Promise<void>((resolve) => void setTimeout(resolve, RETRY_MS).unref())
      }
    }
    this.queues.delete(nodeId)
  }
}
