import type { CloseCause } from '#core/http2/close-cause.ts'
import { ErrorCode } from '#core/http2/frame/frame.ts'

/** The error code names of RFC 9113 §7, indexed by code. */
const CODE_NAMES = [
  'NO_ERROR',
  'PROTOCOL_ERROR',
  'INTERNAL_ERROR',
  'FLOW_CONTROL_ERROR',
  'SETTINGS_TIMEOUT',
  'STREAM_CLOSED',
  'FRAME_SIZE_ERROR',
  'REFUSED_STREAM',
  'CANCEL',
  'COMPRESSION_ERROR',
  'CONNECT_ERROR',
  'ENHANCE_YOUR_CALM',
  'INADEQUATE_SECURITY',
  'HTTP_1_1_REQUIRED',
]

/** The error for a request to an HTTP/2 service that ended abnormally. */
export class Http2Error extends Error {
  /** The kind of failure, the reset code, and whether the request is known to be unprocessed. */
  readonly closeCause: CloseCause

  constructor(closeCause: CloseCause, message = describe(closeCause)) {
    super(message)
    this.closeCause = closeCause
  }
}

/** Whether the service responded with HTTP_1_1_REQUIRED. */
export function requiresHttp1({ kind, code }: CloseCause): boolean {
  return code === ErrorCode.http11Required && (kind === 'peer-reset' || kind === 'peer-go-away')
}

function describe({ kind, code, detail }: CloseCause): string {
  const name = CODE_NAMES[code] ?? `code ${code}`
  if (kind === 'peer-reset') return `the service reset the HTTP/2 stream (${name})`
  if (kind === 'peer-go-away') return `the service closed the HTTP/2 connection (${name})`
  if (kind === 'malformed') return `malformed HTTP/2 response: ${detail}`
  if (kind === 'flood') return `too many HTTP/2 frames: ${detail}`
  return `HTTP/2: ${detail}`
}
