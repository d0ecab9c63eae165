import { headerValue, requestHeadBytes } from '#core/http/headers.ts'
import type { AccessLog } from '#io/log/access-log.ts'
import { CLIENT_CLOSED } from '#io/net/http/local-reply.ts'
import type { ServiceExchange } from './service-exchange.ts'

export interface ExchangeSummary {
  readonly method: string
  readonly status: number
  readonly reason: string | undefined
  readonly durationMs: number
  readonly requestBytes: number
  readonly responseBytes: number
  readonly traceId: string | undefined
}

/** Summarizes a finished exchange for the metrics and the access log. */
export function summarizeExchange(exchange: ServiceExchange, durationMs: number): ExchangeSummary {
  const { request, response } = exchange
  // The node cancelled the request before the response began.
  const isCancelled = response.status === 0
  const headBytes =
    request === undefined ? 0 : requestHeadBytes(request.method, request.target, request.headers)
  return {
    method: request?.method ?? '',
    status: isCancelled ? CLIENT_CLOSED.status : response.status,
    reason: exchange.reason ?? (isCancelled ? CLIENT_CLOSED.reason : undefined),
    durationMs,
    requestBytes: headBytes + exchange.requestBytes,
    responseBytes: response.byteCount,
    traceId: response.trace?.traceId,
  }
}

/** Logs a finished exchange. A malformed request is logged without its method, host and path. */
export function logExchange(
  accessLog: AccessLog,
  { request, response, verifiedCaller }: ServiceExchange,
  summary: ExchangeSummary,
  networkService?: { readonly id: string; readonly targetText: string },
): void {
  const { method, status, reason, durationMs, requestBytes, responseBytes, traceId } = summary
  const hasRequest = request !== undefined || response.status !== 0
  if (!hasRequest || !accessLog.isEnabled(status)) return
  const requestHeaders = request?.headers ?? []
  accessLog.write({
    endpointId: networkService?.id,
    networkTarget: networkService?.targetText,
    verifiedCaller,
    proto: request?.minorVersion === 0 ? 'HTTP/1.0' : 'HTTP/1.1',
    method,
    host: headerValue(requestHeaders, 'host') ?? '',
    target: request?.target ?? '',
    requestBytes,
    responseBytes,
    requestId: headerValue(requestHeaders, 'x-request-id'),
    requestHeaders,
    responseHeaders: response.headers,
    status,
    durationMs,
    reason,
    traceId,
  })
}
