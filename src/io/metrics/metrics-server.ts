import type { LocalRequest, Reply } from '../net/edge/local-request.ts'
import { LocalServer } from '../net/edge/local-server.ts'
import { localReply } from '../net/http/local-reply.ts'
import type { Metrics } from './metrics.ts'

/** Timeout for receiving a request's head, and again for its body. */
const REQUEST_TIMEOUT_MS = 60_000

/**
 * Creates the agent's metrics server, which serves Prometheus metrics, health checks and, on other
 * paths, the web UI.
 */
export function createMetricsServer(
  metrics: Metrics,
  isReady: () => boolean,
  statusPage: { respond(request: LocalRequest): Promise<Reply> } | undefined,
): LocalServer {
  const respond = async (request: LocalRequest): Promise<Reply> =>
    (await respondToProbe(request, request.url, { metrics, isReady: isReady() })) ??
    statusPage?.respond(request) ??
    localReply(404)
  return new LocalServer({ name: 'metrics', timeoutMs: REQUEST_TIMEOUT_MS, handler: { respond } })
}

/** Responds to a scrape or health check. Returns undefined for any other path. */
export async function respondToProbe(
  { headers }: LocalRequest,
  path: string,
  { metrics, isReady }: { readonly metrics: Metrics; readonly isReady: boolean },
): Promise<Reply | undefined> {
  if (path === '/health') return localReply(200)
  if (path === '/ready') return localReply(isReady ? 200 : 503)
  if (path !== '/metrics') return undefined
  const { contentType, text } = await metrics.exposition(headers.accept)
  return localReply(200, { 'content-type': contentType }, text)
}
