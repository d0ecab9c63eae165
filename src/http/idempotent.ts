const IDEMPOTENT: ReadonlySet<string> = new Set([
  'GET',
  'HEAD',
  'OPTIONS',
  'TRACE',
  'PUT',
  'DELETE',
])

/** A node keeps so many bytes of a request's body, to send them again. */
export const REPEATED_BYTES_MAX = 64 * 1024

/** Whether two requests with this method have the same effect as one (RFC 9110 §9.2.2). */
export function isIdempotent(method: string): boolean {
  return IDEMPOTENT.has(method)
}
