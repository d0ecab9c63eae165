import type { RequestUse, RequestWatcher } from '../../proxy/request-telemetry.ts'
import type { Usage } from './usage-counts.ts'
import { HOUR_MS, UsageBucket, type BucketJson } from './usage-bucket.ts'

/** A request of the proxy port. The object's identity links `connected` to `finished`. */
interface Request {
  readonly tenantId?: string | undefined
  /** Undefined if the request was refused before it had an endpoint. */
  readonly endpointId: string | undefined
}

interface Counted {
  readonly request: Request
  /** How many upstreams were tried; 0 if the request was refused or found none. */
  readonly attempts: number
}

interface OpenConnection {
  /** Returns what the connection has used since it began. */
  readonly read: () => RequestUse
  /** The part of that which is already in a bucket. */
  counted: RequestUse
}

interface OpenTunnel {
  readonly tenantId: string
  readonly endpointId: string
  /** On the clock of `performance.now()`. */
  countedUntilMs: number
}

const NO_USE: RequestUse = { requestBytes: 0, responseBytes: 0, durationMs: 0 }

/**
 * Counts what tenants and endpoints use of this process, in a bucket for each hour.
 *
 * A request counts when it ends. Connections and tunnels may last for days, so what they have used
 * so far is added whenever the bucket is read, and when its hour ends. The meter has no timer: it
 * notices the end of an hour at the next read, or when a request or tunnel ends.
 */
export class UsageMeter implements RequestWatcher {
  readonly isActive = true
  private bucket = new UsageBucket(Date.now())
  private readonly connections = new Map<Request, OpenConnection>()
  private readonly tunnels = new Set<OpenTunnel>()
  private hourEnded: (bucket: BucketJson) => void = () => {}

  /** Sets the function that gets the final copy of each bucket after its hour. */
  onHourEnd(handler: (bucket: BucketJson) => void): void {
    this.hourEnded = handler
  }

  /** A copy of this hour's bucket. */
  read(): BucketJson {
    this.rollOver()
    this.countOpen()
    return this.bucket.toJson()
  }

  finished({ request, attempts }: Counted, use: RequestUse): void {
    this.rollOver()
    const usage = this.usageOf(request, attempts > 0)
    usage.requests += 1
    const connection = this.connections.get(request)
    if (connection !== undefined) this.connections.delete(request)
    addUse(usage, use, connection?.counted ?? NO_USE)
  }

  connected({ request }: Counted, read: () => RequestUse): void {
    this.connections.set(request, { read, counted: NO_USE })
  }

  /** Begins to count the time of a tunnel. Call the returned function when the tunnel ends. */
  tunnelOpened(tenantId: string, endpointId: string): () => void {
    const tunnel = { tenantId, endpointId, countedUntilMs: performance.now() }
    this.tunnels.add(tunnel)
    return () => {
      this.rollOver()
      this.addTime(tunnel)
      this.tunnels.delete(tunnel)
    }
  }

  /** Begins the next bucket if the hour is over, or if the clock was set back by more than one. */
  private rollOver(): void {
    const leftMs = this.bucket.endMs - Date.now()
    if (leftMs > 0 && leftMs <= 2 * HOUR_MS) return
    this.countOpen()
    this.hourEnded(this.bucket.toJson())
    this.bucket = new UsageBucket(Date.now())
  }

  /** Adds what open connections and tunnels have used since they were last counted. */
  private countOpen(): void {
    for (const [request, connection] of this.connections) {
      const use = connection.read()
      addUse(this.usageOf(request, true), use, connection.counted)
      connection.counted = use
    }
    for (const tunnel of this.tunnels) this.addTime(tunnel)
  }

  private usageOf({ tenantId = '', endpointId }: Request, isServed: boolean): Usage {
    return this.bucket.of(tenantId, endpointId, isServed)
  }

  private addTime(tunnel: OpenTunnel): void {
    const { tenantId, endpointId, countedUntilMs } = tunnel
    const elapsedMs = Math.floor(performance.now() - countedUntilMs)
    tunnel.countedUntilMs += elapsedMs
    this.bucket.of(tenantId, endpointId, this.bucket.hasRoom).tunnelMs += elapsedMs
  }
}

/** Adds the difference between `use` and the part of it that is `counted` already. */
function addUse(usage: Usage, use: RequestUse, counted: RequestUse): void {
  usage.receivedBytes += use.requestBytes - counted.requestBytes
  usage.sentBytes += use.responseBytes - counted.responseBytes
  // Rounding the totals, and not their difference, keeps rounding errors from adding up.
  usage.connectionMs += Math.round(use.durationMs) - Math.round(counted.durationMs)
}
