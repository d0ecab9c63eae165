import { errorCode } from '../../std/errors.ts'
import { ERROR_RESPONSES, badRequest, type ErrorResponse } from '../http/error-response.ts'

/**
 * What an error of node:http's parser says about the client:
 *
 * - head-too-large, chunk-too-large: beyond the port's maximum of bytes;
 * - late: no head came in time;
 * - broken-off: the connection ended or failed in the middle of a request, and no response is
 *   awaited;
 * - malformed: the bytes are not HTTP.
 */
export type ParserErrorKind =
  | 'head-too-large'
  | 'chunk-too-large'
  | 'late'
  | 'broken-off'
  | 'malformed'

export function parserErrorKind(error: Error): ParserErrorKind {
  const code = errorCode(error)
  switch (code) {
    case 'HPE_HEADER_OVERFLOW':
      return 'head-too-large'
    // Extensions after the chunk sizes.
    case 'HPE_CHUNK_EXTENSIONS_OVERFLOW':
      return 'chunk-too-large'
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return 'late'
    case 'HPE_INVALID_EOF_STATE':
      return 'broken-off'
    default:
      return code?.startsWith('HPE_') === true ? 'malformed' : 'broken-off'
  }
}

/** The response to a request that node:http's parser refuses, on every port. */
export function parserErrorResponse(error: Error): ErrorResponse {
  switch (parserErrorKind(error)) {
    case 'head-too-large':
      return HEAD_TOO_LARGE
    case 'chunk-too-large':
      return CHUNK_TOO_LARGE
    case 'late':
      return ERROR_RESPONSES.requestTimeout
    default:
      return badRequest(MALFORMED.get(errorCode(error) ?? '') ?? 'malformed request')
  }
}

const HEAD_TOO_LARGE = {
  status: 431,
  error: 'request head too large',
  kind: 'request',
} as const satisfies ErrorResponse

const CHUNK_TOO_LARGE = {
  status: 413,
  error: 'chunk extensions too large',
  kind: 'request',
} as const satisfies ErrorResponse

/** The text for clients, by the parser's code. */
const MALFORMED: ReadonlyMap<string, string> = new Map([
  ['HPE_INVALID_METHOD', 'unknown method'],
  ['HPE_INVALID_URL', 'invalid target'],
  ['HPE_INVALID_VERSION', 'invalid http version'],
  ['HPE_INVALID_CONSTANT', 'invalid request line'],
  ['HPE_INVALID_HEADER_TOKEN', 'invalid header field'],
  ['HPE_INVALID_CONTENT_LENGTH', 'invalid content-length'],
  ['HPE_UNEXPECTED_CONTENT_LENGTH', 'transfer-encoding and content-length exclude each other'],
  ['HPE_INVALID_TRANSFER_ENCODING', 'unsupported transfer-encoding'],
  ['HPE_INVALID_CHUNK_SIZE', 'invalid chunk size'],
  ['HPE_STRICT', 'malformed chunk'],
  ['HPE_CR_EXPECTED', 'a line ends without a carriage return'],
  ['HPE_LF_EXPECTED', 'a line ends without a line feed'],
])
