/** The definition of an RPC between nodes. The request and the response are each a JSON value. */
export interface Call<Body, Result> {
  /** Identifies the RPC on the wire. Must not change between releases. */
  readonly name: string
  /** Validates a request body from a peer. Returns undefined if it is malformed. */
  readonly parse: (body: unknown) => Body | undefined
  /**
   * Set if the RPC changes state or reveals secrets. It is then rejected without `cluster.secret`.
   */
  readonly needsSecret?: boolean
  /**
   * How a node with worker processes handles the RPC. With `primary`, only the primary process
   * responds. With a function, every process responds and the function merges the results, starting
   * with the primary's.
   */
  readonly merge: 'primary' | ((results: readonly Result[]) => Result)
}

export function defineCall<Body, Result>(call: Call<Body, Result>): Call<Body, Result> {
  return call
}

/** The `parse` function for an RPC without a body. */
export function parseNoBody(): null {
  return null
}

/** The `parse` function for an RPC whose body is a string. */
export function parseTextBody(body: unknown): string | undefined {
  return typeof body === 'string' ? body : undefined
}

/**
 * The calling node. Its ID is unverified: the cluster secret proves only that it is a cluster
 * member.
 */
export interface CallingNode {
  readonly nodeId: string
}

/** The handler for an RPC in this process. */
export interface CallHandler extends Omit<Call<unknown, unknown>, 'parse'> {
  /** Runs the handler. Any error that it throws is returned to the caller. */
  readonly run: (body: unknown, caller: CallingNode) => unknown
}

export function createCallHandler<Body, Result>(
  { parse, ...call }: Call<Body, Result>,
  respond: (body: Body, caller: CallingNode) => Result | Promise<Result>,
): CallHandler {
  const run: CallHandler['run'] = async (rawBody, caller) => {
    const body = parse(rawBody)
    if (body === undefined) throw new Error(`the body of the call ${call.name} is malformed`)
    return respond(body, caller)
  }
  return { ...(call as Omit<CallHandler, 'run'>), run }
}

export interface Calls {
  /** Calls an RPC on a node, which may be the local node. Rejects with a NodeCallError. */
  call<Body, Result>(
    nodeId: string,
    call: Call<Body, Result>,
    body: Body,
    timeoutMs?: number,
  ): Promise<Result>
}
