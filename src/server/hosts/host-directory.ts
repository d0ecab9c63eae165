import type { RouteKey } from '../../cluster/route-key.ts'
import { findByHost, hostNameOf } from '../../std/host-name.ts'
import { splitRouteKey } from '../tenants/route-key.ts'
import { type HostRule, LABEL, prefixOf } from './host-settings.ts'

/** The endpoint that a host name leads to. */
export interface HostTarget {
  readonly endpointId: string
  /** Part of the id is a label of the host, whose case has no meaning. */
  readonly hasLabel: boolean
  /** The tenant of the endpoint; '' if a rule names none. */
  readonly tenantId: string
  /** Of a host with paths: all of its endpoints, the longest path first. The last is this one. */
  readonly paths?: readonly PathTarget[]
}

/** One of the endpoints of a host with paths. */
export interface PathTarget extends HostTarget {
  /** No slash at its end; '' for all paths that no other has. */
  readonly prefix: string
  readonly isStripped: boolean
  /** Its pages may use the sessions of the others, although it is public. */
  readonly sharesOrigin: boolean
}

/**
 * Finds the endpoints of hosts that are domains of their own: first by the rules of `proxy.hosts`,
 * then by the claims of listeners. For all other hosts the first label is the endpoint.
 */
export class HostDirectory {
  /** Whether any host has paths. */
  hasPaths = false
  /** By host, the longest path first. */
  private readonly rules = new Map<string, HostRule[]>()
  private readonly claimantOf: (name: string) => RouteKey | undefined

  /** `claimantOf`: see ClusterTable. */
  constructor(rules: readonly HostRule[], claimantOf: (name: string) => RouteKey | undefined) {
    this.claimantOf = claimantOf
    this.configure(rules)
  }

  /** Applies changed rules to later requests. Of two for one host and path the first counts. */
  configure(rules: readonly HostRule[]): void {
    this.rules.clear()
    this.hasPaths = rules.some((rule) => prefixOf(rule) !== '')
    for (const rule of rules.toSorted((a, b) => prefixOf(b).length - prefixOf(a).length)) {
      const others = this.rules.get(rule.host) ?? []
      if (others.some((other) => prefixOf(other) === prefixOf(rule))) continue
      this.rules.set(rule.host, [...others, rule])
    }
  }

  /** As `find`, by the rules alone. */
  findConfigured(host: string): HostTarget | undefined {
    const rules = findByHost(this.rules, hostNameOf(host))
    return rules && targetOfAll(rules, host)
  }

  /** `host` is the value of the Host field. */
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
  // The label as it was received: an endpoint with exactly that id goes first.
  const label = host.slice(0, host.indexOf('.'))
  return { endpointId: endpoint.replaceAll(LABEL, () => label), hasLabel: true, tenantId }
}
