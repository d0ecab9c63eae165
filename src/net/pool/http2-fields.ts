import { STATUS_CODES } from 'node:http'
import { type BodyFraming, responseBodyFraming } from '../../http1/body/body-framing.ts'
import { type Fields, fieldValue, withoutField } from '../../http/fields.ts'
import { isGrpc } from '../../http/grpc.ts'
import type { ResponseHead } from '../../http1/head/head-parser.ts'
import { HttpViolation } from '../../http1/head/violation.ts'
import type { RequestHead, ResponseHead as Http2ResponseHead } from '../../http2/message.ts'

/** Translates message heads between HTTP/1.1 and HTTP/2 (RFC 9113 §8.3). */

/** Builds an HTTP/2 request head, without `:scheme`. Host becomes `:authority`. */
export function requestHead(method: string, path: string, fields: Readonly<Fields>): RequestHead {
  const host = fieldValue(fields, 'host')
  const authority = host === '' ? undefined : host
  return { method, authority, path, fields: withoutField(fields, 'host') }
}

export function responseHead({ status, fields }: Http2ResponseHead): ResponseHead {
  return { status, reason: STATUS_CODES[status] ?? '', minorVersion: 1, fields: [...fields] }
}

/** Whether a response is incomplete without its trailers. Other responses may have trailers too. */
export function promisesTrailers(fields: Readonly<Fields>): boolean {
  return fieldValue(fields, 'trailer') !== undefined || isGrpc(fields)
}

/**
 * Chooses the HTTP/1.1 framing for a final HTTP/2 response, and adjusts Content-Length to match.
 */
export function framedResponse(
  head: ResponseHead,
  method: string,
  isEmpty: boolean,
): { head: ResponseHead; framing: BodyFraming } | HttpViolation {
  const framing = responseBodyFraming(head, method)
  if (framing instanceof HttpViolation) return framing
  if (framing.kind === 'none' && head.status !== 204) return { head, framing }
  // Only a chunked body can have trailers.
  if (framing.kind === 'length' && !promisesTrailers(head.fields)) return { head, framing }
  const fields = withoutField(head.fields, 'content-length')
  if (framing.kind === 'none') return { head: { ...head, fields }, framing }
  if (!isEmpty) return { head: { ...head, fields }, framing: { kind: 'chunked' } }
  fields.push('content-length', '0')
  return { head: { ...head, fields }, framing: { kind: 'length', bytes: 0 } }
}
