import type { Counter } from '#io/metrics/counter.ts'
import type { Family } from '#io/metrics/family.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import type { ActiveListener } from './listener-set.ts'

/** Metrics for an agent's tunnels and services. `listeners` is called at scrape time. */
export class AgentMetrics {
  private readonly listeners: () => readonly ActiveListener[]
  private readonly reconnects: Family<Counter>
  private readonly resumes: Family<Counter>

  constructor(metrics: Metrics, listeners: () => readonly ActiveListener[]) {
    this.listeners = listeners
    metrics.gauge(
      'piko_agent_listeners_on_one_node',
      'Number of listeners whose tunnels are all connected to one node, although the cluster ' +
        'has more nodes.',
      () => listeners().filter(({ listener }) => listener.tunnels.isOnOneNode).length,
      'max',
    )
    metrics.gauge('piko_agent_connected_tunnels', 'Number of tunnels connected to a node.', () =>
      this.aggregateByEndpoint(
        ({ tunnels }) => tunnels.connectedCount,
        (a, b) => a + b,
      ),
    )
    this.reconnects = metrics.counterFamily(
      'piko_agent_reconnects_total',
      'Number of times a tunnel reconnected after a disconnect.',
      ['endpoint'],
    )
    this.resumes = metrics.counterFamily(
      'piko_agent_connection_resumes_total',
      'Number of times a connection resumed on a new path.',
      ['endpoint'],
    )
    metrics.gauge(
      'piko_agent_service_up',
      'Whether the last attempt to reach the service succeeded (1) or failed (0).',
      () => this.aggregateByEndpoint(({ service }) => toNumber(service?.isUp), Math.min),
      'min',
    )
    metrics.gauge(
      'piko_agent_node_rtt_seconds',
      'Minimum round-trip time to each node, measured by recent tunnel pings.',
      () => this.collectRtts(),
      'min',
    )
  }

  /** Returns an endpoint's reconnect counter, creating the time series on first use. */
  getReconnectCounter(endpointId: string): Counter {
    return this.reconnects.withLabels(endpointId)
  }

  getResumeCounter(endpointId: string): Counter {
    return this.resumes.withLabels(endpointId)
  }

  /** Aggregates a value per endpoint, since several listeners may serve the same endpoint. */
  private aggregateByEndpoint(
    read: (listener: ActiveListener['listener']) => number | undefined,
    combine: (a: number, b: number) => number,
  ) {
    const values = new Map<string, number>()
    for (const { endpointId, listener } of this.listeners()) {
      const value = read(listener)
      if (value === undefined) continue
      const previousValue = values.get(endpointId)
      values.set(endpointId, previousValue === undefined ? value : combine(value, previousValue))
    }
    return Array.from(values, ([endpoint, value]) => ({ labels: { endpoint }, value }))
  }

  private collectRtts() {
    const rttByNode = new Map<string, number>()
    for (const { listener } of this.listeners()) {
      for (const { node, rttMs } of listener.tunnels.getRtts()) {
        rttByNode.set(node, Math.min(rttMs, rttByNode.get(node) ?? Number.POSITIVE_INFINITY))
      }
    }
    return Array.from(rttByNode, ([node, rttMs]) => ({
      labels: { node_id: node },
      value: rttMs / 1_000,
    }))
  }
}

function toNumber(flag: boolean | undefined): number | undefined {
  return flag === undefined ? undefined : Number(flag)
}
