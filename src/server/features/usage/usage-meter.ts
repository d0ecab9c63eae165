import type { RequestUse, RequestWatcher } from '../../proxy/request-telemetry.ts'
import type { Usage } from './usage-counts.ts'
import { UsageBucket, type BucketJson } from './usage-bucket.ts'

/** The request, by which its connection is recognised at its end. */
interface Request {
  readonly tenantId?: string
  /** Undefined: it was refused before it had an endpoint. */
  readonly endpointId: string | undefined
}

interface Counted {
  readonly request: Request
  /** How many upstreams had the request. */
  readonly attempts: number
}

interface OpenConnection {
  readonly read: () => RequestUse
  counted: RequestUse
}

interface OpenTunnel {
  readonly tenantId: string
  readonly endpointId: string
  /** On the clock of `performance.now()`. */
  countedUntilMs: number
}

const NOTHING: RequestUse = { requestBytes: 0, responseBytes: 0, durationMs: 0 }

/**
 * Counts what tenants and endpoints use of this node, in a bucket for each hour. Requests count
 * when they end. Connections and tunnels may last for days: what they have used so far is added to
 * the bucket whenever it is read, and when its hour ends.
 */
export class UsageMeter implements RequestWatcher {
  readonly isActive = true
  private bucket = new UsageBucket(Date.now())
  private readonly connections = new Map<Request, OpenConnection>()
  private readonly tunnels = new Set<OpenTunnel>()
  private hourEnded: (bucket: BucketJson) => void = () => {}

  /** `handler` gets each bucket at the end of its hour. */
  onHourEnd(handler: (bucket: BucketJson) => void): void {
    this.hourEnded = handler
  }

  /** The bucket of this hour. */
  read(): BucketJson {
    this.turn()
    this.measure()
    return this.bucket.toJson()
  }

  finished({ request, attempts }: Counted, use: RequestUse): void {
    this.turn()
    const usage = this.usageOf(request, attempts > 0)
    usage.requests += 1
    const connection = this.connections.get(request)
    if (connection !== undefined) this.connections.delete(request)
    addUse(usage, use, connection?.counted ?? NOTHING)
  }

  connected({ request }: Counted, read: () => RequestUse): void {
    this.connections.set(request, { read, counted: NOTHING })
  }

  /** A tunnel is connected. The returned call ends it. */
  tunnelOpened(tenantId: string, endpointId: string): () => void {
    const tunnel = { tenantId, endpointId, countedUntilMs: performance.now() }
    this.tunnels.add(tunnel)
    return () => {
      this.turn()
      this.addTime(tunnel)
      this.tunnels.delete(tunnel)
    }
  }

  /** Begins the next bucket if the hour is over. */
  private turn(): void {
    if (Date.now() < this.bucket.endMs) return
    this.measure()
    this.hourEnded(this.bucket.toJson())
    this.bucket = new UsageBucket(Date.now())
  }

  /** Adds what is open. */
  private measure(): void {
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

/** Adds what was not counted before. */
function addUse(usage: Usage, use: RequestUse, counted: RequestUse): void {
  usage.receivedBytes += use.requestBytes - counted.requestBytes
  usage.sentBytes += use.responseBytes - counted.responseBytes
  // Both are rounded, so that no part of a millisecond is lost between them.
  usage.connectionMs += Math.round(use.durationMs) - Math.round(counted.durationMs)
}
