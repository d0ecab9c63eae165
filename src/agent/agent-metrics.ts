import type { Counter } from '../metrics/counter.ts'
import type { Family } from '../metrics/family.ts'
import type { Metrics } from '../metrics/metrics.ts'
import type { MeasuredListener } from './listener-set.ts'

/** The metrics of an agent's tunnels and services; `listeners` is read at scrape time. */
export class AgentMetrics {
  private readonly listeners: () => readonly MeasuredListener[]
  private readonly reconnects: Family<Counter>

  constructor(metrics: Metrics, listeners: () => readonly MeasuredListener[]) {
    this.listeners = listeners
    metrics.gauge(
      'piko_agent_listeners_on_one_node',
      'Listeners whose tunnels all lead to one node although there are others.',
      () => listeners().filter(({ listener }) => listener.tunnels.isOnOneNode).length,
      'max',
    )
    metrics.gauge('piko_agent_connected_tunnels', 'Tunnels that are connected to a node.', () =>
      this.byEndpoint(
        ({ tunnels }) => tunnels.connectedCount,
        (a, b) => a + b,
      ),
    )
    this.reconnects = metrics.counterFamily(
      'piko_agent_reconnects_total',
      'Tunnels that were lost and connected again.',
      ['endpoint'],
    )
    metrics.gauge(
      'piko_agent_service_up',
      'Whether the service could be reached the last time: 1, else 0.',
      () => this.byEndpoint(({ service }) => toNumber(service?.isUp), Math.min),
      'min',
    )
    metrics.gauge(
      'piko_agent_node_rtt_seconds',
      'Round trip time to each node, the shortest of the last pings of its tunnels.',
      () => this.roundTrips(),
      'min',
    )
  }

  /** The counter of an endpoint's reconnects; it is scraped from now on. */
  reconnectsOf(endpointId: string): Counter {
    return this.reconnects.with(endpointId)
  }

  /** One value for each endpoint: several listeners may serve it. */
  private byEndpoint(
    read: (listener: MeasuredListener['listener']) => number | undefined,
    join: (a: number, b: number) => number,
  ) {
    const values = new Map<string, number>()
    for (const { endpointId, listener } of this.listeners()) {
      const value = read(listener)
      if (value === undefined) continue
      const other = values.get(endpointId)
      values.set(endpointId, other === undefined ? value : join(value, other))
    }
    return Array.from(values, ([endpoint, value]) => ({ labels: { endpoint }, value }))
  }

  private roundTrips() {
    const byNode = new Map<string, number>()
    for (const { listener } of this.listeners()) {
      for (const { node, rttMs } of listener.tunnels.roundTrips()) {
        byNode.set(node, Math.min(rttMs, byNode.get(node) ?? Number.POSITIVE_INFINITY))
      }
    }
    return Array.from(byNode, ([node, rttMs]) => ({
      labels: { node_id: node },
      value: rttMs / 1_000,
    }))
  }
}

function toNumber(flag: boolean | undefined): number | undefined {
  return flag === undefined ? undefined : Number(flag)
}
