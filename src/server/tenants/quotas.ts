import type { TenantConfig } from '../../auth/settings.ts'
import type { GaugeReading, Metrics } from '../../metrics/metrics.ts'
import { assert } from '../../std/assert.ts'
import { ByteRate } from '../upstreams/rate-limiter.ts'

/** A tenant limit, as used in the `limit` label of `piko_tenant_limits_exceeded_total`. */
export type TenantLimit = 'endpoints' | 'connections' | 'requests' | 'bytes'

/** Releases one unit of quota. Call it once. */
export type Release = () => void

interface Usage {
  readonly tenantId: string
  limits: TenantConfig['limits']
  /** The number of tunnels per endpoint. */
  readonly endpoints: Map<string, number>
  connections: number
  /** Tunnels that are only finishing their streams. They do not count in `connections`. */
  aside: number
  requests: number
  /** Undefined if bandwidth is unlimited. */
  rate: ByteRate | undefined
}

interface Quota {
  readonly used: number
  readonly limit: number
}

/** One process's use of a tenant's quotas, as reported to the node's other processes. */
export interface TenantUse {
  readonly tenantId: string
  /** Empty if the tenant has no endpoint limit. */
  readonly endpoints: readonly string[]
  readonly connections: number
  readonly requests: number
}

/** The combined usage of the other processes. */
interface OtherUse {
  readonly endpoints: ReadonlySet<string>
  readonly connections: number
  readonly requests: number
}

/**
 * A tenant may have at least this many draining tunnels even if its tunnel limit is lower, because
 * outages recur.
 */
const ASIDE_TUNNELS_MIN = 8

const NO_USE: OtherUse = { endpoints: new Set(), connections: 0, requests: 0 }

export interface TenantUsage {
  readonly tenantId: string
  readonly endpoints: Quota
  readonly connections: Quota
  readonly requests: Quota
}

/** Tracks each tenant's usage of this node and enforces the tenant limits. */
export class TenantQuotas {
  private readonly usages: Map<string, Usage>
  private readonly exceeded: (tenantId: string, limit: TenantLimit) => void
  private readonly processCount: number
  /**
   * The usage of this node's other processes, which counts towards the limits. May include tenants
   * that this process does not know yet.
   */
  private readonly others = new Map<string, OtherUse>()
  /** Tenants whose usage has not been reported to the other processes yet. */
  private readonly changed = new Set<string>()

  /**
   * `onExceeded` is called for each rejected tunnel and request. `processCount` is the number of
   * the node's processes that serve traffic.
   */
  constructor(
    tenants: readonly TenantConfig[],
    exceeded: (tenantId: string, limit: TenantLimit) => void,
    processCount = 1,
  ) {
    this.exceeded = exceeded
    this.processCount = processCount
    this.usages = new Map(tenants.map((tenant) => [tenant.id, this.unused(tenant)]))
  }

  /** Creates quotas and registers their metrics. */
  static measured(
    tenants: readonly TenantConfig[],
    metrics: Metrics,
    processCount?: number,
  ): TenantQuotas {
    const exceeded = metrics.counterFamily(
      'piko_tenant_limits_exceeded_total',
      'Listeners and requests rejected because of a tenant limit.',
      ['tenant', 'limit'],
    )
    const count = (tenantId: string, limit: TenantLimit): void =>
      exceeded.with(tenantId, limit).inc()
    const quotas = new TenantQuotas(tenants, count, processCount)
    metrics.gauge(
      'piko_tenant_usage',
      "Each tenant's usage of this node, by limit.",
      () => quotas.readings,
    )
    metrics.gauge(
      'piko_tenant_limit',
      "Each tenant's configured limits on this node.",
      () => limitsOf(quotas.usages.values()),
      'first',
    )
    return quotas
  }

  /**
   * Adds or updates a tenant, or deletes it if `tenant` is undefined. Current usage stays counted.
   */
  setTenant(id: string, tenant: TenantConfig | undefined): void {
    const usage = this.usages.get(id)
    if (usage !== undefined) this.noteIfInUse(usage)
    if (tenant === undefined) return void this.usages.delete(id)
    if (usage === undefined) return void this.usages.set(id, this.unused(tenant))
    const { limits } = tenant
    if (limits.bytesPerSecond !== usage.limits.bytesPerSecond) usage.rate = this.newRate(limits)
    usage.limits = limits
    this.noteIfInUse(usage)
  }

  private get readings(): GaugeReading {
    return [...this.usages.values()].flatMap(({ tenantId: tenant, ...usage }) => [
      { labels: { tenant, limit: 'endpoints' }, value: usage.endpoints.size },
      { labels: { tenant, limit: 'connections' }, value: usage.connections },
      { labels: { tenant, limit: 'requests' }, value: usage.requests },
    ])
  }

  /** Returns each tenant's usage and limits on this node. A limit of 0 means unlimited. */
  usage(): TenantUsage[] {
    return Array.from(this.usages.values(), ({ tenantId, limits, ...used }) => ({
      tenantId,
      endpoints: { used: used.endpoints.size, limit: limits.endpoints },
      connections: { used: used.connections, limit: limits.connections },
      requests: { used: used.requests, limit: limits.requestsInFlight },
    }))
  }

  /** Acquires quota for a tunnel, or returns the limit that was exceeded. */
  openTunnel(tenantId: string, endpointId: string): Release | TenantLimit {
    const usage = this.usages.get(tenantId)
    if (usage === undefined) return () => {}
    const { limits, endpoints } = usage
    const others = this.others.get(tenantId) ?? NO_USE
    if (isReached(limits.connections, usage.connections + others.connections)) {
      return this.refuse(usage, 'connections')
    }
    const tunnels = endpoints.get(endpointId) ?? 0
    const isNew = tunnels === 0 && !others.endpoints.has(endpointId)
    if (isNew && isReached(limits.endpoints, endpointCount(usage, others))) {
      return this.refuse(usage, 'endpoints')
    }
    usage.connections += 1
    endpoints.set(endpointId, tunnels + 1)
    this.noteChange(usage)
    return once(() => {
      closeTunnel(usage, endpointId)
      this.noteChange(usage)
    })
  }

  /**
   * Counts a tunnel that gives up its slot but keeps its streams. Such draining tunnels are limited
   * like regular ones, or a tenant's agents could hold any number of them. Returns undefined if the
   * limit is reached.
   */
  setTunnelAside(tenantId: string): Release | undefined {
    const usage = this.usages.get(tenantId)
    if (usage === undefined) return () => {}
    const { connections } = usage.limits
    if (usage.aside >= ASIDE_TUNNELS_MIN && isReached(connections, usage.aside)) return undefined
    usage.aside += 1
    return once(() => void (usage.aside -= 1))
  }

  /** Acquires quota for a client request or connection, or returns the limit that was exceeded. */
  beginRequest(tenantId: string): Release | TenantLimit {
    const usage = this.usages.get(tenantId)
    if (usage === undefined) return () => {}
    const { limits, rate } = usage
    const others = this.others.get(tenantId) ?? NO_USE
    if (isReached(limits.requestsInFlight, usage.requests + others.requests)) {
      return this.refuse(usage, 'requests')
    }
    if (rate?.isBehind === true) return this.refuse(usage, 'bytes')
    usage.requests += 1
    this.noteChange(usage)
    return once(() => {
      usage.requests -= 1
      this.noteChange(usage)
    })
  }

  /** Returns the tenant's bandwidth limiter, or undefined if it is unlimited. */
  rateOf(tenantId: string): ByteRate | undefined {
    return this.usages.get(tenantId)?.rate
  }

  /** Returns this process's usage for each tenant whose usage changed since the last call. */
  changedUse(): TenantUse[] {
    const uses = Array.from(this.changed, (tenantId) => {
      const usage = this.usages.get(tenantId)
      // Changes are not reported for unlimited tenants, so clear their usage in the other
      // processes.
      if (usage === undefined || !isLimited(usage)) return { ...NO_USE, tenantId, endpoints: [] }
      const { limits, endpoints, connections, requests } = usage
      const names = limits.endpoints > 0 ? [...endpoints.keys()] : []
      return { tenantId, endpoints: names, connections, requests }
    })
    this.changed.clear()
    return uses
  }

  /** Sets the combined usage of the node's other processes for these tenants. */
  othersUse(uses: readonly TenantUse[]): void {
    for (const { tenantId, endpoints, connections, requests } of uses) {
      if (connections + requests === 0) this.others.delete(tenantId)
      else this.others.set(tenantId, { endpoints: new Set(endpoints), connections, requests })
    }
  }

  /** Marks the usage for reporting to the other processes, if the tenant has limits. */
  private noteChange(usage: Usage): void {
    if (this.processCount > 1 && isLimited(usage)) this.changed.add(usage.tenantId)
  }

  /** Called both before and after a tenant's limits change. */
  private noteIfInUse(usage: Usage): void {
    if (usage.connections + usage.requests > 0) this.noteChange(usage)
  }

  private unused({ id, limits }: TenantConfig): Usage {
    return {
      tenantId: id,
      limits,
      endpoints: new Map(),
      connections: 0,
      aside: 0,
      requests: 0,
      rate: this.newRate(limits),
    }
  }

  /** Splits the bandwidth limit equally between the node's processes. */
  private newRate({ bytesPerSecond }: TenantConfig['limits']): ByteRate | undefined {
    return bytesPerSecond > 0 ? new ByteRate(bytesPerSecond / this.processCount) : undefined
  }

  private refuse({ tenantId }: Usage, limit: TenantLimit): TenantLimit {
    this.exceeded(tenantId, limit)
    return limit
  }
}

/** Builds the gauge readings for the configured limits, omitting those that are 0 (unlimited). */
function limitsOf(usages: Iterable<Usage>): GaugeReading {
  return Array.from(usages)
    .flatMap(({ tenantId: tenant, limits }) => [
      { labels: { tenant, limit: 'endpoints' }, value: limits.endpoints },
      { labels: { tenant, limit: 'connections' }, value: limits.connections },
      { labels: { tenant, limit: 'requests' }, value: limits.requestsInFlight },
    ])
    .filter(({ value }) => value > 0)
}

/** Counts the endpoints that have a tunnel to any of the node's processes. */
function endpointCount({ endpoints }: Usage, others: OtherUse): number {
  let count = endpoints.size
  for (const endpointId of others.endpoints) if (!endpoints.has(endpointId)) count += 1
  return count
}

function closeTunnel(usage: Usage, endpointId: string): void {
  const tunnels = usage.endpoints.get(endpointId) ?? 0
  assert(tunnels > 0, 'a tunnel is counted before it is closed')
  usage.connections -= 1
  if (tunnels === 1) usage.endpoints.delete(endpointId)
  else usage.endpoints.set(endpointId, tunnels - 1)
}

function isLimited({ limits }: Usage): boolean {
  return limits.endpoints + limits.connections + limits.requestsInFlight > 0
}

/** A limit of 0 means unlimited. */
function isReached(limit: number, count: number): boolean {
  return limit > 0 && count >= limit
}

function once(release: Release): Release {
  let isDone = false
  return () => {
    if (!isDone) release()
    isDone = true
  }
}
