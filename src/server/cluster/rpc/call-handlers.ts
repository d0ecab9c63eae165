import type { Logger } from '#io/log/logger.ts'
import { assert } from '#std/assert.ts'
import { describeError } from '#std/errors.ts'
import type { ReceiveBudget } from '#std/receive-budget.ts'
import type { Stream } from '#core/yamux/session.ts'
import { CALL_BYTES_MAX, CallMessageReader, type CallMessage } from './call-message.ts'
import type { CallHandler, CallingNode } from './call.ts'

/** The preamble of a relay stream that carries an RPC instead of a client request. */
export interface CallPreamble {
  readonly name: string
  /** The ID of the calling node. */
  readonly callerId: string
}

/** The wire format of an RPC response. */
export type CallResponse = { readonly result?: unknown } | CallFailure

/** Both properties hold the same text, except from 1.2.x nodes, whose `error` may be outdated. */
interface CallFailure {
  readonly error: string
  readonly message: string
}

/** The maximum number of concurrent inbound RPCs, across all RPC names. */
const INBOUND_CALLS_MAX = 256

/** The error for RPCs that need an authenticated peer in a cluster without a secret. */
export const SECRET_NEEDED_MESSAGE =
  'nodes do this for each other only if all of them have the same cluster.secret'

export interface CallHandlersOptions {
  readonly nodeId: string
  /** Whether peers are authenticated with `cluster.secret`. */
  readonly isAuthenticated: boolean
  readonly budget: ReceiveBudget
  readonly logger: Logger
  /** Set in a worker process, to forward RPCs instead of handling them locally. */
  readonly forwardCall?: ((call: CallPreamble, body: unknown) => Promise<CallResponse>) | undefined
  /** Runs an RPC in each of this process's workers and returns their results. */
  readonly callWorkers?: ((name: string, body: unknown) => Promise<unknown[]>) | undefined
}

type ReceivedCallMessage = Exclude<CallMessage, { readonly kind: 'lost' }>

/** Dispatches inbound RPCs to their handlers by name. */
export class CallHandlers {
  private readonly options: CallHandlersOptions
  private readonly handlers = new Map<string, CallHandler>()
  /** The number of inbound RPCs that have not been answered yet. */
  inFlight = 0
  /** Returns why a node's RPCs are refused. Set in the primary process, which answers all RPCs. */
  getRefusal: (nodeId: string) => string | undefined = () => undefined

  constructor(options: CallHandlersOptions) {
    this.options = options
  }

  registerHandlers(...handlers: readonly CallHandler[]): void {
    for (const newHandler of handlers) {
      assert(
        !this.handlers.has(newHandler.name),
        `a handler for ${newHandler.name} is already registered`,
      )
      this.handlers.set(newHandler.name, newHandler)
    }
  }

  /**
   * Runs an RPC handler. The primary process returns the merged result of all processes, and a
   * worker returns only its own result. Does not check `needsSecret`.
   */
  async run(name: string, body: unknown, caller: CallingNode): Promise<unknown> {
    const { run, merge } = this.handlers.get(name) ?? throwUnknownCall(name)
    const localResult = await run(body, caller)
    const { callWorkers } = this.options
    if (callWorkers === undefined || merge === 'primary') return localResult
    return merge([localResult, ...(await callWorkers(name, body))])
  }

  /** Handles an RPC stream opened by a peer. `rest` holds the bytes received after the preamble. */
  accept(stream: Stream, call: CallPreamble, rest: Uint8Array): void {
    let isOpen = true
    const close = (): void => {
      if (isOpen) this.inFlight -= 1
      isOpen = false
    }
    const respond = async (message: ReceivedCallMessage): Promise<void> => {
      const response = await this.buildResponse(call, message)
      close()
      stream.write(encode(response, this.options.nodeId))
      stream.end()
    }
    this.inFlight += 1
    const reader = new CallMessageReader(this.options.budget, (message) => {
      if (message.kind === 'lost') return close()
      // The caller resets the stream on timeout. The RPC then stops counting as in flight, even if
      // its handler is still running.
      stream.attach({ data() {}, end() {}, drain() {}, reset: close })
      return void respond(message)
    })
    reader.stream = stream
    stream.attach(reader)
    if (rest.length > 0) reader.data(rest)
  }

  private async buildResponse(
    call: CallPreamble,
    message: ReceivedCallMessage,
  ): Promise<CallResponse> {
    if (message.kind !== 'value') return toFailure(`the body of the call is ${message.reason}`)
    if (this.inFlight > INBOUND_CALLS_MAX) return toFailure('the node responds to too many calls')
    const respond = this.options.forwardCall ?? this.respond
    return respond(call, message.value)
  }

  /** Handles an RPC from a peer and builds the response. Never rejects. */
  readonly respond = async (
    { name, callerId }: CallPreamble,
    body: unknown,
  ): Promise<CallResponse> => {
    const refusal = this.getRefusal(callerId)
    if (refusal !== undefined) return toFailure(refusal)
    if (this.handlers.get(name)?.needsSecret === true && !this.options.isAuthenticated) {
      return toFailure(SECRET_NEEDED_MESSAGE)
    }
    try {
      return { result: await this.run(name, body, { nodeId: callerId }) }
    } catch (error) {
      const reason = describeError(error)
      this.options.logger.debug('RPC failed', { call: name, 'node-id': callerId, reason })
      return toFailure(reason)
    }
  }
}

function toFailure(message: string): CallFailure {
  return { error: message, message }
}

function throwUnknownCall(name: string): never {
  throw new Error(`the node does not know the call ${name}`)
}

function encode(response: CallResponse, node: string): Buffer {
  const json = Buffer.from(JSON.stringify({ ...response, node }))
  if (json.length <= CALL_BYTES_MAX) return json
  const error = `the response has ${json.length} bytes, ${CALL_BYTES_MAX} are allowed`
  return Buffer.from(JSON.stringify({ ...toFailure(error), node }))
}
