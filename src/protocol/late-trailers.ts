/**
 * Trailers after a body with a Content-Length, which HTTP/2 has and HTTP/1.1 has not. In a tunnel
 * the head stays as it is, and a trailer section follows the body, as it follows a last chunk:
 *
 *     Connection: x-piko-trailers ⏎ Content-Length: 2 ⏎ ⏎   hi   grpc-status: 0 ⏎ ⏎
 *
 * Both signs are options of Connection, so that every proxy removes them: neither a client nor a
 * service can send one, or sees one.
 */

/** In a request or a response: a trailer section, which may be empty, follows its body. */
export const HAS_TRAILERS = 'x-piko-trailers'

/** In a request: the response may have HAS_TRAILERS. */
const TAKES_TRAILERS = 'x-piko-takes-trailers'

const BOTH = `${TAKES_TRAILERS}, ${HAS_TRAILERS}`
const TAKES = `Connection: ${TAKES_TRAILERS}\r\n`
const HAS_AND_TAKES = `Connection: ${BOTH}\r\n`
const OPTIONS_LINE = new RegExp(`^(?:${TAKES}|${HAS_AND_TAKES})`, 'm')

/** The head of an HTTP/2 client's request, for an upstream with `late-trailers`. */
export function withLateTrailers(head: string, hasTrailers: boolean): string {
  const lineEnd = head.indexOf('\r\n') + 2
  return head.slice(0, lineEnd) + (hasTrailers ? HAS_AND_TAKES : TAKES) + head.slice(lineEnd)
}

/** Removes the line of `withLateTrailers` from a request's fields, and returns what it said. */
export function takeLateTrailers(fields: string[]): 'none' | 'takes' | 'has-and-takes' {
  for (let i = 0; i < fields.length; i += 2) {
    const value = fields[i + 1]
    if (fields[i] !== 'Connection' || (value !== TAKES_TRAILERS && value !== BOTH)) continue
    fields.splice(i, 2)
    return value === BOTH ? 'has-and-takes' : 'takes'
  }
  return 'none'
}

/**
 * Undoes `withLateTrailers`, in a head with or without its first line. `bodyBytes` is infinite
 * unless a trailer section follows the body.
 */
export function withoutLateTrailers(head: string): { head: string; bodyBytes: number } {
  const [line] = OPTIONS_LINE.exec(head) ?? []
  const length = line === HAS_AND_TAKES ? /^content-length: (\d+)\r$/im.exec(head)?.[1] : undefined
  return { head: head.replace(OPTIONS_LINE, ''), bodyBytes: Number(length ?? Infinity) }
}
