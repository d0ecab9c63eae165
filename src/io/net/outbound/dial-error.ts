import type { IncomingMessage } from 'node:http'
import { readServerError, type ServerError } from '#core/protocol/error-strings.ts'
import { NODE_HEADER, PORT_HEADER } from '#core/protocol/piko-headers.ts'
import { CodedError } from '#std/errors.ts'
import { shapeValidator, tryParseJson } from '#std/shape.ts'

/**
 * Why a dial failed:
 *
 * - `network`: there was no response, or it was not a WebSocket handshake
 * - `status`: the server responded with a status other than 101
 * - `proxy`: the HTTP proxy responded with an error
 * - `aborted`: the caller cancelled the dial
 */
export type DialErrorCode = 'network' | 'status' | 'proxy' | 'aborted'

/** Details of a non-101 response. */
export interface DialResponse {
  readonly status?: number | undefined
  /** Whether the response identifies a Piko node, as opposed to a proxy in front of it. */
  readonly isFromNode?: boolean
  /** Whether the response identifies a node's proxy port. */
  readonly isFromProxyPort?: boolean
  /** The error in the JSON body, if any. */
  readonly error?: ServerError | undefined
}

/** A failed dial, with the response's `status` and `error` if there was a response. */
export class DialError extends CodedError<DialErrorCode> {
  override readonly name = 'DialError'
  readonly status: number | undefined
  readonly isFromNode: boolean
  readonly isFromProxyPort: boolean
  readonly error: ServerError | undefined

  constructor(
    code: DialErrorCode,
    message: string,
    response: DialResponse & { cause?: unknown } = {},
  ) {
    const { status, isFromNode = false, isFromProxyPort = false, error, ...options } = response
    super(code, message, options)
    this.status = status
    this.isFromNode = isFromNode
    this.isFromProxyPort = isFromProxyPort
    this.error = error
  }
}

/** Error bodies are short JSON objects, so reading stops after this many bytes. */
const ERROR_BODY_BYTES_MAX = 4_096

const asErrorDetails = shapeValidator({ claim: 'text?', expires_at: 'text?' })

/**
 * Converts an error response to a DialError with the server's message, such as
 * `401: invalid token`. Also closes the socket, because node:http would release a reusable one and
 * leave it open.
 */
export async function readDialError(response: IncomingMessage): Promise<DialError> {
  const status = response.statusCode as number
  const isFromNode = response.headers[NODE_HEADER] !== undefined
  const { socket } = response
  let body = ''
  try {
    for await (const chunk of response.setEncoding('utf8')) {
      body += chunk as string
      if (body.length > ERROR_BODY_BYTES_MAX) break
    }
  } catch (cause) {
    return new DialError('status', `${status}`, { status, isFromNode, cause })
  } finally {
    socket.destroy()
  }
  const parsedBody = tryParseJson(body)
  const error = readServerError(parsedBody)
  // Quote the `error` string as it is, because the manual lists errors under these strings.
  const text = error && (parsedBody as { readonly error: string }).error
  const fields = asErrorDetails(parsedBody)
  const note = formatNote('failed claim:', fields?.claim) + formatNote('until', fields?.expires_at)
  const details = { status, isFromNode, isFromProxyPort: isProxyPortResponse(response), error }
  return new DialError('status', `${status}: ${text ?? response.statusMessage}${note}`, details)
}

function formatNote(label: string, value: string | undefined): string {
  return value && /^[ -~]{1,200}$/.test(value) ? ` (${label} ${value})` : ''
}

export function isProxyPortResponse({ headers }: IncomingMessage): boolean {
  return headers[PORT_HEADER] === 'proxy'
}
