import { readText, sendRequest } from '../../net/outbound/http-request.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'

/** The response of an admin port. */
export interface AdminResponse {
  readonly status: number
  readonly text: string
}

export interface AdminRequestOptions {
  /** '' sends no token. */
  readonly token: string
  /** For https URLs. */
  readonly tls: ClientTls
  /** 'none' ignores the proxy of the environment, which is used by default. */
  readonly proxyUrl?: 'none'
  readonly signal: AbortSignal
  /** GET by default. */
  readonly method?: string
  /** Sent as JSON. */
  readonly body?: unknown
}

/** Asks an admin port, over TLS for https URLs. Rejects without a complete response. */
export async function requestAdmin(
  url: URL,
  { token, body, ...options }: AdminRequestOptions,
): Promise<AdminResponse> {
  const headers = {
    ...(token !== '' && { authorization: `Bearer ${token}` }),
    ...(body !== undefined && { 'content-type': 'application/json' }),
  }
  const text = body === undefined ? undefined : JSON.stringify(body)
  const response = await sendRequest({ url, ...options, headers, body: text })
  return { status: response.statusCode as number, text: await readText(response) }
}
