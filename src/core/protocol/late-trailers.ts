/**
 * "Late trailers" are trailers after a body with a Content-Length, which HTTP/2 allows and HTTP/1.1
 * does not. In a tunnel, the head keeps its Content-Length and a trailer section follows the body,
 * in the same format as after a last chunk:
 *
 *     Connection: x-piko-trailers ⏎ Content-Length: 2 ⏎ ⏎   hi   grpc-status: 0 ⏎ ⏎
 *
 * The two options below signal this encoding. They are sent in the Connection header, so every
 * proxy strips them. Clients and services can neither send nor see them.
 */

/**
 * Connection option in a request or response: a trailer section, possibly empty, follows the body.
 */
export const HAS_TRAILERS_OPTION = 'x-piko-trailers'

/**
 * Connection option in a request: the client accepts trailers after a response with a
 * Content-Length.
 */
const ACCEPTS_TRAILERS_OPTION = 'x-piko-takes-trailers'

const BOTH_TRAILER_OPTIONS = `${ACCEPTS_TRAILERS_OPTION}, ${HAS_TRAILERS_OPTION}`
const ACCEPTS_TRAILERS_LINE = `Connection: ${ACCEPTS_TRAILERS_OPTION}\r\n`
const BOTH_TRAILER_OPTIONS_LINE = `Connection: ${BOTH_TRAILER_OPTIONS}\r\n`
const OPTIONS_LINE = new RegExp(`^(?:${ACCEPTS_TRAILERS_LINE}|${BOTH_TRAILER_OPTIONS_LINE})`, 'm')

/**
 * Adds the late-trailer Connection options to an HTTP/2 client's request head. The upstream must
 * support the `late-trailers` feature.
 */
export function withLateTrailers(head: string, hasTrailers: boolean): string {
  const lineEnd = head.indexOf('\r\n') + 2
  return (
    head.slice(0, lineEnd) +
    (hasTrailers ? BOTH_TRAILER_OPTIONS_LINE : ACCEPTS_TRAILERS_LINE) +
    head.slice(lineEnd)
  )
}

/**
 * Removes the header that `withLateTrailers` added, and returns which Connection options it
 * contained.
 */
export function takeLateTrailers(headers: string[]): 'none' | 'takes' | 'has-and-takes' {
  for (let i = 0; i < headers.length; i += 2) {
    const value = headers[i + 1]
    if (
      headers[i] !== 'Connection' ||
      (value !== ACCEPTS_TRAILERS_OPTION && value !== BOTH_TRAILER_OPTIONS)
    )
      continue
    headers.splice(i, 2)
    return value === BOTH_TRAILER_OPTIONS ? 'has-and-takes' : 'takes'
  }
  return 'none'
}

/**
 * Removes the Connection header that `withLateTrailers` added. `head` may omit the request line.
 * The returned `bodyBytes` is the Content-Length if a trailer section follows the body, and
 * Infinity otherwise.
 */
export function withoutLateTrailers(head: string): { head: string; bodyBytes: number } {
  const [line] = OPTIONS_LINE.exec(head) ?? []
  const length =
    line === BOTH_TRAILER_OPTIONS_LINE ? /^content-length: (\d+)\r$/im.exec(head)?.[1] : undefined
  return { head: head.replace(OPTIONS_LINE, ''), bodyBytes: Number(length ?? Infinity) }
}
