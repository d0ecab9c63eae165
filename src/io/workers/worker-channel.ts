import type { Socket } from 'node:net'
import { TIMER_MAX_MS } from '#std/duration.ts'
import { CodedError, describeError } from '#std/errors.ts'

/** One end of a Node IPC connection between two processes. */
export interface ChannelPort {
  /** Sends a message. The other process receives its own file descriptor for `socket`. */
  send(message: object, socket?: Socket): void
  onMessage(handler: (message: unknown, socket?: Socket) => void): void
}

/**
 * A failed IPC call. The codes are:
 *
 * - `gone`: the other process exited before the call or before responding.
 * - `failed`: the other process responded with this error.
 * - `timeout`: there was no response in time.
 */
export class WorkerError extends CodedError<'gone' | 'failed' | 'timeout'> {
  override readonly name = 'WorkerError'
}

/** Timeout for read-only calls. Half of Prometheus's default scrape timeout. */
export const READ_TIMEOUT_MS = 5_000

/** The methods that a process exposes over IPC. Each takes one cloneable argument. */
export type Api<Methods> = {
  readonly [Name in keyof Methods]: (body: never, socket?: Socket) => unknown
}

/** Maps method names to the names that are sent for them, where the two differ. */
export type WireNames = Readonly<Record<string, string>>

type Body<Method> = Method extends (body: infer Argument) => unknown ? Argument : never
type Result<Method> = Method extends (body: never) => infer Value ? Awaited<Value> : never

interface Request {
  readonly call: string
  readonly body?: unknown
  /**
   * The request ID, which matches the response to this request. Omitted if no response is expected.
   */
  readonly id?: number
}

interface Response {
  readonly id: number
  readonly result?: unknown
  readonly error?: string
}

interface PendingCall {
  resolve(result: unknown): void
  reject(error: Error): void
}

/**
 * RPC between the primary process and a worker. Messages arrive in the order they were sent,
 * whether or not they expect a response.
 *
 *     notify('x', body)  ── {call, body} ─────▶ x(body)
 *     request('x', body) ── {call, body, id} ─▶ x(body) ── {id, result} or {id, error} ──▶
 */
export class WorkerChannel<Remote extends Api<Remote>, Local extends Api<Local>> {
  private readonly port: ChannelPort
  private readonly methods: Local
  private readonly wireNames: WireNames
  private readonly methodNames: ReadonlyMap<string, string>
  private readonly pendingCalls = new Map<number, PendingCall>()
  private lastId = 0
  private isClosed = false

  /** `methods` are the local methods that the other process may call. */
  constructor(port: ChannelPort, methods: Local, wireNames: WireNames = {}) {
    this.port = port
    this.methods = methods
    this.wireNames = wireNames
    this.methodNames = new Map(Object.entries(wireNames).map(([name, sent]) => [sent, name]))
    port.onMessage((message, socket) => this.onMessage(message as Request | Response, socket))
  }

  /** Calls a remote method without waiting for a response. */
  notify<Name extends keyof Remote & string>(
    method: Name,
    body: Body<Remote[Name]>,
    socket?: Socket,
  ): void {
    const call = this.wireNames[method] ?? method
    if (!this.isClosed) this.port.send({ call, body } satisfies Request, socket)
  }

  /** Sends a liveness ping: a call with no method name, whose response is not awaited. */
  ping(): void {
    if (!this.isClosed) this.port.send({ call: '', id: ++this.lastId } satisfies Request)
  }

  /**
   * Resolves once the other process has read all earlier messages. Rejects with a WorkerError if it
   * has exited.
   */
  async roundTrip(): Promise<void> {
    await this.request('' as keyof Remote & string, undefined as never)
  }

  /**
   * Calls a remote method and returns its result. Rejects with a WorkerError if the call fails or
   * times out.
   */
  async request<Name extends keyof Remote & string>(
    method: Name,
    body: Body<Remote[Name]>,
    timeoutMs?: number,
  ): Promise<Result<Remote[Name]>> {
    if (this.isClosed) throw new WorkerError('gone', 'the other process has exited')
    const id = ++this.lastId
    const response = new Promise((resolve, reject) =>
      this.pendingCalls.set(id, { resolve, reject }),
    )
    this.port.send({ call: this.wireNames[method] ?? method, body, id } satisfies Request)
    const onCallTimeout = (): void => {
      this.pendingCalls
        .get(id)
        ?.reject(new WorkerError('timeout', 'a worker did not respond in time'))
      this.pendingCalls.delete(id)
    }
    const timer =
      timeoutMs === undefined
        ? undefined
        : setTimeout(onCallTimeout, Math.min(timeoutMs, TIMER_MAX_MS))
    return (await response.finally(() => clearTimeout(timer))) as Result<Remote[Name]>
  }

  /** Rejects all pending calls. Called when the other process has exited. */
  close(): void {
    this.isClosed = true
    for (const pendingCall of this.pendingCalls.values()) {
      pendingCall.reject(new WorkerError('gone', 'the process ended before it responded'))
    }
    this.pendingCalls.clear()
  }

  private onMessage(message: Request | Response, socket?: Socket): void {
    if ('call' in message) return void this.handleCall(message, socket)
    const pendingCall = this.pendingCalls.get(message.id)
    this.pendingCalls.delete(message.id)
    if (message.error === undefined) pendingCall?.resolve(message.result)
    else pendingCall?.reject(new WorkerError('failed', message.error))
  }

  private async handleCall({ call, body, id }: Request, socket?: Socket): Promise<void> {
    const name = this.methodNames.get(call) ?? call
    const method = (this.methods as unknown as Readonly<Record<string, AnyMethod>>)[name]
    if (id === undefined) return void method?.call(this.methods, body, socket)
    const response = await runAndBuildResponse(id, async () => method?.call(this.methods, body))
    if (!this.isClosed) this.port.send(response)
  }
}

type AnyMethod = (body: unknown, socket?: Socket) => unknown

async function runAndBuildResponse(id: number, run: () => Promise<unknown>): Promise<Response> {
  try {
    return { id, result: await run() }
  } catch (error) {
    return { id, error: describeError(error) }
  }
}
