import type { Socket } from 'node:net'
import { addAbortSignal } from 'node:stream'
import { headerValue, withoutHeader } from '#core/http/headers.ts'
import { withoutHopByHop } from '#core/http/hop-by-hop.ts'
import { formatRequestHead } from '#core/http1/head/head-writer.ts'
import { type ResponseHandler, ResponseReader } from '#core/http1/response-reader.ts'
import { encodeChunk, encodeLastChunk } from '#io/net/http/chunked-body.ts'
import { decodeLatin1, encodeLatin1 } from '#io/net/http/latin1.ts'
import { formatDuration } from '#std/duration.ts'
import { describeError } from '#std/errors.ts'
import { HEAD_BYTES_MAX } from '../service/service-exchange.ts'
import { BodyCopy } from './body-copy.ts'
import { replayOverHttp2, type ReplayResponse } from './http2-replay.ts'
import { BODY_DISCARDED } from './recording-gap.ts'
import type { Destination, RecordedRequest, RequestHistory } from './request-history.ts'

/** Ends a streaming response, since a replay has no client that would close it. */
const DURATION_MAX_MS = 600_000

export interface Replay {
  readonly pending: RecordedRequest
  readonly finished: Promise<RecordedRequest>
}

/** Applies the listener's base path and header rules. The result may contain their secrets. */
export function toServiceHead({ head, destination }: RecordedRequest): RecordedRequest['head'] {
  const headers = withoutHopByHop(head.headers)
  return {
    ...head,
    minorVersion: 1,
    target: head.target === '*' ? '*' : `${destination.service.basePath}${head.target}`,
    headers: destination.rewrite?.request(head.method, headers) ?? headers,
  }
}

/**
 * Sends a recorded request to the service again and records the response, or a 502 if there is
 * none. It bypasses node:http, which adds and regroups headers.
 */
export function startReplay(request: RecordedRequest, history: RequestHistory): Replay {
  const timeMs = Date.now()
  const startedMs = performance.now()
  const response: ReplayResponse = { status: 0, responseHeaders: [], responseBody: new BodyCopy() }
  const snapshot = (): Omit<RecordedRequest, 'id'> => ({
    ...request,
    ...response,
    timeMs,
    durationMs: performance.now() - startedMs,
    reason: undefined,
    isPending: true,
    rejected: false,
    repeats: request.id,
  })
  const id = history.addPending(snapshot)
  const finished = send(request, response).then((reason) =>
    history.add({ ...snapshot(), status: response.status || 502, isPending: false, reason }, id),
  )
  return { pending: { ...snapshot(), id }, finished }
}

/** Fills in `response`. Returns the reason if it is missing or incomplete. */
async function send(
  request: RecordedRequest,
  response: ReplayResponse,
): Promise<string | undefined> {
  const { destination, body } = request
  const timeoutMs = destination.timeoutMs || DURATION_MAX_MS
  const limitMs = Math.max(timeoutMs, DURATION_MAX_MS)
  const controller = new AbortController()
  const { signal } = controller
  const timers = [
    setTimeout(() => {
      if (response.status === 0) controller.abort(`no response within ${formatDuration(timeoutMs)}`)
    }, timeoutMs).unref(),
    setTimeout(() => controller.abort(`closed after ${formatDuration(limitMs)}`), limitMs).unref(),
  ]
  try {
    const head = toServiceHead(request)
    const socket = (await dial(destination, signal)).unref()
    if (body.isTruncated) {
      socket.destroy()
      return BODY_DISCARDED
    }
    if (destination.isH2c) await replayOverHttp2(socket, { head, body }, response)
    else {
      socket.write(serializeRequest(request, head))
      await readResponse(socket, head.method, response)
    }
    return undefined
  } catch (error) {
    return signal.aborted ? String(signal.reason) : describeError(error)
  } finally {
    for (const timer of timers) clearTimeout(timer)
  }
}

function serializeRequest(request: RecordedRequest, head: RecordedRequest['head']): Buffer {
  const { bytes, trailers = [] } = request.body
  // An HTTP/2 client can send both a Content-Length and trailers.
  const isChunked =
    headerValue(request.head.headers, 'transfer-encoding') !== undefined ||
    (trailers.length > 0 && headerValue(head.headers, 'trailer') !== undefined)
  if (!isChunked) return Buffer.concat([encodeLatin1(formatRequestHead(head)), bytes])
  const headers = [...withoutHeader(head.headers, 'content-length'), 'Transfer-Encoding', 'chunked']
  return Buffer.concat([
    encodeLatin1(formatRequestHead({ ...head, headers })),
    ...(bytes.length > 0 ? encodeChunk(bytes) : []),
    encodeLastChunk(trailers),
  ])
}

/** Connects to the service. `signal` cancels the dial or destroys the socket. */
async function dial({ service, dialer }: Destination, signal: AbortSignal): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      cancel()
      reject(new Error(String(signal.reason)))
    }
    signal.addEventListener('abort', onAbort)
    const cancel = dialer().dial(service, {}, (outcome) => {
      signal.removeEventListener('abort', onAbort)
      if (outcome instanceof Error) reject(outcome)
      else resolve(addAbortSignal(signal, outcome).on('error', reject))
    })
  })
}

/** Reads one response and closes the socket. */
async function readResponse(
  socket: Socket,
  requestMethod: string,
  response: ReplayResponse,
): Promise<void> {
  const handler: ResponseHandler = {
    onInformational: () => {},
    head: ({ status, headers }) => {
      response.status = status
      response.responseHeaders = withoutHopByHop(headers)
    },
    data: (chunk) => response.responseBody.data(chunk),
    end: (trailers) => response.responseBody.end(trailers),
  }
  const options = { requestMethod, decodeLatin1, headBytesMax: HEAD_BYTES_MAX }
  const reader = new ResponseReader(handler, options)
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    reader.push(chunk)
    if (reader.violation !== undefined)
      throw new Error(`invalid response: ${reader.violation.message}`)
    if (reader.done) return
  }
  if (reader.finish() === 'truncated')
    throw new Error('the service closed the connection before the end of its response')
}
