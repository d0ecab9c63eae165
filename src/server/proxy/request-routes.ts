import type { Socket } from 'node:net'
import { type Fields, fieldValues, withoutField } from '../../http/fields.ts'
import { proxyHeaderFor } from '../../net/socket/peer-address.ts'
import type { ListenerChoice } from '../balancing/listener-choice.ts'
import type { ListenerChoices } from '../balancing/listener-choices.ts'
import { withoutMcpTag } from '../balancing/session-fields.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import { forwardedHead } from '../edge/forwarded-head.ts'
import { type Mount, type ToldPlace, withPrefixedLocation } from '../hosts/host-paths.ts'
import type { Route } from '../routing/attempts.ts'
import type { Decision } from '../access/access-control.ts'
import { type Client, speaksTls, type TrustedProxies } from '../access/client-address.ts'
import type { PinnedConnections } from './pinned-connections.ts'
import type { ProxyConfig } from './settings.ts'

type Allowed = Extract<Decision, { readonly check: unknown }>

type RouteSettings = Pick<ProxyConfig, 'forwarded'>

export interface RequestRoutesOptions {
  /** The proxy port's own scheme. */
  readonly scheme: 'http' | 'https'
  readonly proxies: TrustedProxies
  readonly pins: PinnedConnections
  readonly choices: ListenerChoices
}

/** Identifies a request's client and builds its route: the destination and the head to forward. */
export class RequestRoutes {
  private readonly options: RequestRoutesOptions
  private forwarded: ProxyConfig['forwarded']

  constructor(options: RequestRoutesOptions, settings: RouteSettings) {
    this.options = options
    this.forwarded = settings.forwarded
  }

  configure(settings: RouteSettings): void {
    this.forwarded = settings.forwarded
  }

  clientOf(socket: Socket, fields: Readonly<Fields>): Client {
    const { scheme, proxies } = this.options
    const { address, isProxy, namedAddress, isDoubtful } = proxies.clientOf(socket, fields)
    const isSecure = speaksTls(isProxy, fields, scheme)
    const { forwarded } = this
    return { socket, address, scheme, isProxy, forwarded, namedAddress, isDoubtful, isSecure }
  }

  /** Builds the route for an admitted request. `upgrade` is the protocol it requests, if any. */
  of(client: Client, allowed: Allowed, upgrade: string | undefined): Route {
    const { pins, choices } = this.options
    const { request, routeKey, check, rate } = allowed
    const { policy, mount } = check
    const added = check.proofs.find(({ responseFields }) => responseFields)?.responseFields
    const { fields, protocol, isTcp } = request
    const { socket } = client
    const choice = policy.balancing && choices.of(routeKey, policy.balancing, fields, client)
    let sent = choice?.isBound === true ? { ...request, fields: withoutMcpTag(fields) } : request
    const mayBind = upgrade === undefined && protocol !== 'HTTP/2.0'
    let hook = responseHookOf(allowed, choice)
    if (mount?.isStripped === true) {
      const [told, inner] = [toldPlace(sent, client, mount), hook]
      sent = stripped(sent, mount, told)
      hook = (got, status) => withPrefixedLocation(inner?.(got, status) ?? got, mount, told)
    }
    return {
      routeKey,
      clientAddress: client.address,
      namedAddress: client.namedAddress,
      kind: isTcp ? 'connection' : 'request',
      hasLateTrailers: protocol === 'HTTP/2.0' && upgrade === undefined,
      proxyHeader: isTcp ? proxyHeaderFor(socket, client.namedAddress) : undefined,
      triedNodes: new Set(),
      healthyOnly: false,
      pinning: isTcp ? undefined : pins.of({ socket, mayBind, fields, client, routeKey }),
      choice,
      head: isTcp ? '' : forwardedHead(sent, client, upgrade),
      rate,
      responseHook:
        added === undefined
          ? hook
          : (received, status) => [...(hook?.(received, status) ?? received), ...added],
    }
  }
}

/**
 * Builds the forwarded hosts and prefix. Only clients trusted with the other X-Forwarded-* headers
 * may supply a host or an outer prefix.
 */
function toldPlace({ host, fields }: EdgeRequest, client: Client, mount: Mount): ToldPlace {
  const isTrusted = client.isProxy || client.forwarded === 'trust'
  const sent = (name: string): string | undefined =>
    isTrusted ? fieldValues(fields, name).at(-1)?.split(',', 1)[0]?.trim() : undefined
  const outer = sent('x-forwarded-prefix')?.replace(/\/$/, '') ?? ''
  return { hosts: [host, sent('x-forwarded-host') || host], prefix: outer + mount.prefix }
}

function stripped(request: EdgeRequest, { target }: Mount, { prefix }: ToldPlace): EdgeRequest {
  const fields = withoutField(request.fields, 'x-forwarded-prefix')
  const vouched = [...(request.vouched ?? []), 'X-Forwarded-Prefix', prefix]
  return { ...request, target, fields, vouched }
}

/**
 * Builds the response header hook. The affinity cookie or session tag is added first, so that
 * filters see it.
 */
function responseHookOf(
  { check }: Allowed,
  choice: ListenerChoice | undefined,
): Route['responseHook'] {
  const { filters } = check.policy
  if (filters.length === 0) return choice && ((fields) => choice.marked(fields))
  return (received, status) =>
    filters.reduce(
      (fields, filter) => filter.response?.(fields, status, check) ?? fields,
      choice?.marked(received) ?? received,
    )
}
