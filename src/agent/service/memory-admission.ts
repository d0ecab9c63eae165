import { getDeclaredLength } from '#core/http1/body/body-framing.ts'
import { AGENT_MEMORY_ERROR } from '#core/protocol/error-strings.ts'
import { INITIAL_WINDOW_BYTES } from '#core/yamux/frame.ts'
import type { Stream } from '#core/yamux/stream.ts'
import type { Logger } from '#io/log/logger.ts'
import type { AwaitedService } from '#io/memory/request-queue.ts'
import { isSmallBody, SMALL_BODY_BYTES } from '#io/mux/buffer-budget.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import { ERROR_REPLIES, type LocalReply } from '#io/net/http/local-reply.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import { getSender } from './request-sender.ts'
import type { ServiceRequest } from './service-request.ts'

export const LOW_MEMORY_REPLY: LocalReply = {
  ...ERROR_REPLIES.lowMemory,
  error: AGENT_MEMORY_ERROR,
}

const LOW_MEMORY_HINT =
  'the agent has no room for more unanswered requests, such as long polls; raise its memory limit'
const WARNING_INTERVAL_MS = 60_000

/** Returns a function that logs, at most once a minute, that a listener's requests have to wait. */
export function createLowMemoryWarning(
  logger: Pick<Logger, 'warn'> | undefined,
  endpointId: string,
): () => void {
  const filter = new RepeatFilter(WARNING_INTERVAL_MS)
  const fields = { 'endpoint-id': endpointId, advice: LOW_MEMORY_HINT }
  return () => {
    if (filter.isNew(endpointId, performance.now()))
      logger?.warn('requests wait for memory', fields)
  }
}

/** Decides whether the agent has the memory for a new request. */
export function admitRequest(stream: Stream, request: ServiceRequest): boolean {
  const isUpgrade = request.upgrade !== undefined
  const byteCount = isUpgrade ? Infinity : getDeclaredLength(request.framing)
  if (!isSmallBody(byteCount)) setClient(stream, request)
  // An upgrade is charged once the service has accepted it, which may be much later.
  return CLIENT_BUDGET.admitBody(stream.client, byteCount, isUpgrade ? 0 : byteCount)
}

/** Queues a request. Returns a function that cancels it, or undefined if the queue is full. */
export function waitForMemory(
  service: AwaitedService,
  request: ServiceRequest,
  start: () => void,
): (() => void) | undefined {
  // A body of unknown length is usually small.
  const byteCount = getDeclaredLength(request.framing) ?? SMALL_BODY_BYTES
  const bodyBytes = Math.min(byteCount, INITIAL_WINDOW_BYTES)
  const client = getClientKey(request)
  return CLIENT_BUDGET.responses.enqueue({ service, client, bodyBytes, start })
}

/** `byteCount` is the response's declared length, or Infinity after an upgrade. */
export function admitResponse(
  stream: Stream,
  request: ServiceRequest,
  byteCount: number | undefined,
): boolean {
  if (!isSmallBody(byteCount)) setClient(stream, request)
  const { method } = request.head
  // The agent holds one read of a response, which is charged at once, and not its window.
  return CLIENT_BUDGET.admitResponse(stream.client, { method, byteCount }, 0)
}

/** Names the client that the stream's buffers are charged to. Small requests skip that work. */
function setClient(stream: Stream, request: ServiceRequest): void {
  stream.client ||= getClientKey(request)
}

function getClientKey(request: ServiceRequest): string {
  const { address, forwardedFor } = getSender(request)
  return forwardedFor || address
}
