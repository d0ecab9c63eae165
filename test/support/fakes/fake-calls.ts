import type { CallHandler, Calls } from '#server/cluster/rpc/call.ts'
import { NodeCallError } from '#server/cluster/rpc/node-calls.ts'

/** An in-memory RPC network. Calls are serialized as JSON and delivered immediately. */
export class FakeCalls {
  /** Calls from one node to another. */
  count = 0
  /** Nodes whose calls are lost, in both directions. */
  readonly cutOff = new Set<string>()
  private readonly nodes = new Map<string, readonly CallHandler[]>()

  /** Replaces the handlers of a node. */
  handle(nodeId: string, ...handlers: readonly CallHandler[]): void {
    this.nodes.set(nodeId, handlers)
  }

  /** The calls that a node makes. */
  from(callerId: string): Calls {
    return {
      call: async (nodeId, { name }, body) => {
        const handlers = this.nodes.get(nodeId)
        const isCut = nodeId !== callerId && [nodeId, callerId].some((id) => this.cutOff.has(id))
        if (handlers === undefined || isCut) throw new NodeCallError('lost', 'no response')
        if (nodeId !== callerId) this.count += 1
        const found = handlers.find((known) => known.name === name)
        if (found === undefined) throw new NodeCallError('failed', `unknown call ${name}`)
        return sent(await found.run(sent(body), { nodeId: callerId }))
      },
    }
  }
}

function sent(value: unknown): never {
  return (JSON.parse(JSON.stringify({ value })) as { value: never }).value
}
