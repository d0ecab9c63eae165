import type { ClusterTable } from '../../../../cluster/cluster-table.ts'
import type { RouteKey } from '../../../../cluster/route-key.ts'
import { BoundedMap } from '../../../../std/bounded-map.ts'
import { splitRouteKey } from '../../../tenants/route-key.ts'
import { EndpointClaims } from './endpoint-claims.ts'
import { claimText, type Enrolled, type Roster } from './roster.ts'

/** Gossip may still list an endpoint for this long after its last tunnel has closed. */
const SETTLE_MS = 2_000
const APPLICANTS_MAX = 10_000

/** A requested pattern under which another identity is already listening. */
export interface Contest {
  readonly pattern: string
  /** Whether the conflict has persisted, so that it is not just a recently closed tunnel. */
  readonly isSettled: boolean
}

/**
 * Tracks the endpoints that have an upstream anywhere in the cluster. An agent has no tunnel before
 * it is enrolled, so if a pattern it requests matches one of these endpoints, another identity must
 * be serving it.
 */
export class ServedEndpoints {
  private readonly roster: Roster
  private readonly served = new Set<RouteKey>()
  private readonly claims = new EndpointClaims()
  /** When a conflict was first seen for each public key. */
  private readonly firstMs = new BoundedMap<string, number>(APPLICANTS_MAX)

  constructor(table: Pick<ClusterTable, 'watch'>, roster: Roster) {
    this.roster = roster
    table.watch({ endpointChanged: (routeKey, isServed) => this.changed(routeKey, isServed) })
  }

  /**
   * Finds a requested pattern that another identity serves. Other replicas of a shared endpoint are
   * ignored.
   */
  contestOf(applicant: Enrolled, nowMs: number): Contest | undefined {
    const { roster, claims, firstMs } = this
    const { key, agent } = applicant
    const pattern = roster
      .unsharedOf(applicant)
      .find((one) => claims.overlaps(roster.claimOf(key, one)))
    if (pattern === undefined) return undefined
    const sinceMs = firstMs.get(agent.publicKey) ?? nowMs
    firstMs.set(agent.publicKey, sinceMs)
    return { pattern, isSettled: nowMs - sinceMs >= SETTLE_MS }
  }

  private changed(routeKey: RouteKey, isServed: boolean): void {
    if (this.served.has(routeKey) === isServed) return
    const { tenantId, endpointId } = splitRouteKey(routeKey)
    const change = isServed ? 'add' : 'delete'
    this.served[change](routeKey)
    // Escape a trailing `*` in an endpoint ID, which would otherwise act as a pattern and conflict
    // with every request that it matches.
    this.claims[change](claimText(tenantId, endpointId.replace(/\*$/, '*\n')))
  }
}
