import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { splitRouteKey } from '../../../base/tenants/route-key.ts'
import { EndpointClaims } from './endpoint-claims.ts'
import { formatClaim, type EnrolledAgent, type AgentIndex } from './agent-index.ts'

/** Gossip may still list an endpoint for this long after its last tunnel has closed. */
const CONFLICT_GRACE_MS = 2_000
const TRACKED_KEYS_MAX = 10_000

/**
 * A conflict between a requested endpoint pattern and an endpoint that another identity is already
 * serving.
 */
export interface EndpointConflict {
  readonly pattern: string
  /**
   * Whether the conflict has lasted long enough to rule out stale gossip about a recently closed
   * tunnel.
   */
  readonly isSettled: boolean
}

/**
 * Tracks the endpoints that have an upstream anywhere in the cluster, to detect enrollment
 * conflicts. An agent has no tunnel before it is enrolled, so any served endpoint that matches its
 * patterns must belong to another identity.
 */
export class ServedEndpoints {
  private readonly agentIndex: AgentIndex
  private readonly servedRouteKeys = new Set<RouteKey>()
  private readonly claims = new EndpointClaims()
  /** When a conflict was first seen for each public key. */
  private readonly firstConflictAtMs = new BoundedMap<string, number>(TRACKED_KEYS_MAX)

  constructor(table: Pick<ClusterTable, 'watch'>, agentIndex: AgentIndex) {
    this.agentIndex = agentIndex
    table.watch({
      endpointChanged: (routeKey, isServed) => this.onEndpointChanged(routeKey, isServed),
    })
  }

  /**
   * Finds a requested endpoint pattern that another identity is already serving. Other replicas of
   * a shared endpoint are not conflicts.
   */
  findConflict(enrollingAgent: EnrolledAgent, nowMs: number): EndpointConflict | undefined {
    const { agentIndex, claims, firstConflictAtMs } = this
    const { key, agent } = enrollingAgent
    const pattern = agentIndex
      .getUnsharedPatterns(enrollingAgent)
      .find((candidate) => claims.overlaps(agentIndex.toClaim(key, candidate)))
    if (pattern === undefined) return undefined
    const sinceMs = firstConflictAtMs.get(agent.publicKey) ?? nowMs
    firstConflictAtMs.set(agent.publicKey, sinceMs)
    return { pattern, isSettled: nowMs - sinceMs >= CONFLICT_GRACE_MS }
  }

  private onEndpointChanged(routeKey: RouteKey, isServed: boolean): void {
    if (this.servedRouteKeys.has(routeKey) === isServed) return
    const { tenantId, endpointId } = splitRouteKey(routeKey)
    const setOperation = isServed ? 'add' : 'delete'
    this.servedRouteKeys[setOperation](routeKey)
    // Escape a trailing `*` in an endpoint ID, which would otherwise act as a pattern and conflict
    // with every request that it matches.
    this.claims[setOperation](formatClaim(tenantId, endpointId.replace(/\*$/, '*\n')))
  }
}
