import type { IncomingMessage } from 'node:http'
import { ENROLLMENT_BYTES_MAX } from '../../protocol/enrollment.ts'
import { refusal } from '../../net/outbound/dial-error.ts'
import { readText, sendRequest } from '../../net/outbound/http-request.ts'
import { networkError, type RouteTarget } from '../../net/outbound/route.ts'
import { toError } from '../../std/errors.ts'
import { jsonOf } from '../../std/shape.ts'
import { connectError } from '../connect/connect-error.ts'
import { PikoError } from '../connect/piko-error.ts'

export interface NodeQuestion<Answer> extends RouteTarget {
  /** The JSON body to POST. If omitted, the request is a GET. */
  readonly body?: object
  /** Parses the response. Returns undefined if the JSON has the wrong shape. */
  readonly parse: (json: unknown) => Answer | undefined
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
}

/**
 * Makes one request of the enrollment protocol (protocol/enrollment.ts). Rejects with a PikoError.
 */
export async function askNode<Answer>(question: NodeQuestion<Answer>): Promise<Answer> {
  const { url, body, parse, timeoutMs, signal: stopped } = question
  const late = AbortSignal.timeout(timeoutMs)
  const post = body && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  }
  try {
    const signal = stopped === undefined ? late : AbortSignal.any([stopped, late])
    const response = await sendRequest({
      ...question,
      headers: {},
      body: undefined,
      ...post,
      signal,
    })
    if (response.statusCode !== 200) throw await refusalOf(response, url)
    const answer = parse(jsonOf(await readText(response, ENROLLMENT_BYTES_MAX)))
    if (answer === undefined) throw new PikoError('not-piko')
    return answer
  } catch (error) {
    if (error instanceof PikoError) throw error
    if (stopped?.aborted === true) throw new PikoError('aborted')
    const cause = late.aborted ? new Error(`waited ${timeoutMs} ms`) : toError(error)
    throw connectError(networkError(question, cause, url.origin))
  }
}

async function refusalOf(response: IncomingMessage, url: URL): Promise<PikoError> {
  const error = await refusal(response)
  const { status, message, isFromNode } = error
  if (isFromNode && status === 404) {
    return new PikoError('unavailable', '404: the node is too old for enrollment', { status })
  }
  if (isFromNode && response.headers['retry-after'] !== undefined) {
    return new PikoError('unavailable', message, { status })
  }
  const isDenied = isFromNode && status === 403
  return isDenied ? new PikoError('unauthorized', message, { status }) : connectError(error, url)
}
