import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import {
  keptConnections,
  readBytes,
  retryAfterMs,
  sendRequest,
} from '../net/outbound/http-request.ts'
import { SocketDialer } from '../net/socket/socket-dialer.ts'
import type { ClientTls } from '../net/tls/client-tls.ts'
import { Backoff } from '../std/backoff.ts'
import { toError } from '../std/errors.ts'
import type { Collector } from './environment.ts'
import { type PartialSuccess, readPartialSuccess } from './partial-success.ts'

/** OTLP/HTTP, "Retryable Response Codes". No other status may be retried. */
const RETRIED_STATUSES: ReadonlySet<number> = new Set([429, 502, 503, 504])
const RETRY = { minMs: 1_000, maxMs: 5_000, jitter: 0.2 }

/** A response has a number and a message. */
const RESPONSE_BYTES_MAX = 64 * 1_024

/** An attempt that has failed. */
interface Failure {
  readonly error: Error
  /** The least delay before the next attempt; infinite if none may follow. */
  readonly waitMs: number
}

/** Sends batches of spans to a collector, by OTLP over HTTP with protobuf. */
export class CollectorClient {
  private readonly collector: Collector
  private readonly tls: ClientTls | undefined
  private readonly dialer = new SocketDialer()
  private readonly connections = keptConnections()

  constructor(collector: Collector, tls: ClientTls | undefined) {
    this.collector = collector
    this.tls = tls
  }

  /** Sends and retries for up to `timeoutMs`. Rejects with the last reason. */
  async send(request: Uint8Array, timeoutMs: number): Promise<PartialSuccess> {
    const signal = AbortSignal.timeout(timeoutMs)
    const endMs = performance.now() + timeoutMs
    const body = this.collector.isCompressed ? await promisify(gzip)(request) : request
    const backoff = new Backoff(RETRY, Math.random)
    for (;;) {
      const outcome = await this.attempt(body, signal).catch((cause: unknown): Failure => {
        const error = signal.aborted ? new Error('no response in time') : toError(cause)
        return { error, waitMs: 0 }
      })
      if (!('error' in outcome)) return outcome
      const delayMs = Math.max(outcome.waitMs, backoff.nextMs())
      if (performance.now() + delayMs >= endMs) throw outcome.error
      await sleep(delayMs, undefined, { ref: false })
    }
  }

  close(): void {
    this.connections.destroy()
  }

  private async attempt(body: Uint8Array, signal: AbortSignal): Promise<PartialSuccess | Failure> {
    const { collector, tls, dialer, connections } = this
    const headers = {
      ...collector.headers,
      'content-type': 'application/x-protobuf',
      ...(collector.isCompressed && { 'content-encoding': 'gzip' }),
    }
    const target = { url: new URL(collector.url), tls, dialer, connections }
    const response = await sendRequest({ ...target, method: 'POST', headers, body, signal })
    // The status has decided: a retry for a broken body would send the spans twice.
    const content = await readBytes(response, RESPONSE_BYTES_MAX).catch(() => Buffer.alloc(0))
    const { statusCode: status = 0 } = response
    if (status >= 200 && status < 300) return readPartialSuccess(content)
    const askedMs = retryAfterMs(response.headers['retry-after'], Date.now())
    return {
      error: new Error(`the collector responds with status ${status}`),
      waitMs: RETRIED_STATUSES.has(status) ? askedMs : Number.POSITIVE_INFINITY,
    }
  }
}
