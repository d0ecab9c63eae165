import type { HttpViolationCode } from '#core/http1/head/violation.ts'
import { badRequest, requestError, type LocalReply } from '../http/local-reply.ts'

const MALFORMED_REPLY = badRequest('malformed request')
const INVALID_HEADER_REPLY = badRequest('invalid header field')

/**
 * The error response for each protocol violation. Violations that apply only to responses never
 * occur here.
 */
const RESPONSES = {
  'head-too-large': requestError(431, 'request head too large'),
  'too-many-fields': requestError(431, 'too many header fields'),
  'bare-line-feed': badRequest('a line ends without a carriage return'),
  'control-character': INVALID_HEADER_REPLY,
  'bad-request-line': badRequest('invalid request line'),
  'bad-status-line': MALFORMED_REPLY,
  'bad-version': badRequest('invalid http version'),
  'bad-field-name': INVALID_HEADER_REPLY,
  'folded-line': INVALID_HEADER_REPLY,
  'bad-host': badRequest('invalid host'),
  'bad-content-length': badRequest('invalid content-length'),
  'bad-transfer-encoding': badRequest('unsupported transfer-encoding'),
  'two-framings': badRequest('transfer-encoding and content-length exclude each other'),
  'connect-body': badRequest('CONNECT is not supported'),
  'bad-chunk': badRequest('malformed chunk'),
  'chunk-line-too-long': requestError(413, 'chunk extensions too large'),
  'trailers-too-large': requestError(431, 'trailers too large'),
  'too-many-informational': MALFORMED_REPLY,
  'no-switch': MALFORMED_REPLY,
  'unasked-switch': MALFORMED_REPLY,
} as const satisfies Record<HttpViolationCode, LocalReply>

export function violationResponse(code: HttpViolationCode): LocalReply {
  return RESPONSES[code]
}
