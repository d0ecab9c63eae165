import type { IncomingHttpHeaders } from 'node:http'
import { readText, retryAfterMs, sendRequest } from '#io/net/outbound/http-request.ts'
import { networkError } from '#io/net/outbound/route.ts'
import type { ClientTls } from '#io/net/tls/client-tls.ts'
import { toError } from '#std/errors.ts'
import { tryParseJson } from '#std/shape.ts'
import { AcmeError, sanitizeLine, toAcmeError } from './acme-error.ts'

const REQUEST_TIMEOUT_MS = 30_000
const RESPONSE_BYTES_MAX = 256 * 1_024
const URL_LENGTH_MAX = 2_048

interface AcmeRequest {
  readonly method: 'GET' | 'HEAD' | 'POST'
  readonly url: string
  readonly body?: string
  readonly tls: ClientTls | undefined
  readonly signal: AbortSignal
}

export interface AcmeResponse {
  readonly status: number
  readonly text: string
  /** The parsed response body, or undefined if it is not JSON. */
  readonly json: unknown
  readonly location: string | undefined
  /** The URLs in Link headers with `rel="alternate"` (RFC 8288 §3). */
  readonly alternates: readonly string[]
  readonly nonce: string | undefined
  /** The delay from the Retry-After header, or 0 if there is none. */
  readonly retryAfterMs: number
}

/**
 * Sends one request to the CA, with a timeout and a response size limit. Resolves for any status.
 */
export async function sendAcmeRequest(request: AcmeRequest): Promise<AcmeResponse> {
  const { method, body, tls, signal } = request
  const url = parseHttpsUrl(request.url)
  signal.throwIfAborted()
  const controller = new AbortController()
  const abort = (): void => controller.abort()
  const timer = setTimeout(abort, REQUEST_TIMEOUT_MS)
  signal.addEventListener('abort', abort)
  let hasResponse = false
  try {
    const headers = body === undefined ? {} : { 'content-type': 'application/jose+json' }
    const response = await sendRequest({
      url,
      tls,
      method,
      headers,
      body,
      signal: controller.signal,
    })
    hasResponse = true
    const text = await readText(response, RESPONSE_BYTES_MAX)
    return toAcmeResponse(response.statusCode ?? 0, response.headers, text)
  } catch (cause) {
    signal.throwIfAborted()
    if (controller.signal.aborted)
      throw new AcmeError('network', `no answer from ${url.origin} in time`)
    if (hasResponse) throw new AcmeError('response', `cannot read from ${url.origin}`, { cause })
    const { message } = networkError({ url, tls }, toError(cause), url.origin)
    throw new AcmeError('network', message, { cause })
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', abort)
  }
}

/** Returns the response if its status is 2xx. Otherwise throws the problem that the CA reported. */
export function requireSuccess(response: AcmeResponse): AcmeResponse {
  const { status, json } = response
  if (status >= 200 && status < 300) return response
  const errorOptions = { status, retryAfterMs: response.retryAfterMs }
  throw toAcmeError(`the authority responded with ${status}`, json, errorOptions)
}

/** Returns a value parsed from a response, or throws if it is missing or invalid. */
export function requireValid<Value>(value: Value | undefined, description: string): Value {
  if (value === undefined)
    throw new AcmeError('response', `the authority sent no valid ${description}`)
  return value
}

/** Parses a URL and throws unless it is HTTPS, as RFC 8555 §6.1 requires. */
export function parseHttpsUrl(text: string): URL {
  const url = text.length <= URL_LENGTH_MAX && URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol === 'https:') return url
  throw new AcmeError(
    'response',
    `the authority named a URL that is not https: ${sanitizeLine(text)}`,
  )
}

/** Returns the URL if it is safe to show to operators as a link, or else undefined. */
export function parsePageUrl(text: unknown): string | undefined {
  const url = typeof text === 'string' && URL.canParse(text) ? new URL(text) : undefined
  const isHttpUrl = url?.protocol === 'https:' || url?.protocol === 'http:'
  return isHttpUrl && url.href.length <= URL_LENGTH_MAX ? url.href : undefined
}

function parseAlternateLinks(links: string): string[] {
  return [...links.matchAll(/<([^<>]*)>([^<]*)/g)].flatMap(([, url = '', parameters = '']) =>
    /;\s*rel\s*=\s*"?alternate\b/i.test(parameters) ? [url] : [],
  )
}

function toAcmeResponse(status: number, headers: IncomingHttpHeaders, text: string): AcmeResponse {
  const nonce = headers['replay-nonce']
  return {
    status,
    text,
    json: tryParseJson(text),
    location: headers.location,
    alternates: parseAlternateLinks(String(headers['link'] ?? '')),
    // Ignore an invalid Replay-Nonce header, as RFC 8555 §6.5.1 requires.
    nonce: typeof nonce === 'string' && /^[\w-]+$/.test(nonce) ? nonce : undefined,
    retryAfterMs: retryAfterMs(headers['retry-after'], Date.now()),
  }
}
