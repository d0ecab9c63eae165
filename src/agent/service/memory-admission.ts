import { getDeclaredLength } from '#core/http1/body/body-framing.ts'
import { AGENT_MEMORY_ERROR } from '#core/protocol/error-strings.ts'
import type { Stream } from '#core/yamux/stream.ts'
import { isSmallBody } from '#io/mux/buffer-budget.ts'
import { CLIENT_BUDGET } from '#io/mux/client-budget.ts'
import { ERROR_REPLIES, type LocalReply } from '#io/net/http/local-reply.ts'
import { getSender } from './request-sender.ts'
import type { ServiceRequest } from './service-request.ts'

export const LOW_MEMORY_REPLY: LocalReply = {
  ...ERROR_REPLIES.lowMemory,
  error: AGENT_MEMORY_ERROR,
}

/** Decides whether the agent has the memory for a new request. */
export function admitRequest(stream: Stream, request: ServiceRequest): boolean {
  const isUpgrade = request.upgrade !== undefined
  const byteCount = isUpgrade ? Infinity : getDeclaredLength(request.framing)
  if (!isSmallBody(byteCount)) setClient(stream, request)
  // An upgrade is charged once the service has accepted it, which may be much later.
  return CLIENT_BUDGET.admitBody(stream.client, byteCount, isUpgrade ? 0 : byteCount)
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
  const { address, forwardedFor } = getSender(request)
  stream.client ||= forwardedFor || address
}
