import type { Counter } from './counter.ts'
import type { Family } from './family.ts'
import type { Metrics } from './metrics.ts'

/** The byte counters of an open TCP connection. Both are monotonic. */
export interface CountedConnection {
  readonly fromClientBytes: number
  readonly toClientBytes: number
  /** Whether it continues a connection that was already counted, possibly by another node. */
  readonly isResume?: boolean
}

/** A metric value computed by a callback at scrape time. */
class CallbackValue {
  read: () => number = () => 0

  get value(): number {
    return this.read()
  }
}

interface MetricFamilies {
  readonly inFlight: Family<CallbackValue>
  readonly total: Family<Counter>
  readonly receivedBytes: Family<CallbackValue>
  readonly sentBytes: Family<CallbackValue>
}

/**
 * Metrics for the TCP connections that a program proxies. Bytes are counted as they flow rather
 * than on close, since a connection may last for days. The proxy has one set of series; the agent
 * has one set per endpoint.
 */
export class ConnectionMetrics {
  private readonly families: MetricFamilies
  private readonly scopes = new Map<string, ConnectionCounters>()

  /**
   * `prefix` is the metric name prefix, `piko_proxy` or `piko_agent`. `scopeNames` are the label
   * names that all of the metrics have.
   */
  constructor(metrics: Metrics, prefix: string, scopeNames: readonly string[] = []) {
    const callbackFamily = { labelNames: scopeNames, createChild: () => new CallbackValue() }
    this.families = {
      inFlight: metrics.gaugeFamily(
        `${prefix}_tcp_connections_in_flight`,
        'Open TCP connections.',
        callbackFamily,
      ),
      total: metrics.counterFamily(
        `${prefix}_tcp_connections_total`,
        'Total TCP connections opened.',
        scopeNames,
      ),
      receivedBytes: metrics.customCounterFamily(
        `${prefix}_tcp_received_bytes_total`,
        'Bytes received from clients on TCP connections.',
        callbackFamily,
      ),
      sentBytes: metrics.customCounterFamily(
        `${prefix}_tcp_sent_bytes_total`,
        'Bytes sent to clients on TCP connections.',
        callbackFamily,
      ),
    }
  }

  /** Returns the connection counters for these label values. */
  scope(...labels: readonly string[]): ConnectionCounters {
    const key = labels.join('\n')
    const existingCounters = this.scopes.get(key)
    if (existingCounters !== undefined) return existingCounters
    const counters = this.createScope(labels)
    this.scopes.set(key, counters)
    return counters
  }

  private createScope(labels: readonly string[]): ConnectionCounters {
    const { inFlight, total, receivedBytes, sentBytes } = this.families
    const counters = new ConnectionCounters(total.withLabels(...labels))
    inFlight.withLabels(...labels).read = () => counters.inFlight
    receivedBytes.withLabels(...labels).read = () => counters.bytes('fromClientBytes')
    sentBytes.withLabels(...labels).read = () => counters.bytes('toClientBytes')
    return counters
  }
}

/** Counts the connections and bytes for one combination of label values. */
export class ConnectionCounters {
  private readonly total: Counter
  private readonly openConnections = new Set<CountedConnection>()
  private readonly closedTotals = { fromClientBytes: 0, toClientBytes: 0 }

  constructor(total: Counter) {
    this.total = total
  }

  get inFlight(): number {
    return this.openConnections.size
  }

  bytes(direction: 'fromClientBytes' | 'toClientBytes'): number {
    let sum = this.closedTotals[direction]
    for (const connection of this.openConnections) sum += connection[direction]
    return sum
  }

  recordOpened(connection: CountedConnection): void {
    if (connection.isResume !== true) this.total.inc()
    this.openConnections.add(connection)
  }

  /** Records a closed connection, whose byte counts are now final. */
  recordClosed(connection: CountedConnection): void {
    if (!this.openConnections.delete(connection)) return
    this.closedTotals.fromClientBytes += connection.fromClientBytes
    this.closedTotals.toClientBytes += connection.toClientBytes
  }
}
