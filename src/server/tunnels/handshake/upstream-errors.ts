import type { ReplyHeaders } from '#io/net/http/local-reply.ts'

/**
 * A handshake rejection: the response status and its JSON `error`. An empty `error` means no body.
 */
export interface UpstreamError {
  readonly status: number
  readonly error: string
  /** Additional response headers. */
  readonly headers?: ReplyHeaders
}
