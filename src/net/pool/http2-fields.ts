import { STATUS_CODES } from 'node:http'
import type { OutgoingHttpHeaders } from 'node:http2'
import { type BodyFraming, responseBodyFraming } from '../../http1/body/body-framing.ts'
import { type Fields, fieldValue, withoutField } from '../../http/fields.ts'
import type { ResponseHead } from '../../http1/head/head-parser.ts'
import { HttpViolation } from '../../http1/head/violation.ts'
import { errorCode } from '../../std/errors.ts'

/** The translation of heads between HTTP/1.1 and node:http2 (RFC 9113 §8). */

interface RequestHead {
  readonly method: string
  readonly target: string
  readonly fields: Readonly<Fields>
}

/** Calls `send` with the head as node:http2 takes it. Throws when it refuses a field. */
export function sendRequestHead<Sent>(
  { method, target, fields }: RequestHead,
  send: (headers: OutgoingHttpHeaders) => Sent,
): Sent {
  const host = fieldValue(fields, 'host')
  const pseudo = {
    ':method': method,
    ':path': target,
    ...(host !== undefined && { ':authority': host }),
  }
  return sendFields(withoutField(fields, 'host'), (headers) => send({ ...pseudo, ...headers }))
}

/** Calls `send` with fields, such as trailers, as node:http2 takes them. */
export function sendFields<Sent>(
  fields: Readonly<Fields>,
  send: (headers: OutgoingHttpHeaders) => Sent,
): Sent {
  const values = valuesByName(fields)
  try {
    return send(Object.fromEntries(values))
  } catch (error) {
    // Node refuses several lines of fields such as User-Agent. One line means the same (RFC 9110
    // §5.2).
    if (errorCode(error) !== 'ERR_HTTP2_HEADER_SINGLE_VALUE') throw error
    return send(Object.fromEntries([...values].map(joinLines)))
  }
}

function joinLines([name, lines]: readonly [string, string[]]): [string, string] {
  return [name, lines.join(name === 'cookie' ? '; ' : ', ')]
}

/** By lower-case name (RFC 9113 §8.2). */
function valuesByName(fields: Readonly<Fields>): Map<string, string[]> {
  const values = new Map<string, string[]>()
  for (let i = 0; i < fields.length; i += 2) {
    const name = (fields[i] as string).toLowerCase()
    const value = fields[i + 1] as string
    const lines = values.get(name)
    if (lines === undefined) values.set(name, [value])
    else lines.push(value)
  }
  return values
}

/** `lines` begins with `:status`. */
export function responseHead(lines: Fields): ResponseHead {
  const status = Number(lines[1])
  return { status, reason: STATUS_CODES[status] ?? '', minorVersion: 1, fields: lines.slice(2) }
}

/** A final head with what HTTP/1.1 needs in order to find the end of the body. */
export function framedResponse(
  head: ResponseHead,
  method: string,
  isEmpty: boolean,
): { head: ResponseHead; framing: BodyFraming } | HttpViolation {
  // nghttp2 accepts any three digits.
  if (head.status < 200) return new HttpViolation('bad-status-line')
  const framing = responseBodyFraming(head, method)
  if (framing instanceof HttpViolation) return framing
  if (framing.kind === 'none' && head.status !== 204) return { head, framing }
  // Only a chunked body can have trailers.
  const hasTrailers = fieldValue(head.fields, 'trailer') !== undefined
  if (framing.kind === 'length' && !hasTrailers) return { head, framing }
  const fields = withoutField(head.fields, 'content-length')
  if (framing.kind === 'none') return { head: { ...head, fields }, framing }
  if (!isEmpty) return { head: { ...head, fields }, framing: { kind: 'chunked' } }
  fields.push('content-length', '0')
  return { head: { ...head, fields }, framing: { kind: 'length', bytes: 0 } }
}
