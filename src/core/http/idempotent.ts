const IDEMPOTENT_METHODS: ReadonlySet<string> = new Set([
  'GET',
  'HEAD',
  'OPTIONS',
  'TRACE',
  'PUT',
  'DELETE',
])

/** How many bytes of a request body a node buffers so that it can retry the request. */
export const RETRY_BUFFER_BYTES_MAX = 64 * 1024

/** Whether the method is idempotent (RFC 9110 §9.2.2). */
export function isIdempotent(method: string): boolean {
  return IDEMPOTENT_METHODS.has(method)
}
