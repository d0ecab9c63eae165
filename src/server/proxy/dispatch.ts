import { nodeTimeoutMs } from '../../http1/response-timeout.ts'
import type { ClientRequest } from '../../net/edge/client-request.ts'
import { type EdgeSettings, readEdgeRequest, refusalOf } from '../edge/edge-request.ts'
import type { SlowBodies } from '../edge/slow-bodies.ts'
import { HttpExchange } from '../exchange/http-exchange.ts'
import type { PortGuard } from '../limits/port-guard.ts'
import type { AttemptsShared } from '../routing/attempts.ts'
import { onceDecided, type AccessControl, type Decision } from './access-control.ts'
import type { RefusedRequests } from './refused-requests.ts'
import type { RequestRoutes } from './request-routes.ts'
import type { ProxyConfig } from './settings.ts'

/** What the dispatch of requests and that of upgrades share. */
export interface DispatchParts {
  readonly shared: AttemptsShared
  readonly access: AccessControl
  readonly routes: RequestRoutes
  readonly refused: RefusedRequests
  readonly edge: () => EdgeSettings
  readonly guard: PortGuard
  /** The settings that hold now. */
  readonly config: () => ProxyConfig
  /** Whether the node leaves: each response then closes its connection. */
  readonly isLeaving: () => boolean
}

/**
 * Takes each request from the edge to its exchange:
 *
 *     readEdgeRequest ─▶ AccessControl ─▶ HttpExchange
 *            └───────────────┴─▶ error response
 */
export class RequestDispatch {
  private readonly parts: DispatchParts
  private readonly slowBodies: SlowBodies

  constructor(parts: DispatchParts, slowBodies: SlowBodies) {
    this.parts = parts
    this.slowBodies = slowBodies
  }

  dispatch(client: ClientRequest): void {
    const { refused, access, routes, edge } = this.parts
    const { head, socket } = client
    const request = readEdgeRequest(head, edge())
    if ('error' in request) {
      refused.request(head, socket, request)
      return client.refuse({ ...request, kind: 'request' })
    }
    const refusal = refusalOf(request, client.expectation)
    if (refusal !== undefined) {
      refused.request(head, socket, refusal)
      return client.refuse(refusal)
    }
    const decision = access.decide(request, socket, routes.trusted)
    if (!(decision instanceof Promise)) return this.carry(client, decision)
    void onceDecided(client, decision, (decided) => this.carry(client, decided))
  }

  private carry(client: ClientRequest, decision: Decision): void {
    const { shared, guard, routes } = this.parts
    const { timeoutMs, http } = this.parts.config()
    const { upgrade } = client.head
    if (guard.cutsOff(client.socket, decision.errorResponse)) return
    const exchange = new HttpExchange(client, {
      shared,
      request: decision.request,
      clientAddress: routes.clientOf(client.socket, decision.request.fields),
      timeoutMs: nodeTimeoutMs(timeoutMs, decision.request.fields),
      routeKey: decision.routeKey,
      release: decision.release,
      headBytesMax: http.maxHeaderBytes,
      slowBodies: this.slowBodies,
      isUpgrade: upgrade !== undefined,
    })
    client.begin(exchange)
    if (decision.errorResponse !== undefined) exchange.refuse(decision.errorResponse)
    else exchange.start(routes.of(client.socket, decision, upgrade))
  }
}
