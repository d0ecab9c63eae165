import type { ClusterTable } from '../../../../cluster/cluster-table.ts'
import type { RouteKey } from '../../../../cluster/route-key.ts'
import { BoundedMap } from '../../../../std/bounded-map.ts'
import { splitRouteKey } from '../../../tenants/route-key.ts'
import { EndpointClaims } from './endpoint-claims.ts'
import { claimText, type Enrolled, type Roster } from './roster.ts'

/** Gossip may list an endpoint for this long after its last tunnel has ended. */
const SETTLE_MS = 2_000
const APPLICANTS_MAX = 10_000

/** A pattern of an applicant under which somebody else listens. */
export interface Contest {
  readonly pattern: string
  /** Whether that has lasted, and so is no tunnel that has only just ended. */
  readonly isSettled: boolean
}

/**
 * The endpoints that have an upstream anywhere in the cluster. An agent that is not enrolled has no
 * tunnel. So if one of its patterns covers such an endpoint, another identity serves that.
 */
export class ServedEndpoints {
  private readonly roster: Roster
  private readonly served = new Set<RouteKey>()
  private readonly claims = new EndpointClaims()
  /** When each public key first met a served endpoint. */
  private readonly firstMs = new BoundedMap<string, number>(APPLICANTS_MAX)

  constructor(table: Pick<ClusterTable, 'watch'>, roster: Roster) {
    this.roster = roster
    table.watch({ endpointChanged: (routeKey, isServed) => this.changed(routeKey, isServed) })
  }

  /** The other replicas of a shared endpoint do not count. */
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
    // An id may end in `*`, which would make it a pattern that covers those of all applicants.
    this.claims[change](claimText(tenantId, endpointId.replace(/\*$/, '*\n')))
  }
}
