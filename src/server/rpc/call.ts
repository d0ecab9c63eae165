/** A question of one node to another, with a JSON value in either direction. */
export interface Call<Body, Result> {
  /** Identifies the call on the wire, in every release. */
  readonly name: string
  /** Checks the body that another node sent; undefined when it is malformed. */
  readonly parse: (body: unknown) => Body | undefined
  /** The call changes something or reveals secrets: without `cluster.secret` it is refused. */
  readonly needsSecret?: boolean
  /**
   * How a node with workers responds: its primary process alone, or each process, whose results
   * this function joins. The result of the primary process is the first.
   */
  readonly merge: 'primary' | ((results: readonly Result[]) => Result)
}

export function defineCall<Body, Result>(call: Call<Body, Result>): Call<Body, Result> {
  return call
}

/** The `parse` of a call without a body. */
export function noBody(): null {
  return null
}

/** The `parse` of a call whose body is a text. */
export function textBody(body: unknown): string | undefined {
  return typeof body === 'string' ? body : undefined
}

/** The node that calls. Its id is a claim: the cluster's secret proves only that it is a member. */
export interface CallingNode {
  readonly nodeId: string
}

/** The response of this process to a call. */
export interface CallHandler extends Omit<Call<unknown, unknown>, 'parse'> {
  /** Its error is that of the caller. */
  readonly run: (body: unknown, caller: CallingNode) => unknown
}

export function handler<Body, Result>(
  { parse, ...call }: Call<Body, Result>,
  respond: (body: Body, caller: CallingNode) => Result | Promise<Result>,
): CallHandler {
  const run: CallHandler['run'] = async (sent, caller) => {
    const body = parse(sent)
    if (body === undefined) throw new Error(`the body of the call ${call.name} is malformed`)
    return respond(body, caller)
  }
  return { ...(call as Omit<CallHandler, 'run'>), run }
}

export interface Calls {
  /** Calls a node, this one as well as another. Rejects with a NodeCallError. */
  call<Body, Result>(
    nodeId: string,
    call: Call<Body, Result>,
    body: Body,
    timeoutMs?: number,
  ): Promise<Result>
}
