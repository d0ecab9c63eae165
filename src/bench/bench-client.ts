import { headerValue } from '#core/http/headers.ts'
import type { ResponseHead } from '#core/http1/head/head-parser.ts'
import { ResponseReader } from '#core/http1/response-reader.ts'
import type { ResponseHandler } from '#core/http1/response-reader.ts'
import { decodeLatin1 } from '#io/net/http/latin1.ts'
import type { PooledSocket, PooledSocketHandler } from '#io/net/pool/pooled-socket.ts'
import type { SocketPool } from '#io/net/pool/socket-pool.ts'
import { errorCode } from '#std/errors.ts'

/** Callbacks that supply a benchmark client with requests and receive the results. */
export interface BenchClientEvents {
  /** Returns the endpoint id for the next request, or undefined if no requests remain. */
  readonly nextEndpointId: () => string | undefined
  /** Called when a response has status 200 and the expected body length. */
  readonly succeeded: (durationMs: number) => void
  /**
   * Called when a request fails. `kind` is a short, low-cardinality label such as `status 502` or
   * `ECONNREFUSED`.
   */
  readonly failed: (kind: string) => void
  /** Called once no requests remain. This is the last callback. */
  readonly onFinished: () => void
}

export interface BenchClientOptions extends BenchClientEvents {
  readonly pool: SocketPool
  /** Builds the raw request (head and body) for an endpoint as a latin1 string. */
  readonly buildRequest: (endpointId: string) => string
  /** Expected response body length in bytes. */
  readonly size: number
  readonly timeoutMs: number
}

const HEAD_BYTES_MAX = 64 * 1024

/**
 * An HTTP/1.1 benchmark client. Sends requests sequentially, reusing one keep-alive connection for
 * as long as possible:
 *
 *     next ──▶ send ──▶ response complete ──▶ succeeded or failed (status, length) ──┐
 *      ▲        └─────▶ lost, timeout, not HTTP ──▶ failed, socket destroyed ────────┤
 *      └─────────────────────────────────────────────────────────────────────────────┘
 */
export class BenchClient implements PooledSocketHandler, ResponseHandler {
  private readonly options: BenchClientOptions
  private readonly timer: NodeJS.Timeout
  private socket: PooledSocket | undefined
  private reader: ResponseReader | undefined
  private sentAtMs = 0
  private status = 0
  private bodyBytes = 0
  private isKeepAlive = false

  constructor(options: BenchClientOptions) {
    this.options = options
    this.timer = setTimeout(() => this.fail('timeout'), options.timeoutMs)
  }

  send(): void {
    const { nextEndpointId, onFinished, pool, buildRequest } = this.options
    const endpointId = nextEndpointId()
    if (endpointId === undefined) {
      clearTimeout(this.timer)
      this.closeSocket()
      return onFinished()
    }
    this.bodyBytes = 0
    this.reader = new ResponseReader(this, {
      requestMethod: 'POST',
      headBytesMax: HEAD_BYTES_MAX,
      decodeLatin1,
    })
    this.timer.refresh()
    this.sentAtMs = performance.now()
    this.socket ??= pool.dial(this)
    this.socket.write(buildRequest(endpointId))
  }

  // PooledSocketHandler callbacks.

  onData(chunk: Uint8Array): void {
    const { reader } = this
    if (reader === undefined) return this.closeSocket()
    const extraBytes = reader.push(chunk)
    if (extraBytes.length > 0 || reader.violation !== undefined) this.fail('not HTTP')
  }

  ended(): void {
    if (this.reader?.finish() === 'truncated') this.fail('cut off')
  }

  drained(): void {}

  onLost(error: Error | undefined): void {
    this.socket = undefined
    if (this.reader !== undefined) this.fail(errorCode(error) ?? 'connection lost')
  }

  // ResponseHandler callbacks.

  onInformational(): void {}

  head({ status, minorVersion, headers }: ResponseHead): void {
    this.status = status
    this.isKeepAlive = minorVersion === 1 && headerValue(headers, 'connection') !== 'close'
  }

  data(bytes: Uint8Array): void {
    this.bodyBytes += bytes.length
  }

  end(): void {
    this.reader = undefined
    if (!this.isKeepAlive) this.closeSocket()
    if (this.status !== 200) this.options.failed(`status ${this.status}`)
    else if (this.bodyBytes !== this.options.size) this.options.failed('wrong length')
    else this.options.succeeded(performance.now() - this.sentAtMs)
    // Defer the next request: sending it replaces the response reader, whose `push` call is still
    // on the stack.
    setImmediate(() => this.send())
  }

  private fail(kind: string): void {
    this.reader = undefined
    this.closeSocket()
    this.options.failed(kind)
    setImmediate(() => this.send())
  }

  private closeSocket(): void {
    this.socket?.destroy()
    this.socket = undefined
  }
}
