import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { type ClusterNode, hasAnnounced } from '#core/routing-table/node.ts'
import { CodedError, describeError } from '#std/errors.ts'
import type { ReceiveBudget } from '#std/receive-budget.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import type { CallPreamble } from './call-handlers.ts'
import { CALL_BYTES_MAX, CallMessageReader, type CallMessage } from './call-message.ts'
import type { Calls, Call } from './call.ts'

/** The default RPC timeout, which includes connecting to the peer. */
const TIMEOUT_MS = 2_000

/**
 * Why an RPC failed:
 *
 * - unknown-node: no node has this ID, or it is unreachable.
 * - unsupported: the node has not announced itself as a supported release.
 * - too-large: the body exceeds the size limit and was not sent.
 * - lost: the connection could not be opened, or broke before the response arrived.
 * - timeout: no response arrived in time.
 * - failed: the node responded with an error.
 */
export type NodeCallErrorCode =
  | 'unknown-node'
  | 'unsupported'
  | 'too-large'
  | 'lost'
  | 'timeout'
  | 'failed'

export class NodeCallError extends CodedError<NodeCallErrorCode> {
  override readonly name = 'NodeCallError'
}

interface OutgoingCall {
  readonly name: string
  readonly json: Buffer
  readonly timeoutMs: number
}

export interface NodeCallsOptions {
  readonly nodeId: string
  readonly table: Pick<ClusterTable, 'node'>
  readonly sessions: {
    openCall(node: ClusterNode, call: CallPreamble, handler: StreamHandler): Stream | undefined
  }
  /** Runs an RPC that the local node addresses to itself. */
  readonly runLocal: (name: string, body: unknown) => Promise<unknown>
  readonly budget: ReceiveBudget
}

/**
 * The RPC client. Each RPC is a separate stream on a relay session, with one JSON value in each
 * direction.
 *
 *     caller ── preamble (name, caller ID), JSON, FIN ────────────▶ handler
 *     caller ◀───────── {"result": …} or {"error": …, "message": …}, FIN ──┘
 *
 * A response also includes the responder's ID in `node`. Gossip still lists a crashed
 * node for a few seconds, so a replacement at the same address could answer for both nodes.
 * Checking the ID prevents the replacement from being counted twice, for example towards a quorum.
 */
export class NodeCalls implements Calls {
  private readonly options: NodeCallsOptions

  constructor(options: NodeCallsOptions) {
    this.options = options
  }

  async call<Body, Result>(
    nodeId: string,
    { name }: Call<Body, Result>,
    body: Body,
    timeoutMs = TIMEOUT_MS,
  ): Promise<Result> {
    const { table, runLocal } = this.options
    if (nodeId === this.options.nodeId) {
      return (await runLocal(name, body).catch((error: unknown) => {
        throw new NodeCallError('failed', describeError(error), { cause: error })
      })) as Result
    }
    const node = table.node(nodeId)
    if (node?.status !== 'reachable') {
      throw new NodeCallError('unknown-node', `node ${nodeId} is unreachable`)
    }
    if (!hasAnnounced(node)) {
      throw new NodeCallError('unsupported', `node ${nodeId} has not announced itself yet`)
    }
    const json = Buffer.from(JSON.stringify(body))
    if (json.length > CALL_BYTES_MAX) {
      const text = `the body has ${json.length} bytes, ${CALL_BYTES_MAX} are allowed`
      throw new NodeCallError('too-large', text)
    }
    return (await this.send(node, { name, json, timeoutMs })) as Result
  }

  private async send(node: ClusterNode, call: OutgoingCall): Promise<unknown> {
    const { sessions, budget, nodeId: callerId } = this.options
    let timer: NodeJS.Timeout | undefined
    const message = await new Promise<CallMessage>((resolve) => {
      const reader = new CallMessageReader(budget, resolve)
      timer = setTimeout(() => reader.expire(), call.timeoutMs)
      reader.stream = sessions.openCall(node, { name: call.name, callerId }, reader)
      if (reader.stream === undefined) return reader.reset(new YamuxError('refused'))
      reader.stream.write(call.json)
      return reader.stream.end()
    })
    clearTimeout(timer)
    return unwrapResult(message, node.id)
  }
}

const ERROR_CODES = { invalid: 'failed', lost: 'lost', timeout: 'timeout' } as const

/**
 * Returns the result from a response. Throws a NodeCallError for an error response or a failed
 * read.
 */
function unwrapResult(message: CallMessage, nodeId: string): unknown {
  if (message.kind !== 'value') {
    throw new NodeCallError(ERROR_CODES[message.kind], `node ${nodeId}: ${message.reason}`)
  }
  const response = message.value as Readonly<Record<string, unknown>> | null
  if (typeof response !== 'object' || response === null) {
    throw new NodeCallError('failed', `node ${nodeId}: the response is no object`)
  }
  if ((response['node'] ?? nodeId) !== nodeId) {
    throw new NodeCallError('unknown-node', `another node has the address of node ${nodeId}`)
  }
  if ('error' in response)
    throw new NodeCallError('failed', String(response['message'] ?? response['error']))
  return response['result']
}
