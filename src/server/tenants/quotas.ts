import type { TenantConfig } from '../../auth/settings.ts'
import type { GaugeReading, Metrics } from '../../metrics/metrics.ts'
import { assert } from '../../std/assert.ts'
import { ByteRate } from '../upstreams/rate-limiter.ts'

/** A limit of a tenant; the label of `piko_tenant_limits_exceeded_total`. */
export type TenantLimit = 'endpoints' | 'connections' | 'requests' | 'bytes'

/** Ends the count of one item. Called once. */
export type Release = () => void

interface Usage {
  readonly tenantId: string
  limits: TenantConfig['limits']
  /** Tunnels of each endpoint. */
  readonly endpoints: Map<string, number>
  connections: number
  /** Tunnels that only finish their streams, and are not among `connections`. */
  aside: number
  requests: number
  /** Undefined without a limit. */
  rate: ByteRate | undefined
}

interface Quota {
  readonly used: number
  readonly limit: number
}

/** What a process of the node has in use of a tenant's quotas, for the others. */
export interface TenantUse {
  readonly tenantId: string
  /** Empty where their number has no limit. */
  readonly endpoints: readonly string[]
  readonly connections: number
  readonly requests: number
}

/** The use of the other processes. */
interface OtherUse {
  readonly endpoints: ReadonlySet<string>
  readonly connections: number
  readonly requests: number
}

/** A tenant with a smaller limit of tunnels may still have so many aside: outages repeat. */
const ASIDE_TUNNELS_MIN = 8

const NO_USE: OtherUse = { endpoints: new Set(), connections: 0, requests: 0 }

export interface TenantUsage {
  readonly tenantId: string
  readonly endpoints: Quota
  readonly connections: Quota
  readonly requests: Quota
}

/** Counts the use that each tenant makes of this node, and applies the limits of tenants. */
export class TenantQuotas {
  private readonly usages: Map<string, Usage>
  private readonly exceeded: (tenantId: string, limit: TenantLimit) => void
  private readonly processCount: number
  /** Other processes of this node count towards the limits; by tenant, known here or not yet. */
  private readonly others = new Map<string, OtherUse>()
  /** Tenants whose use the other processes have not heard of. */
  private readonly changed = new Set<string>()

  /**
   * `exceeded` is called for each tunnel and request that is refused. `processCount`: the processes
   * of the node that serve.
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

  /** Quotas with metrics. */
  static measured(
    tenants: readonly TenantConfig[],
    metrics: Metrics,
    processCount?: number,
  ): TenantQuotas {
    const exceeded = metrics.counterFamily(
      'piko_tenant_limits_exceeded_total',
      'Listeners and requests that were refused because of a limit of their tenant.',
      ['tenant', 'limit'],
    )
    const count = (tenantId: string, limit: TenantLimit): void =>
      exceeded.with(tenantId, limit).inc()
    const quotas = new TenantQuotas(tenants, count, processCount)
    metrics.gauge(
      'piko_tenant_usage',
      'Use of this node by each tenant, by the limit that applies to it.',
      () => quotas.readings,
    )
    metrics.gauge(
      'piko_tenant_limit',
      'What each tenant may use of this node, for the limits that are set.',
      () => limitsOf(quotas.usages.values()),
      'first',
    )
    return quotas
  }

  /** Adds a tenant or changes its limits; undefined deletes it. What is in use stays counted. */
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

  /** What each tenant uses of this node, and what it may use; a limit of zero is none. */
  usage(): TenantUsage[] {
    return Array.from(this.usages.values(), ({ tenantId, limits, ...used }) => ({
      tenantId,
      endpoints: { used: used.endpoints.size, limit: limits.endpoints },
      connections: { used: used.connections, limit: limits.connections },
      requests: { used: used.requests, limit: limits.requestsInFlight },
    }))
  }

  /** Counts a tunnel, or returns the limit that refuses it. */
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
   * Counts a tunnel that gives its place up and keeps its streams. A tenant may have as many of
   * those as of others, or its agents could hold any number. Undefined: it has that many.
   */
  setTunnelAside(tenantId: string): Release | undefined {
    const usage = this.usages.get(tenantId)
    if (usage === undefined) return () => {}
    const { connections } = usage.limits
    if (usage.aside >= ASIDE_TUNNELS_MIN && isReached(connections, usage.aside)) return undefined
    usage.aside += 1
    return once(() => void (usage.aside -= 1))
  }

  /** Counts a request or connection of a client, or returns the limit that refuses it. */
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

  /** The rate of a tenant's bytes; undefined without a limit. */
  rateOf(tenantId: string): ByteRate | undefined {
    return this.usages.get(tenantId)?.rate
  }

  /** What this process uses of the tenants whose use has changed since the last call. */
  changedUse(): TenantUse[] {
    const uses = Array.from(this.changed, (tenantId) => {
      const usage = this.usages.get(tenantId)
      // Changes without a limit are not told, so nothing of such a tenant may remain elsewhere.
      if (usage === undefined || !isLimited(usage)) return { ...NO_USE, tenantId, endpoints: [] }
      const { limits, endpoints, connections, requests } = usage
      const names = limits.endpoints > 0 ? [...endpoints.keys()] : []
      return { tenantId, endpoints: names, connections, requests }
    })
    this.changed.clear()
    return uses
  }

  /** Sets what all other processes of the node use of these tenants. */
  othersUse(uses: readonly TenantUse[]): void {
    for (const { tenantId, endpoints, connections, requests } of uses) {
      if (connections + requests === 0) this.others.delete(tenantId)
      else this.others.set(tenantId, { endpoints: new Set(endpoints), connections, requests })
    }
  }

  /** The other processes have to hear of the use, if it counts towards a limit. */
  private noteChange(usage: Usage): void {
    if (this.processCount > 1 && isLimited(usage)) this.changed.add(usage.tenantId)
  }

  /** Before and after the limits of a tenant change. */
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

  /** Each process of the node lets its part of the bytes pass. */
  private newRate({ bytesPerSecond }: TenantConfig['limits']): ByteRate | undefined {
    return bytesPerSecond > 0 ? new ByteRate(bytesPerSecond / this.processCount) : undefined
  }

  private refuse({ tenantId }: Usage, limit: TenantLimit): TenantLimit {
    this.exceeded(tenantId, limit)
    return limit
  }
}

/** A limit of zero is none. */
function limitsOf(usages: Iterable<Usage>): GaugeReading {
  return Array.from(usages)
    .flatMap(({ tenantId: tenant, limits }) => [
      { labels: { tenant, limit: 'endpoints' }, value: limits.endpoints },
      { labels: { tenant, limit: 'connections' }, value: limits.connections },
      { labels: { tenant, limit: 'requests' }, value: limits.requestsInFlight },
    ])
    .filter(({ value }) => value > 0)
}

/** Endpoints with a tunnel to any process of the node. */
function endpointCount({ endpoints }: Usage, others: OtherUse): number {
  let count = endpoints.size
  for (const endpointId of others.endpoints) if (!endpoints.has(endpointId)) count += 1
  return count
}

function closeTunnel(usage: Usage, endpointId: string): void {
  const tunnels = usage.endpoints.get(endpointId) ?? 0
  assert(tunnels > 0, 'a closed tunnel was counted')
  usage.connections -= 1
  if (tunnels === 1) usage.endpoints.delete(endpointId)
  else usage.endpoints.set(endpointId, tunnels - 1)
}

function isLimited({ limits }: Usage): boolean {
  return limits.endpoints + limits.connections + limits.requestsInFlight > 0
}

/** Zero is no limit. */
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
