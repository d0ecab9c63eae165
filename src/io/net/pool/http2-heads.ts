import { STATUS_CODES } from 'node:http'
import { type BodyFraming, responseBodyFraming } from '#core/http1/body/body-framing.ts'
import { type RawHeaders, headerValue, withoutHeader } from '#core/http/headers.ts'
import { isGrpc } from '#core/http/grpc.ts'
import type { ResponseHead } from '#core/http1/head/head-parser.ts'
import { HttpViolation } from '#core/http1/head/violation.ts'
import type { RequestHead, ResponseHead as Http2ResponseHead } from '#core/http2/message.ts'

/** Translates message heads between HTTP/1.1 and HTTP/2 (RFC 9113 §8.3). */

/** Builds an HTTP/2 request head, without `:scheme`. Host becomes `:authority`. */
export function toHttp2RequestHead(
  method: string,
  path: string,
  headers: Readonly<RawHeaders>,
): RequestHead {
  const host = headerValue(headers, 'host')
  const authority = host === '' ? undefined : host
  return { method, authority, path, headers: withoutHeader(headers, 'host') }
}

export function toHttp1ResponseHead({ status, headers }: Http2ResponseHead): ResponseHead {
  return { status, reason: STATUS_CODES[status] ?? '', minorVersion: 1, headers: [...headers] }
}

/** Whether a response is incomplete without its trailers. Other responses may have trailers too. */
export function expectsTrailers(headers: Readonly<RawHeaders>): boolean {
  return headerValue(headers, 'trailer') !== undefined || isGrpc(headers)
}

/**
 * Chooses the HTTP/1.1 framing for a final HTTP/2 response, and adjusts Content-Length to match.
 */
export function frameResponse(
  head: ResponseHead,
  method: string,
  isEmpty: boolean,
): { head: ResponseHead; framing: BodyFraming } | HttpViolation {
  const framing = responseBodyFraming(head, method)
  if (framing instanceof HttpViolation) return framing
  if (framing.kind === 'none' && head.status !== 204) return { head, framing }
  // Only a chunked body can have trailers.
  if (framing.kind === 'length' && !expectsTrailers(head.headers)) return { head, framing }
  const headers = withoutHeader(head.headers, 'content-length')
  if (framing.kind === 'none') return { head: { ...head, headers }, framing }
  if (!isEmpty) return { head: { ...head, headers }, framing: { kind: 'chunked' } }
  headers.push('content-length', '0')
  return { head: { ...head, headers }, framing: { kind: 'length', bytes: 0 } }
}
