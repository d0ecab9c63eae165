import type { CustomFetch } from 'openid-client'
import { isSecureUrl } from '../../net/http/secure-url.ts'
import { readBytes, sendRequest } from '../../net/outbound/http-request.ts'
import type { ClientTlsFiles } from '../../net/tls/client-tls-files.ts'

export const RESPONSE_BYTES_MAX = 1024 * 1024

/** Adapts Piko's HTTP client for `openid-client`. Plain HTTP is allowed only on loopback. */
export function createProviderFetch(timeoutMs: number, tls?: ClientTlsFiles): CustomFetch {
  return async (address, { method, headers, body }) => {
    const url = new URL(address)
    if (!isSecureUrl(url))
      throw new Error(`the login provider's endpoint at ${url.origin} does not use TLS`)
    const response = await sendRequest({
      url,
      tls: tls?.current,
      method,
      headers,
      body: body instanceof URLSearchParams ? body.toString() : undefined,
      signal: AbortSignal.timeout(timeoutMs),
    })
    const bytes = await readBytes(response, RESPONSE_BYTES_MAX)
    const { statusCode: status = 0 } = response
    if (status >= 500 || status === 429)
      throw new Error(`${url.pathname} responded with status ${status}`)
    const responseHeaders = { 'content-type': response.headers['content-type'] ?? '' }
    return new Response(bytes.length === 0 ? null : bytes, { status, headers: responseHeaders })
  }
}
