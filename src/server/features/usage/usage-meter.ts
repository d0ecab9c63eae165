import type { RequestUsage, RequestWatcher } from '../../proxy/request-telemetry.ts'
import type { Usage } from './usage-counts.ts'
import { HOUR_MS, UsageBucket, type BucketJson } from './usage-bucket.ts'

/**
 * A request on the proxy port. Object identity is used to match a connection's `connected` call
 * with its `finished` call.
 */
interface MeteredRequest {
  /** Set if it continues a connection that was already counted. */
  readonly resume?: object | undefined
  readonly tenantId?: string | undefined
  /** Undefined if the request was rejected before an endpoint was resolved. */
  readonly endpointId: string | undefined
}

interface RequestOutcome {
  readonly request: MeteredRequest
  /**
   * The number of upstreams tried; 0 if the request was rejected or the endpoint had no upstreams.
   */
  readonly attempts: number
}

interface OpenConnection {
  /** Returns the connection's total usage so far. */
  readonly read: () => RequestUsage
  /** The connection's usage that has already been added to a bucket. */
  countedUsage: RequestUsage
}

interface OpenTunnel {
  readonly tenantId: string
  readonly endpointId: string
  /** The `performance.now()` time up to which the tunnel's connected time has been counted. */
  countedUntilMs: number
}

const ZERO_USAGE: RequestUsage = { requestBytes: 0, responseBytes: 0, durationMs: 0 }

/**
 * Meters the usage of tenants and endpoints in this process, in one bucket per hour.
 *
 * A request is counted when it completes. Connections and tunnels may last for days, so their usage
 * is added incrementally whenever the bucket is read and when the hour ends. The meter has no
 * timer: it detects the end of an hour on the next read, or when a request or tunnel finishes.
 */
export class UsageMeter implements RequestWatcher {
  readonly isActive = true
  private bucket = new UsageBucket(Date.now())
  private readonly connections = new Map<MeteredRequest, OpenConnection>()
  private readonly tunnels = new Set<OpenTunnel>()
  private hourEndCallback: (bucket: BucketJson) => void = () => {}

  /** Sets the callback that receives the final copy of each bucket when its hour ends. */
  onHourEnd(handler: (bucket: BucketJson) => void): void {
    this.hourEndCallback = handler
  }

  /** Returns a snapshot of the current hour's bucket. */
  read(): BucketJson {
    this.rollOver()
    this.countOpenConnections()
    return this.bucket.toJson()
  }

  finished({ request, attempts }: RequestOutcome, requestUsage: RequestUsage): void {
    this.rollOver()
    const usage = this.getCounters(request, attempts > 0)
    if (request.resume === undefined) usage.requests += 1
    const connection = this.connections.get(request)
    if (connection !== undefined) this.connections.delete(request)
    addUsageDelta(usage, requestUsage, connection?.countedUsage ?? ZERO_USAGE)
  }

  connected({ request }: RequestOutcome, read: () => RequestUsage): void {
    this.connections.set(request, { read, countedUsage: ZERO_USAGE })
  }

  /**
   * Starts metering a tunnel's connected time. Call the returned function when the tunnel closes.
   */
  tunnelOpened(tenantId: string, endpointId: string): () => void {
    const tunnel = { tenantId, endpointId, countedUntilMs: performance.now() }
    this.tunnels.add(tunnel)
    return () => {
      this.rollOver()
      this.addTunnelTime(tunnel)
      this.tunnels.delete(tunnel)
    }
  }

  /** Starts separate counts for a new tenant that reused a deleted tenant's ID at `sinceMs`. */
  restartTenant(tenantId: string, sinceMs: number): void {
    this.rollOver()
    this.bucket.restartTenant(tenantId, sinceMs)
  }

  /** Starts a new bucket if the hour is over, or if the clock was set back by more than an hour. */
  private rollOver(): void {
    const remainingMs = this.bucket.endMs - Date.now()
    if (remainingMs > 0 && remainingMs <= 2 * HOUR_MS) return
    this.countOpenConnections()
    this.hourEndCallback(this.bucket.toJson())
    this.bucket = new UsageBucket(Date.now())
  }

  /** Adds the usage of open connections and tunnels since they were last counted. */
  private countOpenConnections(): void {
    for (const [request, connection] of this.connections) {
      const requestUsage = connection.read()
      addUsageDelta(this.getCounters(request, true), requestUsage, connection.countedUsage)
      connection.countedUsage = requestUsage
    }
    for (const tunnel of this.tunnels) this.addTunnelTime(tunnel)
  }

  private getCounters({ tenantId = '', endpointId }: MeteredRequest, isServed: boolean): Usage {
    return this.bucket.getCounters(tenantId, endpointId, isServed)
  }

  private addTunnelTime(tunnel: OpenTunnel): void {
    const { tenantId, endpointId, countedUntilMs } = tunnel
    const elapsedMs = Math.floor(performance.now() - countedUntilMs)
    tunnel.countedUntilMs += elapsedMs
    this.bucket.getCounters(tenantId, endpointId, this.bucket.hasRoom).tunnelMs += elapsedMs
  }
}

/**
 * Adds the difference between a request's total usage and the part that has already been counted.
 */
function addUsageDelta(usage: Usage, requestUsage: RequestUsage, countedUsage: RequestUsage): void {
  usage.receivedBytes += requestUsage.requestBytes - countedUsage.requestBytes
  usage.sentBytes += requestUsage.responseBytes - countedUsage.responseBytes
  // Round the totals rather than their difference, so that rounding errors do not accumulate.
  usage.connectionMs += Math.round(requestUsage.durationMs) - Math.round(countedUsage.durationMs)
}
