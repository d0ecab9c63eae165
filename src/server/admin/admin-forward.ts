import { TOKEN_FIELD } from '../../announcement/header-fields.ts'
import { fieldValue } from '../../http/fields.ts'
import type { Logger } from '../../log/logger.ts'
import type { LocalRequest, Reply } from '../../net/edge/local-request.ts'
import { ERROR_REPLIES } from '../../net/http/local-reply.ts'
import { sendRequest } from '../../net/outbound/http-request.ts'
import type { ClientTls } from '../../net/tls/client-tls.ts'
import { explainTlsFailure } from '../../net/tls/explain-failure.ts'
import { describeError } from '../../std/errors.ts'

/** How long the other node may take for its head, and pause in its body. */
const TIMEOUT_MS = 15_000

/** The other node verifies the client's token or session as well. */
const REQUEST_FIELDS = ['authorization', TOKEN_FIELD, 'cookie']
const RESPONSE_FIELDS = ['content-type', 'www-authenticate', 'retry-after']

/** The admin port of another node, and the path to ask it for. */
export interface ForwardTarget {
  readonly address: string
  /** Undefined for a port without TLS. */
  readonly tls: ClientTls | undefined
  readonly path: string
}

/** Forwards a request to the admin port of another node, without its body. */
export async function forwardToNode(
  request: LocalRequest,
  { address, tls, path }: ForwardTarget,
  logger: Logger,
): Promise<Reply> {
  const ended = new AbortController()
  const end = (): void => ended.abort()
  const timer = setTimeout(end, TIMEOUT_MS)
  request.signal.addEventListener('abort', end)
  try {
    const response = await sendRequest({
      url: new URL(`${tls === undefined ? 'http' : 'https'}://${address}`),
      tls,
      proxyUrl: 'none',
      method: request.method,
      path,
      headers: only(REQUEST_FIELDS, request.rawHeaders),
      signal: ended.signal,
    })
    const { statusCode: status = 502, rawHeaders } = response.setTimeout(TIMEOUT_MS, end)
    return { status, fields: only(RESPONSE_FIELDS, rawHeaders), stream: response }
  } catch (error) {
    if (ended.signal.aborted) return ERROR_REPLIES.timeout
    const failure = explainTlsFailure(error as Error, tls?.hasCertificate ?? false)
    const reason = failure ?? describeError(error)
    logger.warn('could not forward to the admin port of another node', { address, reason })
    return ERROR_REPLIES.unreachable
  } finally {
    clearTimeout(timer)
  }
}

function only(names: readonly string[], fields: string[]): Record<string, string> {
  return Object.fromEntries(
    names.flatMap((name) => {
      const value = fieldValue(fields, name)
      return value === undefined ? [] : [[name, value]]
    }),
  )
}
