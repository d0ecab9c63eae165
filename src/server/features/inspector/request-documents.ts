import { HeaderLogFilter } from '#io/log/header-log-filter.ts'
import { redactTarget } from '#io/log/redaction.ts'
import type { RequestDocument } from './request-operations.ts'
import { methodLabel } from '../../ingress/edge/edge-request.ts'
import { classifyOutcome } from '../../proxy/request-outcome.ts'
import type { Outcome } from '../../proxy/routing/client-exchange.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'

/** Formats requests for the admin API, without query strings or credentials. */
export class RequestDocumentBuilder {
  private readonly nodeId: string
  private readonly headerSelection: HeaderLogFilter

  /** `shownHeaders` lists the names of the headers to include; `*` includes all. */
  constructor(nodeId: string, shownHeaders: readonly string[]) {
    this.nodeId = nodeId
    this.headerSelection = new HeaderLogFilter({ allowList: shownHeaders, blockList: [] })
  }

  build(outcome: Outcome, durationMs: number): RequestDocument {
    const { request } = outcome
    return {
      time: new Date().toISOString(),
      node_id: this.nodeId,
      endpoint_id: request.endpointId,
      tenant_id: getTenantId(request),
      client: outcome.clientAddress,
      method: methodLabel(request),
      host: request.host,
      path: redactTarget(request.target),
      protocol: request.protocol,
      status: outcome.status,
      outcome: classifyOutcome(outcome),
      duration_ms: Math.round(durationMs * 10) / 10,
      request_bytes: outcome.requestBytes,
      response_bytes: outcome.responseBytes,
      attempts: outcome.attempts,
      upstream: outcome.upstream,
      cause: outcome.cause,
      reason: outcome.reason,
      request_id: request.requestId?.id,
      trace_id: outcome.traceId,
      request_headers: this.headerSelection.read(request.headers),
      response_headers: this.headerSelection.read(outcome.responseHeaders),
    }
  }
}

/** Returns the caller's tenant, or that of the endpoint if the caller was not admitted. */
export function getTenantId({
  tenantId,
  rejectedRouteKey,
}: Outcome['request']): string | undefined {
  if (tenantId !== undefined || rejectedRouteKey === undefined) return tenantId
  return splitRouteKey(rejectedRouteKey).tenantId || undefined
}
