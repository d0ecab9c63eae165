import { isUtf8 } from 'node:buffer'
import { headerValue, type RawHeaders, withoutHeader } from '#core/http/headers.ts'
import { parseRequestHead } from '#core/http1/head/head-parser.ts'
import { HttpViolation } from '#core/http1/head/violation.ts'
import { hasSecretValue, REDACTED } from '#io/log/redaction.ts'
import { BodyCopy } from './body-copy.ts'
import type { RecordedRequest } from './request-history.ts'

const PARTS = ['method', 'target', 'headers', 'body'] as const
/** The agent sets these headers to match the body. */
const FRAMING_LINE = /^(?:content-length|transfer-encoding):/i

/** The parts of a request to replace in a replay. `headers` has one `Name: value` per line. */
export type RequestEdit = Readonly<Partial<Record<(typeof PARTS)[number], string>>>

/** Parses the body of a replay call. Returns an error message if it is invalid. */
export function parseRequestEdit(json: string): RequestEdit | string {
  let edit: unknown
  try {
    edit = JSON.parse(json || '{}')
  } catch {
    return 'the edit is not valid JSON'
  }
  const isValid =
    edit instanceof Object &&
    Object.entries(edit).every(
      ([name, value]) => PARTS.some((part) => part === name) && typeof value === 'string',
    )
  return isValid ? (edit as RequestEdit) : `an edit may have only the strings ${PARTS.join(', ')}`
}

/** Decodes a header value for display: as UTF-8 if it is valid, or else as Latin-1. */
export function decodeHeaderValue(value: string): string {
  const bytes = Buffer.from(value, 'latin1')
  return isUtf8(bytes) ? bytes.toString() : value
}

/** Formats headers for the editor, with a placeholder for each credential. */
export function formatEditableHeaders(headers: Readonly<RawHeaders>): string {
  return toHeaderLines(headers)
    .map(({ shown }) => shown)
    .filter((line) => !FRAMING_LINE.test(line) && !/^connection: close$/i.test(line))
    .join('\n')
}

/** Returns an edited copy of the request, or an error message. */
export function applyRequestEdit(
  request: RecordedRequest,
  edit: RequestEdit,
): RecordedRequest | string {
  if (Object.keys(edit).length === 0) return request
  const { method = request.head.method, target = request.head.target } = edit
  if (!/^[\w-]+$/.test(method) || method === 'CONNECT') return 'invalid method'
  if (!target.startsWith('/') && target !== '*') return 'the path must start with /'
  const lines = restoreHeaderLines(request.head.headers, edit.headers)
  if (typeof lines === 'string') return lines
  const sentTarget = target === request.head.target ? target : percentEncode(target)
  const head = parseRequestHead([`${method} ${sentTarget} HTTP/1.1`, ...lines, ''].join('\r\n'))
  if (head instanceof HttpViolation) return `invalid request: ${head.message}`
  if (edit.body === undefined) {
    for (const name of ['Content-Length', 'Transfer-Encoding']) {
      const value = headerValue(request.head.headers, name.toLowerCase())
      if (value !== undefined) head.headers = [...head.headers, name, value]
    }
    return { ...request, head, isEdited: true }
  }
  const body = new BodyCopy(request.body.budget)
  body.data(Buffer.from(edit.body))
  body.end([])
  if (body.isTruncated) return `the body is longer than ${body.bytesMax} bytes`
  // The editor shows the decompressed body, without trailers.
  const headers = withoutHeader(withoutHeader(head.headers, 'content-encoding'), 'trailer')
  head.headers = [...headers, 'Content-Length', String(body.byteCount)]
  return { ...request, head, body, isEdited: true }
}

/** Converts the editor's text to Latin-1 lines. An unchanged line gets its original bytes. */
function restoreHeaderLines(
  headers: Readonly<RawHeaders>,
  text = formatEditableHeaders(headers),
): string[] | string {
  const originals = toHeaderLines(headers)
  const lines: string[] = []
  for (const line of text.split('\n').map((untrimmed) => untrimmed.trim())) {
    if (line === '' || FRAMING_LINE.test(line)) continue
    const index = originals.findIndex(({ shown }) => shown === line)
    const [original] = index === -1 ? [] : originals.splice(index, 1)
    if (!/^[^\s:]+:/.test(line)) return `write the header "${line}" as "Name: value"`
    if (original === undefined && line.includes(REDACTED))
      return `replace ${REDACTED} in "${line}" with a value`
    lines.push(original?.sent ?? Buffer.from(line).toString('latin1'))
  }
  return lines
}

function toHeaderLines(headers: Readonly<RawHeaders>): { shown: string; sent: string }[] {
  return headers.flatMap((name, i) => {
    if (i % 2 === 1) return []
    const value = headers[i + 1] as string
    const isSecret = hasSecretValue(name.toLowerCase(), value)
    const shownValue = isSecret ? REDACTED : decodeHeaderValue(value)
    return { shown: `${name}: ${shownValue}`.trim(), sent: `${name}: ${value}` }
  })
}

function percentEncode(target: string): string {
  return target.replaceAll(/[^!-~]+/g, (text) =>
    Buffer.from(text).toString('hex').toUpperCase().replaceAll(/../g, '%$&'),
  )
}
