import type { RouteKey } from '#core/routing-table/route-key.ts'
import { findByHost, normalizeHost } from '#std/host-name.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { type HostRule, LABEL_PLACEHOLDER, getPathPrefix } from './host-settings.ts'

/** The endpoint that a host name maps to. */
export interface HostTarget {
  readonly endpointId: string
  /** True if part of the id comes from a host label, and is therefore case-insensitive. */
  readonly isIdFromHostLabel: boolean
  /** The endpoint's tenant. Empty if the rule specifies none. */
  readonly tenantId: string
  /**
   * Set for a path-routed host: all of the host's endpoints, longest path first. The other
   * properties of this object describe the last entry.
   */
  readonly paths?: readonly PathTarget[]
}

/** One endpoint of a path-routed host. */
export interface PathTarget extends HostTarget {
  /** The path prefix, without a trailing slash. Empty for the catch-all endpoint. */
  readonly prefix: string
  readonly isPrefixStripped: boolean
  /**
   * The `share_origin` setting: allows this endpoint to be public, even if other endpoints on the
   * host require a login. This endpoint's pages can then call those endpoints with the visitor's
   * session.
   */
  readonly sharesOrigin: boolean
}

/**
 * Maps custom domains to endpoints, first by the `proxy.hosts` rules and then by the hosts that
 * listeners claim. For all other hosts, the first label is the endpoint id.
 */
export class HostDirectory {
  /** Whether any host routes by path. */
  hasPathRules = false
  /** Selects hosts for which listeners' claims are ignored, including wildcard claims. */
  isUnclaimable: ((name: string) => boolean) | undefined
  /** The rules for each host, longest path first. */
  private readonly rules = new Map<string, HostRule[]>()
  private readonly findClaimingEndpoint: (name: string) => RouteKey | undefined

  /**
   * `findClaimingEndpoint` returns the endpoint whose listeners claim a host name (see
   * ClusterTable).
   */
  constructor(
    rules: readonly HostRule[],
    findClaimingEndpoint: (name: string) => RouteKey | undefined,
  ) {
    this.findClaimingEndpoint = findClaimingEndpoint
    this.configure(rules)
  }

  /** Replaces the rules. If two have the same host and path, the first wins. */
  configure(rules: readonly HostRule[]): void {
    this.rules.clear()
    this.hasPathRules = rules.some((rule) => getPathPrefix(rule) !== '')
    for (const rule of rules.toSorted(
      (a, b) => getPathPrefix(b).length - getPathPrefix(a).length,
    )) {
      const hostRules = this.rules.get(rule.host) ?? []
      if (hostRules.some((other) => getPathPrefix(other) === getPathPrefix(rule))) continue
      this.rules.set(rule.host, [...hostRules, rule])
    }
  }

  /** Like `find`, but ignores hosts that listeners claim. */
  findConfigured(host: string): HostTarget | undefined {
    const rules = findByHost(this.rules, normalizeHost(host))
    return rules && buildHostTarget(rules, host)
  }

  /** Returns the endpoint that a Host header value maps to, if it is a custom domain. */
  find(host: string): HostTarget | undefined {
    const name = normalizeHost(host)
    const rules = findByHost(this.rules, name)
    if (rules !== undefined) return buildHostTarget(rules, host)
    const routeKey = this.findClaimingEndpoint(name)
    return routeKey === undefined || this.isUnclaimable?.(name) === true
      ? undefined
      : { ...splitRouteKey(routeKey), isIdFromHostLabel: false }
  }
}

function buildHostTarget(rules: readonly HostRule[], host: string): HostTarget {
  const lastRule = rules.at(-1) as HostRule
  if (rules.length === 1 && getPathPrefix(lastRule) === '') return toTarget(lastRule, host)
  const paths = rules.map((rule): PathTarget => {
    const { endpointId, isIdFromHostLabel, tenantId } = toTarget(rule, host)
    const { stripPath: isPrefixStripped, shareOrigin: sharesOrigin } = rule
    return {
      endpointId,
      isIdFromHostLabel,
      tenantId,
      prefix: getPathPrefix(rule),
      isPrefixStripped,
      sharesOrigin,
    }
  })
  return { ...toTarget(lastRule, host), paths }
}

function toTarget({ endpoint, tenant: tenantId }: HostRule, host: string): HostTarget {
  if (!endpoint.includes(LABEL_PLACEHOLDER))
    return { endpointId: endpoint, isIdFromHostLabel: false, tenantId }
  // Keep the label's original case, because an endpoint with exactly that id takes precedence.
  const label = host.slice(0, host.indexOf('.'))
  return {
    endpointId: endpoint.replaceAll(LABEL_PLACEHOLDER, () => label),
    isIdFromHostLabel: true,
    tenantId,
  }
}
