import type { IncomingMessage } from 'node:http'
import { keptConnections, retryAfterMs, sendRequest } from '../../../net/outbound/http-request.ts'
import { SocketDialer } from '../../../net/socket/socket-dialer.ts'
import type { Outcome } from './webhook-queue.ts'

/** How long a receiver may take to respond. Standard Webhooks recommends 15 to 30 s. */
const TIMEOUT_MS = 30_000

/** The body of a response is read only to keep the connection: no more of it, and no longer. */
const BODY_BYTES_MAX = 64 * 1_024
const BODY_MS = 1_000

/** The part of a response that counts. */
export interface WebhookResponse {
  readonly status: number
  readonly retryAfter?: string | undefined
}

/** Sends requests to one receiver, on connections that are kept for the next ones. */
export class WebhookReceiver {
  private readonly url: URL
  private readonly dialer = new SocketDialer()
  private readonly connections = keptConnections()

  constructor(url: URL) {
    this.url = url
  }

  /** Resolves with the head of the response. Without one it rejects with the reason. */
  async post(body: string, fields: Readonly<Record<string, string>>): Promise<WebhookResponse> {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const { url, dialer, connections } = this
    const headers = { 'content-type': 'application/json', ...fields }
    const request = { url, dialer, connections, method: 'POST', headers, body, signal }
    const response = await sendRequest(request).catch((cause: unknown) => {
      throw signal.aborted ? new Error('no response in time', { cause }) : cause
    })
    discard(response)
    return { status: response.statusCode ?? 0, retryAfter: response.headers['retry-after'] }
  }

  close(): void {
    this.connections.destroy()
  }
}

/** The meaning of a response (Standard Webhooks). `dateMs`: now, in milliseconds since 1970. */
export function outcomeOf({ status, retryAfter }: WebhookResponse, dateMs: number): Outcome {
  if (status >= 200 && status < 300) return { kind: 'accepted' }
  if (status === 410) return { kind: 'gone' }
  // 408 and 429 are about the receiver, not about the event.
  const isRefused = status >= 400 && status < 500 && status !== 408 && status !== 429
  return { kind: isRefused ? 'refused' : 'failed', retryAfterMs: retryAfterMs(retryAfter, dateMs) }
}

function discard(response: IncomingMessage): void {
  const late = setTimeout(() => response.destroy(), BODY_MS).unref()
  let byteLength = 0
  response.once('close', () => clearTimeout(late))
  response.on('data', (piece: Buffer) => {
    byteLength += piece.length
    if (byteLength > BODY_BYTES_MAX) response.destroy()
  })
}
