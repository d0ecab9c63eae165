import type { RouteKey } from '../../cluster/route-key.ts'
import { findByHost, hostNameOf } from '../../std/host-name.ts'
import { splitRouteKey } from '../tenants/route-key.ts'
import { type HostRule, LABEL, prefixOf } from './host-settings.ts'

/** The endpoint that a host name maps to. */
export interface HostTarget {
  readonly endpointId: string
  /** True if part of the id comes from a host label, and is therefore case-insensitive. */
  readonly hasLabel: boolean
  /** The endpoint's tenant. Empty if the rule specifies none. */
  readonly tenantId: string
  /**
   * For a path-routed host: all of its endpoints, longest path first. This target is the last
   * entry.
   */
  readonly paths?: readonly PathTarget[]
}

/** One endpoint of a path-routed host. */
export interface PathTarget extends HostTarget {
  /** The path prefix, without a trailing slash. Empty for the catch-all endpoint. */
  readonly prefix: string
  readonly isStripped: boolean
  /**
   * Whether the endpoint may be public even though its pages can use the sessions of the host's
   * other endpoints.
   */
  readonly sharesOrigin: boolean
}

/**
 * Maps custom domains to endpoints, first by the `proxy.hosts` rules and then by the hosts that
 * listeners claim. For all other hosts, the first label is the endpoint id.
 */
export class HostDirectory {
  /** Whether any host routes by path. */
  hasPaths = false
  /** The rules for each host, longest path first. */
  private readonly rules = new Map<string, HostRule[]>()
  private readonly claimantOf: (name: string) => RouteKey | undefined

  /** `findClaimant` returns the endpoint whose listeners claim a host name (see ClusterTable). */
  constructor(rules: readonly HostRule[], claimantOf: (name: string) => RouteKey | undefined) {
    this.claimantOf = claimantOf
    this.configure(rules)
  }

  /** Replaces the rules. If two have the same host and path, the first wins. */
  configure(rules: readonly HostRule[]): void {
    this.rules.clear()
    this.hasPaths = rules.some((rule) => prefixOf(rule) !== '')
    for (const rule of rules.toSorted((a, b) => prefixOf(b).length - prefixOf(a).length)) {
      const others = this.rules.get(rule.host) ?? []
      if (others.some((other) => prefixOf(other) === prefixOf(rule))) continue
      this.rules.set(rule.host, [...others, rule])
    }
  }

  /** Like `find`, but ignores hosts that listeners claim. */
  findConfigured(host: string): HostTarget | undefined {
    const rules = findByHost(this.rules, hostNameOf(host))
    return rules && targetOfAll(rules, host)
  }

  /** Looks up a Host header value. */
  find(host: string): HostTarget | undefined {
    const name = hostNameOf(host)
    const rules = findByHost(this.rules, name)
    if (rules !== undefined) return targetOfAll(rules, host)
    const routeKey = this.claimantOf(name)
    return routeKey === undefined ? undefined : { ...splitRouteKey(routeKey), hasLabel: false }
  }
}

function targetOfAll(rules: readonly HostRule[], host: string): HostTarget {
  const last = rules.at(-1) as HostRule
  if (rules.length === 1 && prefixOf(last) === '') return targetOf(last, host)
  const paths = rules.map((rule): PathTarget => {
    const { endpointId, hasLabel, tenantId } = targetOf(rule, host)
    const { stripPath: isStripped, shareOrigin: sharesOrigin } = rule
    return { endpointId, hasLabel, tenantId, prefix: prefixOf(rule), isStripped, sharesOrigin }
  })
  return { ...targetOf(last, host), paths }
}

function targetOf({ endpoint, tenant: tenantId }: HostRule, host: string): HostTarget {
  if (!endpoint.includes(LABEL)) return { endpointId: endpoint, hasLabel: false, tenantId }
  // Keep the label's original case, because an endpoint with exactly that id takes precedence.
  const label = host.slice(0, host.indexOf('.'))
  return { endpointId: endpoint.replaceAll(LABEL, () => label), hasLabel: true, tenantId }
}
