import type { IncomingMessage } from 'node:http'
import { createKeepAliveAgent, retryAfterMs, sendRequest } from '#io/net/outbound/http-request.ts'
import { SocketDialer } from '#io/net/socket/socket-dialer.ts'
import type { DeliveryOutcome } from './webhook-queue.ts'

/** The response timeout. Standard Webhooks recommends 15 to 30 s. */
const TIMEOUT_MS = 30_000

/**
 * The size and time limits for draining a response body, which is read only to keep the connection
 * alive.
 */
const BODY_BYTES_MAX = 64 * 1_024
const BODY_TIMEOUT_MS = 1_000

/** The parts of a response that affect delivery. */
export interface WebhookResponse {
  readonly status: number
  readonly retryAfter?: string | undefined
}

/** Sends requests to one receiver over keep-alive connections. */
export class WebhookReceiver {
  private readonly url: URL
  private readonly dialer = new SocketDialer()
  private readonly httpAgent = createKeepAliveAgent()

  constructor(url: URL) {
    this.url = url
  }

  /** Posts an event and resolves with the response head. Rejects if there is no response. */
  async post(
    body: string,
    extraHeaders: Readonly<Record<string, string>>,
  ): Promise<WebhookResponse> {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const { url, dialer, httpAgent } = this
    const headers = { 'content-type': 'application/json', ...extraHeaders }
    const request = { url, dialer, connections: httpAgent, method: 'POST', headers, body, signal }
    const response = await sendRequest(request).catch((cause: unknown) => {
      throw signal.aborted ? new Error('the request timed out', { cause }) : cause
    })
    discard(response)
    return { status: response.statusCode ?? 0, retryAfter: response.headers['retry-after'] }
  }

  close(): void {
    this.httpAgent.destroy()
  }
}

/**
 * Classifies a response according to Standard Webhooks. `dateMs` is the current Unix time in ms.
 */
export function classifyResponse(
  { status, retryAfter }: WebhookResponse,
  dateMs: number,
): DeliveryOutcome {
  if (status >= 200 && status < 300) return { kind: 'accepted' }
  if (status === 410) return { kind: 'gone' }
  // 408 and 429 indicate a problem with the receiver, not with the event.
  const isRefused = status >= 400 && status < 500 && status !== 408 && status !== 429
  return { kind: isRefused ? 'refused' : 'failed', retryAfterMs: retryAfterMs(retryAfter, dateMs) }
}

function discard(response: IncomingMessage): void {
  const timer = setTimeout(() => response.destroy(), BODY_TIMEOUT_MS).unref()
  let byteLength = 0
  response.once('close', () => clearTimeout(timer))
  response.on('data', (chunk: Buffer) => {
    byteLength += chunk.length
    if (byteLength > BODY_BYTES_MAX) response.destroy()
  })
}
