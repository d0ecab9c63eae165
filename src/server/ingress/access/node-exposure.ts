import { isAuthEnabled } from '#io/auth/settings.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { type AccessState, diagnosePort } from './diagnose-port.ts'
import type { EndpointPolicies } from './endpoint-policy.ts'
import {
  type EndpointExposure,
  type ExposureInput,
  findExposure,
  type NumberedPort,
} from './exposure.ts'
import { buildFallbackRule } from './rules/rule-strictness.ts'
import type { AccessRule } from './rules/settings.ts'
import { isShare } from '../hosts/share-domain.ts'

export interface ExposureState extends AccessState {
  readonly config: AccessState['config'] & {
    readonly proxy: { readonly tls: { readonly passthrough: string } }
  }
  readonly policies: EndpointPolicies
  readonly proxy: { readonly tcpPorts: { list(): readonly NumberedPort[] } }
}

/**
 * Collects the input of `findExposure` from a running node. An instance holds a snapshot of the TCP
 * ports, so use it for one response.
 */
export class NodeExposure {
  /** The part of the input that all endpoints share. */
  readonly proxy: Pick<ExposureInput, 'fallback' | 'requiresCertificate'>
  private readonly node: ExposureState
  /** Includes ports that failed to bind: the node retries, and other nodes may be listening. */
  private readonly ports = new Map<RouteKey, NumberedPort[]>()

  constructor(node: ExposureState) {
    const { auth, tls } = node.config.proxy
    this.node = node
    this.proxy = {
      fallback: buildFallbackRule(isAuthEnabled(auth)),
      requiresCertificate: tls.clientCas !== '',
    }
    for (const entry of node.proxy.tcpPorts.list()) {
      const routeKey = node.tenants.toRouteKey(entry.port.tenantId, entry.port.endpointId)
      this.ports.set(routeKey, [...(this.ports.get(routeKey) ?? []), entry])
    }
  }

  describe(routeKey: RouteKey): EndpointExposure {
    const { rules, filters } = this.node.policies.get(routeKey)
    const isBlocked = filters.some((filter) => filter.isBlocked?.())
    return findExposure({ ...this.getInput(routeKey, rules), isBlocked })
  }

  getInput(routeKey: RouteKey, rules: readonly AccessRule[]): ExposureInput {
    const { node } = this
    const ports = this.ports.get(routeKey) ?? []
    return {
      ...this.proxy,
      rules,
      isTlsFallbackDenied: deniesShareTls(node, routeKey),
      isTlsPassthrough: node.table.tlsEndpoints.has(routeKey),
      ports: ports.filter(({ port }) => diagnosePort(node, port) === undefined),
    }
  }
}

/**
 * Whether the endpoint is a private share that only `proxy.auth` protects. Unauthenticated TLS
 * passthrough skips that check, so it would let any account publish under a private name.
 */
export function deniesShareTls(
  { config, accessRules }: ExposureState,
  routeKey: RouteKey,
): boolean {
  return (
    config.proxy.tls.passthrough === 'unauthenticated' &&
    accessRules.sharingRule !== undefined &&
    isShare(routeKey) &&
    accessRules.get(routeKey).length === 0
  )
}
