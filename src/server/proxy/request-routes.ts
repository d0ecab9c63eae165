import type { Socket } from 'node:net'
import type { RouteKey } from '../../cluster/route-key.ts'
import { fieldValue, type Fields } from '../../http/fields.ts'
import { NetworkSet } from '../../net/limits/network-set.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import type { ListenerChoice } from '../balancing/listener-choice.ts'
import type { ListenerChoices } from '../balancing/listener-choices.ts'
import { withoutMcpTag } from '../balancing/session-fields.ts'
import { forwardedHead, type ClientInfo } from '../edge/forwarded-head.ts'
import type { Route } from '../routing/attempts.ts'
import { clientAddress, type Allowed } from './access-control.ts'
import type { PinnedConnections } from './pinned-connections.ts'
import type { ProxyConfig } from './settings.ts'

type RouteSettings = Pick<ProxyConfig, 'trustedProxies' | 'forwarded'>

export interface RequestRoutesOptions {
  /** Of the port. */
  readonly scheme: 'http' | 'https'
  readonly pins: PinnedConnections
  readonly choices: ListenerChoices
}

/** Makes the route of each request: its endpoint, and the head that the upstream receives. */
export class RequestRoutes {
  private readonly scheme: 'http' | 'https'
  private readonly pins: PinnedConnections
  private readonly choices: ListenerChoices
  private forwarded: ProxyConfig['forwarded']
  /** The load balancers whose word about a client counts. */
  trusted: NetworkSet

  constructor({ scheme, pins, choices }: RequestRoutesOptions, settings: RouteSettings) {
    this.scheme = scheme
    this.pins = pins
    this.choices = choices
    this.forwarded = settings.forwarded
    this.trusted = new NetworkSet(settings.trustedProxies)
  }

  configure(settings: RouteSettings): void {
    this.forwarded = settings.forwarded
    this.trusted = new NetworkSet(settings.trustedProxies)
  }

  /** The client's address, as a trusted proxy names it. */
  clientOf(socket: Socket, fields: Readonly<Fields>): string {
    const peer = peerAddress(socket)
    return this.trusted.includes(peer) ? clientAddress(fields, peer) : peer
  }

  /** The choice of the request's listener; undefined when any upstream may have it. */
  choiceOf(
    socket: Socket,
    routeKey: RouteKey,
    fields: Readonly<Fields>,
  ): ListenerChoice | undefined {
    return this.choices.of(routeKey, {
      fields,
      clientAddress: () => this.clientOf(socket, fields),
      isSecure: () => this.isSecure(socket, fields),
    })
  }

  /** `upgrade` is the protocol that the request asks for. */
  of(socket: Socket, { request, routeKey, rate }: Allowed, upgrade?: string): Route {
    const peer = peerAddress(socket)
    const client: ClientInfo = {
      address: peer,
      scheme: this.scheme,
      isProxy: this.trusted.includes(peer),
      forwarded: this.forwarded,
    }
    const { fields, protocol } = request
    const choice = this.choiceOf(socket, routeKey, fields)
    const isTagged = choice?.isBound === true
    const forwarded = isTagged ? { ...request, fields: withoutMcpTag(fields) } : request
    const mayBind = upgrade === undefined && protocol !== 'HTTP/2.0'
    return {
      routeKey,
      clientAddress: peer,
      kind: 'request',
      triedNodes: new Set(),
      healthyOnly: false,
      pinning: this.pins.of({ socket, mayBind, fields, client, routeKey }),
      choice,
      head: forwardedHead(forwarded, client, upgrade),
      rate,
    }
  }

  /** Whether the client speaks TLS, to this node or to a trusted proxy in front of it. */
  private isSecure(socket: Socket, fields: Readonly<Fields>): boolean {
    if (!this.trusted.includes(peerAddress(socket))) return this.scheme === 'https'
    return (fieldValue(fields, 'x-forwarded-proto') ?? this.scheme) === 'https'
  }
}
