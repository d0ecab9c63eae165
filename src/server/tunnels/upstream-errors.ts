import type { ReplyFields } from '../../net/http/local-reply.ts'

/** The reason of a refusal: the status of the response and its JSON `error`, '' for no body. */
export interface UpstreamError {
  readonly status: number
  readonly error: string
  /** Fields of the response beside those of every error. */
  readonly fields?: ReplyFields
}
