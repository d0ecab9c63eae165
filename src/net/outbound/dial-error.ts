import type { IncomingMessage } from 'node:http'
import { NODE_FIELD, PORT_FIELD } from '../../protocol/header-fields.ts'
import { CodedError } from '../../std/errors.ts'
import { isObject, jsonOf } from '../../std/shape.ts'

/**
 * `network`: no response, or one that is not a WebSocket handshake. `status`: the server responded
 * with a status other than 101. `proxy`: the HTTP proxy did. `aborted`: the caller cancelled the
 * dial.
 */
export type DialErrorCode = 'network' | 'status' | 'proxy' | 'aborted'

/** The content of a response other than 101. */
export interface DialAnswer {
  readonly status?: number | undefined
  /** Whether it names a node of Piko. Responses of a proxy before the node do not. */
  readonly isFromNode?: boolean
  /** Whether it names the proxy port of a node. */
  readonly isFromProxyPort?: boolean
  /** The member `error` of its JSON body, if it has one. */
  readonly error?: string | undefined
}

/** The failure of a dial, with `status` and `error` of the response if there was one. */
export class DialError extends CodedError<DialErrorCode> {
  override readonly name = 'DialError'
  readonly status: number | undefined
  readonly isFromNode: boolean
  readonly isFromProxyPort: boolean
  readonly error: string | undefined

  constructor(code: DialErrorCode, message: string, answer: DialAnswer & { cause?: unknown } = {}) {
    const { status, isFromNode = false, isFromProxyPort = false, error, ...options } = answer
    super(code, message, options)
    this.status = status
    this.isFromNode = isFromNode
    this.isFromProxyPort = isFromProxyPort
    this.error = error
  }
}

/** The body of an error response is a short JSON object. More bytes are not read. */
const ERROR_BODY_BYTES_MAX = 4_096

/**
 * The error for a server's refusal, with its own text: `401: invalid token`. The connection is
 * closed: node:http lets go of one that could take further requests, and leaves it open.
 */
export async function refusal(response: IncomingMessage): Promise<DialError> {
  const status = response.statusCode as number
  const isFromNode = response.headers[NODE_FIELD] !== undefined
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
  const error = errorText(body)
  const answer = { status, isFromNode, isFromProxyPort: namesProxyPort(response), error }
  return new DialError('status', `${status}: ${error ?? response.statusMessage}`, answer)
}

export function namesProxyPort({ headers }: IncomingMessage): boolean {
  return headers[PORT_FIELD] === 'proxy'
}

/** The member `error` of a JSON body, by which Piko says why it refuses. */
export function errorText(body: string): string | undefined {
  const parsed = jsonOf(body)
  return isObject(parsed) && typeof parsed['error'] === 'string' ? parsed['error'] : undefined
}
