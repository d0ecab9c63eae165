import { setImmediate } from 'node:timers/promises'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { dropShadowedPaths } from '../../ingress/access/exposure.ts'
import { CoverageIndex } from '../../ingress/access/rules/coverage-index.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'
import { AccessRules } from '../../ingress/access/rules/access-rules.ts'
import { splitRouteKey, toRouteKey } from '../../base/tenants/route-key.ts'
import type { NodeServices } from '../feature.ts'

/** How long matching may occupy the event loop at a time. */
const SLICE_MS = 5

/** The endpoints that one version of the rules applies to. */
export interface MatchResult {
  readonly index: CoverageIndex
  /** The rule numbers, which start at 1. */
  readonly numbers: ReadonlyMap<AccessRule, number>
  /** Endpoints grouped by the rules that decide their requests. */
  readonly groups: ReadonlyMap<readonly AccessRule[], readonly RouteKey[]>
  /** The endpoints that a rule names, but that have no upstream, network service or TCP port. */
  readonly absent: ReadonlySet<RouteKey>
}

/** A private copy of the rules, which a write during matching cannot change. */
interface Snapshot extends Pick<MatchResult, 'index' | 'numbers'> {
  readonly matcher: AccessRules
  /** Interns rule lists by their numbers, so that endpoints with the same rules share one list. */
  readonly lists: Map<string, readonly AccessRule[]>
  byEndpoint: ReadonlyMap<RouteKey, readonly AccessRule[]>
}

/**
 * Matches all known endpoints against the rules. That takes up to rules × endpoints comparisons, so
 * the work is time-sliced, and cached until the rules change.
 */
export class RuleMatches {
  private readonly node: NodeServices
  private readonly snapshots = new WeakMap<readonly AccessRule[], Snapshot>()
  private running: Promise<MatchResult> | undefined

  constructor(node: NodeServices) {
    this.node = node
  }

  /** Concurrent callers share a run, but never one that began before their call. */
  async get(): Promise<MatchResult> {
    await this.running
    this.running ??= this.match().finally(() => (this.running = undefined))
    return this.running
  }

  private async match(): Promise<MatchResult> {
    const { all } = this.node.accessRules
    const snapshot = this.snapshots.get(all) ?? createSnapshot(all)
    this.snapshots.set(all, snapshot)
    const present = this.listEndpoints()
    const absent = this.listAbsentEndpoints(present)
    const byEndpoint = new Map<RouteKey, readonly AccessRule[]>()
    const groups = new Map<readonly AccessRule[], RouteKey[]>()
    let deadlineMs = 0
    for (const routeKey of [...present, ...absent]) {
      if (performance.now() > deadlineMs) {
        await setImmediate()
        deadlineMs = performance.now() + SLICE_MS
      }
      const rules = snapshot.byEndpoint.get(routeKey) ?? findRules(snapshot, routeKey)
      byEndpoint.set(routeKey, rules)
      if (!groups.has(rules)) groups.set(rules, [])
      groups.get(rules)?.push(routeKey)
    }
    snapshot.byEndpoint = byEndpoint
    for (const [key, rules] of snapshot.lists) if (!groups.has(rules)) snapshot.lists.delete(key)
    return { index: snapshot.index, numbers: snapshot.numbers, groups, absent }
  }

  private listEndpoints(): Set<RouteKey> {
    const { table, tenants, proxy } = this.node
    return new Set([
      ...[...table.nodes()].flatMap(({ endpoints }) => Array.from(endpoints.keys())),
      ...table.networkByService.keys(),
      ...proxy.tcpPorts
        .list()
        .map(({ port }) => tenants.toRouteKey(port.tenantId, port.endpointId)),
    ])
  }

  private listAbsentEndpoints(present: ReadonlySet<RouteKey>): Set<RouteKey> {
    const { accessRules, tenants } = this.node
    const named = accessRules.all
      .filter((rule) => rule.invalid === undefined && !isPattern(rule))
      .map(({ tenant, endpoint }) => tenants.toRouteKey(tenant, endpoint))
    const presentNames = new Set(Array.from(present, foldCase))
    return new Set(named.filter((routeKey) => !presentNames.has(foldCase(routeKey))))
  }
}

export function isPattern({ endpoint, tenant }: AccessRule): boolean {
  return endpoint.includes('*') || tenant.includes('*')
}

/** Rules ignore the case of endpoint IDs, but not of tenants. */
function foldCase(routeKey: RouteKey): RouteKey {
  const { tenantId, endpointId } = splitRouteKey(routeKey)
  return toRouteKey(tenantId, endpointId.toLowerCase())
}

function createSnapshot(rules: readonly AccessRule[]): Snapshot {
  return {
    index: new CoverageIndex(rules),
    numbers: new Map(rules.map((rule, i) => [rule, i + 1])),
    matcher: new AccessRules(rules),
    lists: new Map(),
    byEndpoint: new Map(),
  }
}

function findRules(
  { matcher, numbers, lists }: Snapshot,
  routeKey: RouteKey,
): readonly AccessRule[] {
  const matches = matcher.get(routeKey)
  const key = matches.map((rule) => numbers.get(rule)).join()
  const rules = lists.get(key) ?? dropShadowedPaths(matches)
  lists.set(key, rules)
  return rules
}
