import { headerValue } from '#core/http/headers.ts'
import type { RequestHead } from '#core/http1/head/head-parser.ts'
import { getUpgradeProtocols } from '#core/http/hop-by-hop.ts'
import type { BodyCopy } from './body-copy.ts'

const TOO_LONG =
  'its body was too long to keep; to raise the limit, start piko http with ' +
  '--inspector-max-body-bytes'
export const BODY_DISCARDED = 'its body was discarded to make room for newer ones'

interface Recording {
  readonly head: Readonly<RequestHead>
  readonly body: BodyCopy
  readonly isPending: boolean
}

/** Returns why the recording does not hold the whole request, or undefined if it does. */
export function getRecordingGap(request: Recording): string | undefined {
  const { body, isPending } = request
  const { headers } = request.head
  if (getUpgradeProtocols(headers) !== undefined) return 'the client asked for another protocol'
  const length = Number(headerValue(headers, 'content-length'))
  if (body.byteCount > body.bytesMax || length > body.bytesMax) return TOO_LONG
  if (body.isTruncated) return BODY_DISCARDED
  const hasBody = headerValue(headers, 'transfer-encoding') !== undefined || length > 0
  if (!hasBody || body.trailers !== undefined) return undefined
  return isPending
    ? 'its body is still arriving'
    : 'it ended before the agent had read its whole body'
}
