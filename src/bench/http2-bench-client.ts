import { ENDPOINT_HEADER } from '#core/protocol/piko-headers.ts'
import type { PooledHttp2Connection } from '#io/net/pool/pooled-http2-connection.ts'
import type { Http2Pool } from '#io/net/pool/http2-pool.ts'
import { errorCode } from '#std/errors.ts'
import type { BenchClientEvents } from './bench-client.ts'

export interface Http2BenchClientOptions extends BenchClientEvents {
  readonly pool: Pick<Http2Pool, 'acquire'>
  readonly authority: string
  /** The bearer token, or '' to send none. */
  readonly token: string
  /** The request body. Response bodies are expected to have the same length. */
  readonly body: Buffer
  readonly timeoutMs: number
}

/**
 * An HTTP/2 benchmark client. Sends requests sequentially, each on a new stream of a connection
 * shared with other clients. Reports results in the same way as `BenchClient`.
 */
export class Http2BenchClient {
  private readonly options: Http2BenchClientOptions

  constructor(options: Http2BenchClientOptions) {
    this.options = options
  }

  send(): void {
    const { nextEndpointId, onFinished, pool } = this.options
    const endpointId = nextEndpointId()
    if (endpointId === undefined) return onFinished()
    const startedMs = performance.now()
    pool.acquire((outcome) => {
      if (outcome === 'http/1.1') this.fail('no HTTP/2')
      else if (outcome instanceof Error) this.fail(errorCode(outcome) ?? 'connection lost')
      else this.request(outcome, endpointId, startedMs)
    })
  }

  private request(connection: PooledHttp2Connection, endpointId: string, startedMs: number): void {
    const { authority, token, body, timeoutMs } = this.options
    const headers = [ENDPOINT_HEADER, endpointId, 'content-length', String(body.length)]
    if (token !== '') headers.push('authorization', `Bearer ${token}`)
    let status = 0
    let bodyBytes = 0
    let isComplete = false
    const timeout = setTimeout(() => {
      connection.cancel(stream)
      this.fail('timeout')
    }, timeoutMs)
    const head = { method: 'POST', authority, path: '/', headers }
    const stream = connection.request(head, body.length > 0, {
      head: (response) => (status = response.status),
      data: ({ length }) => {
        bodyBytes += length
        timeout.refresh()
        stream.consumed(length)
      },
      end: () => (isComplete = true),
      drain: () => {},
      closed: () => {
        clearTimeout(timeout)
        const kind = this.classifyFailure(status, isComplete, bodyBytes)
        if (kind !== undefined) return this.fail(kind)
        this.options.succeeded(performance.now() - startedMs)
        this.send()
      },
    })
    if (body.length === 0) return
    stream.write(body)
    stream.end()
  }

  private classifyFailure(
    status: number,
    isComplete: boolean,
    bodyBytes: number,
  ): string | undefined {
    if (status === 0) return 'connection lost'
    if (status !== 200) return `status ${status}`
    if (!isComplete) return 'cut off'
    return bodyBytes === this.options.body.length ? undefined : 'wrong length'
  }

  private fail(kind: string): void {
    this.options.failed(kind)
    setImmediate(() => this.send())
  }
}
