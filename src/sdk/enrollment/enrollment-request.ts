import type { Agent, IncomingMessage } from 'node:http'
import { ENROLLMENT_BYTES_MAX } from '#core/protocol/enrollment.ts'
import { readDialError } from '#io/net/outbound/dial-error.ts'
import { readText, sendRequest } from '#io/net/outbound/http-request.ts'
import { networkError, type RouteTarget } from '#io/net/outbound/route.ts'
import { createBalancingDialer } from '#io/net/socket/socket-dialer.ts'
import { toError } from '#std/errors.ts'
import { tryParseJson } from '#std/shape.ts'
import { toConnectError } from '../connect/connect-error.ts'
import { PikoError } from '../connect/piko-error.ts'

export interface EnrollmentRequestOptions<Result> extends RouteTarget {
  /** The JSON body to POST. If omitted, the request is a GET. */
  readonly body?: object
  /** Parses the response. Returns undefined if the JSON has the wrong shape. */
  readonly parse: (json: unknown) => Result | undefined
  readonly connections: Agent
  /** Called if a node responds with an error, as opposed to a proxy or the network. */
  readonly onRefused: () => void
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
}

/**
 * Makes one request of the enrollment protocol (core/protocol/enrollment.ts). Rejects with a
 * PikoError.
 */
export async function sendEnrollmentRequest<Result>(
  options: EnrollmentRequestOptions<Result>,
): Promise<Result> {
  const { url, body, parse, timeoutMs, signal: stopSignal } = options
  const timeoutSignal = AbortSignal.timeout(timeoutMs)
  const postOptions = body && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  }
  try {
    const signal =
      stopSignal === undefined ? timeoutSignal : AbortSignal.any([stopSignal, timeoutSignal])
    const response = await sendRequest({
      ...options,
      dialer: createBalancingDialer(),
      headers: {},
      body: undefined,
      ...postOptions,
      signal,
    })
    if (response.statusCode !== 200) throw await toEnrollmentError(response, options)
    const result = parse(tryParseJson(await readText(response, ENROLLMENT_BYTES_MAX)))
    if (result === undefined) throw new PikoError('not-piko')
    return result
  } catch (error) {
    if (error instanceof PikoError) throw error
    if (stopSignal?.aborted === true) throw new PikoError('aborted')
    const cause = timeoutSignal.aborted
      ? new Error(`timed out after ${timeoutMs} ms`)
      : toError(error)
    throw toConnectError(networkError(options, cause, url.origin))
  }
}

async function toEnrollmentError(
  response: IncomingMessage,
  { url, onRefused }: EnrollmentRequestOptions<unknown>,
): Promise<PikoError> {
  const error = await readDialError(response)
  const { status, message, isFromNode } = error
  const options = { status, serverCode: error.error?.code }
  if (isFromNode) onRefused()
  if (isFromNode && response.headers['retry-after'] !== undefined) {
    return new PikoError('unavailable', message, options)
  }
  const isDenied = isFromNode && status === 403
  return isDenied ? new PikoError('unauthorized', message, options) : toConnectError(error, url)
}
