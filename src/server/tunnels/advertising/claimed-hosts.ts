import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Logger } from '#io/log/logger.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import type { HostTarget } from '../../ingress/hosts/host-directory.ts'
import { toRouteKey, displayName, splitRouteKey } from '../../base/tenants/route-key.ts'
import { LingeringHolds } from './lingering-holds.ts'
import type { ShareDomain } from '../../ingress/hosts/share-domain.ts'

/** The maximum number of custom domains that a node's listeners may claim in total. */
const HOSTS_MAX = 10_000

/** The minimum interval between repeated warnings about a conflicting host claim. */
const WARNING_INTERVAL_MS = 3_600_000
const TRACKED_WARNINGS_MAX = 1_000

export interface ClaimedHostsOptions {
  /**
   * Advertises to all nodes which endpoint a host maps to. An undefined `routeKey` withdraws the
   * mapping.
   */
  readonly advertise: (host: string, routeKey: RouteKey | undefined) => void
  /** Returns the endpoint that a host currently maps to. See `HostDirectory.find`. */
  readonly findHostTarget: (host: string) => HostTarget | undefined
  /**
   * How long a host claim is kept after its last tunnel closes. The listener may be reconnecting,
   * and in the meantime its requests must not fall back to default routing, which uses the host's
   * first DNS label as the endpoint id.
   */
  readonly lingerMs: number
  readonly shareDomain?: ShareDomain
  readonly logger: Logger
}

/**
 * Tracks the hosts that this node's listeners claim. If several endpoints claim a host, the node
 * advertises the lowest route key, just as ClusterTable does between nodes.
 *
 *     app.customer.com ─▶ { shop: 2 tunnels, wiki: 1 tunnel }     announced: shop
 */
export class ClaimedHosts {
  private readonly options: ClaimedHostsOptions
  private readonly claimantsByHost = new Map<string, Set<RouteKey>>()
  private readonly holds: LingeringHolds<string>
  private readonly repeatFilter = new RepeatFilter(WARNING_INTERVAL_MS, TRACKED_WARNINGS_MAX)

  constructor(options: ClaimedHostsOptions) {
    this.options = options
    this.holds = new LingeringHolds(options.lingerMs)
  }

  /** Registers a new tunnel's host claims. Returns a function that releases them. */
  open(hosts: readonly string[], routeKey: RouteKey): () => void {
    const releases = hosts
      .filter((host) => this.mayClaim(host, routeKey))
      .map((host) => this.claim(host, routeKey))
    return () => releases.forEach((release) => release?.())
  }

  /** Warns if a local listener claims a host that maps to another endpoint. */
  check(host: string): void {
    for (const routeKey of this.claimantsByHost.get(host) ?? []) {
      const warning = this.getConflictWarning([host], routeKey)
      if (warning === undefined || !this.repeatFilter.isNew(warning, performance.now())) continue
      this.options.logger.warn(warning, { 'endpoint-id': displayName(routeKey) })
    }
  }

  /**
   * Returns a warning listing the claimed hosts that are ignored or map to other endpoints, or
   * undefined if there are none.
   */
  getConflictWarning(hosts: readonly string[], routeKey: RouteKey): string | undefined {
    const ignoredHosts = hosts.filter((host) => !this.mayClaim(host, routeKey))
    if (ignoredHosts.length > 0) {
      return (
        'some claimed hosts are ignored, because shares are served only on the share domain, and ' +
        `nothing else is: ${ignoredHosts.join(', ')}`
      )
    }
    const claimant = splitRouteKey(routeKey)
    const conflicts = hosts.flatMap((host) => {
      const { endpointId, tenantId } = this.options.findHostTarget(host) ?? claimant
      const isSameEndpoint =
        endpointId === claimant.endpointId && ['', claimant.tenantId].includes(tenantId)
      return isSameEndpoint ? [] : `${host} (${displayName(toRouteKey(tenantId, endpointId))})`
    })
    if (conflicts.length === 0) return undefined
    return `some claimed hosts are already routed to other endpoints: ${conflicts.join(', ')}`
  }

  private mayClaim(host: string, routeKey: RouteKey): boolean {
    return this.options.shareDomain?.allows(host, routeKey) !== false
  }

  /** Returns the function that releases the claim, or undefined if there are too many hosts. */
  private claim(host: string, routeKey: RouteKey): (() => void) | undefined {
    const claimants = this.claimantsByHost.get(host) ?? new Set<RouteKey>()
    if (claimants.size === 0 && this.claimantsByHost.size >= HOSTS_MAX) {
      this.options.logger.error('too many claimed hosts', { host, 'at-most': HOSTS_MAX })
      return undefined
    }
    this.claimantsByHost.set(host, claimants.add(routeKey))
    this.onClaimsChanged(host, claimants)
    return this.holds.add(`${host} ${routeKey}`, (wasLast) => {
      if (!wasLast) return
      claimants.delete(routeKey)
      if (claimants.size === 0) this.claimantsByHost.delete(host)
      this.onClaimsChanged(host, claimants)
    })
  }

  private onClaimsChanged(host: string, claimants: ReadonlySet<RouteKey>): void {
    this.options.advertise(host, [...claimants].toSorted()[0])
    this.check(host)
  }
}
