import { wantsUpgrade } from '../../http/hop-by-hop.ts'
import type { ErrorResponse } from '../../net/http/error-response.ts'
import { readEdgeRequest } from '../edge/edge-request.ts'
import type { Http1Request } from '../../net/edge/http1-request.ts'
import { loopRefusal } from '../edge/request-loop.ts'
import { isPlainWithBody, UpgradeBody } from '../edge/upgrade-body.ts'
import { UpgradeExchange } from '../exchange/upgrade-exchange.ts'
import { onceDecided, type Decision } from './access-control.ts'
import type { DispatchParts } from './dispatch.ts'
import type { TcpRoute } from './tcp-route.ts'

export interface UpgradeDispatchParts extends DispatchParts {
  readonly tcp: TcpRoute
  /** Handles requests whose upgrade does not count. */
  readonly ordinary: (request: Http1Request) => void
}

/** A request for another protocol, whose body was read and whose access was decided. */
interface DecidedUpgrade {
  readonly decision: Decision
  readonly body: Uint8Array
  /** The protocol. */
  readonly upgrade: string
}

/**
 * Takes each request for another protocol from the edge to its exchange:
 *
 *     readEdgeRequest ─▶ UpgradeBody ─▶ AccessControl ─▶ UpgradeExchange, TcpRoute
 *            ├───────────────┴──────────────┴─▶ error response
 *            └─ the upgrade does not count ─▶ an ordinary request
 */
export class UpgradeDispatch {
  private readonly parts: UpgradeDispatchParts

  constructor(parts: UpgradeDispatchParts) {
    this.parts = parts
  }

  dispatch(client: Http1Request): void {
    const { refused, ordinary, edge } = this.parts
    const { head, socket } = client
    const { readTimeoutMs: timeoutMs } = this.parts.config().http
    const request = readEdgeRequest(head, edge())
    if ('error' in request) {
      refused.request(head, socket, request)
      return client.refuse({ ...request, kind: 'request' })
    }
    const upgrade = wantsUpgrade(request.fields)
    if (upgrade === undefined || isPlainWithBody(request, client)) return ordinary(client)
    // The dispatch of ordinary requests refuses it.
    if (loopRefusal(request.fields) !== undefined) return ordinary(client)
    const read = (body: Uint8Array): void => {
      const decision = this.parts.access.decide(request, socket, this.parts.routes.trusted)
      const goOn = (decided: Decision): void =>
        this.carry(client, { decision: decided, body, upgrade })
      if (!(decision instanceof Promise)) return goOn(decision)
      void onceDecided(client, decision, goOn)
    }
    if (request.body === 'none') return read(new Uint8Array(0))
    const refuse = (errorResponse: ErrorResponse): void => {
      refused.request(head, socket, errorResponse)
      client.refuse(errorResponse)
    }
    const tooLarge = (): void => ordinary(client)
    const options = { framing: request.body, timeoutMs, read, tooLarge, refused: refuse }
    void new UpgradeBody(client, options)
  }

  private carry(client: Http1Request, upgrade: DecidedUpgrade): void {
    const { guard, tcp, routes, config } = this.parts
    const { decision } = upgrade
    if (guard.cutsOff(client.socket, decision.errorResponse)) return
    if (!decision.request.isTcp) return this.carryUpgrade(client, upgrade)
    const clientAddress = routes.clientOf(client.socket, decision.request.fields)
    tcp.carry(client, { decision, clientAddress, timeoutMs: config().timeoutMs })
  }

  private carryUpgrade(client: Http1Request, { decision, ...upgrade }: DecidedUpgrade): void {
    const { shared, routes, tcp, config, isLeaving } = this.parts
    const { socket } = client
    const exchange = new UpgradeExchange(socket, {
      shared,
      request: decision.request,
      clientAddress: routes.clientOf(socket, decision.request.fields),
      timeoutMs: config().timeoutMs,
      routeKey: decision.routeKey,
      release: decision.release,
      ...upgrade,
      early: client.detach(),
      headBytesMax: config().http.maxHeaderBytes,
      connections: tcp.connections,
      declined: () => void (client.isUpgradeDeclined = true),
      mayKeep: () => !isLeaving() && client.keepsConnection,
      kept: (early) => client.reattach(early),
    })
    client.begin(exchange)
    if (decision.errorResponse !== undefined) exchange.refuse(decision.errorResponse)
    else exchange.start(routes.of(socket, decision, upgrade.upgrade))
  }
}
