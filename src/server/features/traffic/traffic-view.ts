import { type RouteKey, asRouteKey } from '../../../cluster/route-key.ts'
import { defineCall, textBody, noBody, handler } from '../../rpc/call.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import {
  type EndpointTrafficDocument,
  type TrafficDocument,
  type TrafficSearch,
  type TrafficSource,
  TRAFFIC_OPERATIONS,
} from './traffic-operations.ts'
import { routeKeyOf, splitRouteKey } from '../../tenants/route-key.ts'
import { gather, reachableIds } from '../../rpc/gather.ts'
import { STEP_MS, STEPS, TrafficHistory } from './traffic-history.ts'
import {
  columnsOf,
  endpointErrorsOf,
  errorsOf,
  mostErrors,
  pointsOf,
  reportOf,
  statusesOf,
  sumByEndpoint,
  type EndpointErrors,
  type StepReport,
} from './traffic-points.ts'

/** RPC that fetches a node's traffic for one route key, or for all endpoints if the key is null. */
const TRAFFIC_CALL = defineCall<string | null, readonly StepReport[]>({
  name: 'traffic',
  parse: (routeKey) => textBody(routeKey) ?? null,
  merge: (results) => results.flat(),
})

const FAILING_CALL = defineCall<null, readonly EndpointErrors[]>({
  name: 'failing-endpoints',
  parse: noBody,
  merge: (results) => results.flat(),
})

const MINUTES_CALL = defineCall<null, readonly EndpointErrors[]>({
  name: 'endpoint-minutes',
  parse: noBody,
  merge: (results) => sumByEndpoint(results.flat()),
})

/** The window for failing endpoints (one minute), and the maximum number that are listed. */
const FAILING_STEPS = 6
const FAILING_MAX = 20

/** The maximum number of endpoints with their own history. Each takes 10 KB. */
const ENDPOINTS_MAX = 1_000

/**
 * The delay between the end of a step and its sample, since timers may fire a millisecond early.
 */
const SAMPLE_DELAY_MS = 100
/** The delay before a finished step is shown, by which time all nodes have sampled it. */
const SHOWN_AFTER_MS = 1_000

type TrafficViewOptions = Pick<
  NodeServices,
  'table' | 'calls' | 'telemetry' | 'retryAllowance' | 'limits'
>

/** Provides recent traffic statistics by sampling the metric counters. */
export class TrafficView implements TrafficSource {
  readonly handlers = [
    handler(TRAFFIC_CALL, (routeKey) => this.reportsHere(routeKey)),
    handler(FAILING_CALL, () => mostErrors(this.minutesHere(), FAILING_MAX)),
    handler(MINUTES_CALL, () => this.minutesHere()),
  ]
  private readonly options: TrafficViewOptions
  private readonly node: TrafficHistory
  private readonly endpoints = new Map<RouteKey, TrafficHistory>()
  private timer: NodeJS.Timeout | undefined

  constructor(options: TrafficViewOptions) {
    this.options = options
    this.node = new TrafficHistory(this.nodeTotals())
    this.sampleLater()
  }

  close(): void {
    clearTimeout(this.timer)
  }

  async read({ endpoint, tenant, node }: TrafficSearch): Promise<TrafficDocument> {
    const { table, calls } = this.options
    const nodeIds = reachableIds(table, node)
    const body = endpoint === undefined ? null : routeKeyOf(tenant, endpoint)
    const [{ results, missing }, failing] = await Promise.all([
      gather(calls, nodeIds, TRAFFIC_CALL, body),
      endpoint === undefined ? this.failingAt(nodeIds) : [],
    ])
    const last = lastStep(SHOWN_AFTER_MS)
    const shown = results.flat().filter(({ step }) => step > last - STEPS && step <= last)
    return {
      points: pointsOf(shown, last),
      errors: errorsOf(shown),
      statuses: statusesOf(shown),
      failing,
      missing_nodes: missing,
    }
  }

  async byEndpoint(): Promise<EndpointTrafficDocument> {
    const { table, calls } = this.options
    const { results, missing } = await gather(calls, reachableIds(table), MINUTES_CALL, null)
    const busiest = sumByEndpoint(results.flat()).sort((a, b) => b.requests - a.requests)
    return { endpoints: busiest.slice(0, ENDPOINTS_MAX).map(minuteOf), missing_nodes: missing }
  }

  /** Fetches the failing endpoints from the given nodes. Older releases do not report any. */
  private async failingAt(nodeIds: readonly string[]): Promise<TrafficDocument['failing']> {
    const { results } = await gather(this.options.calls, nodeIds, FAILING_CALL, null)
    return mostErrors(results.flat(), FAILING_MAX).map(minuteOf)
  }

  private minutesHere(): readonly EndpointErrors[] {
    const first = lastStep(0) - FAILING_STEPS + 1
    return Array.from(this.endpoints, ([routeKey, history]) => {
      return endpointErrorsOf(routeKey, history.totalSince(first))
    })
  }

  private reportsHere(routeKey: string | null): readonly StepReport[] {
    const history = routeKey === null ? this.node : this.endpoints.get(asRouteKey(routeKey))
    return history?.since(lastStep(0) - STEPS).map(reportOf) ?? []
  }

  private sampleLater(): void {
    const untilMs = STEP_MS - (Date.now() % STEP_MS) + SAMPLE_DELAY_MS
    this.timer = setTimeout(() => {
      this.sample(lastStep(0))
      this.sampleLater()
    }, untilMs).unref()
  }

  private sample(step: number): void {
    this.node.sample(this.nodeTotals(), step)
    const counted = new Set<RouteKey>()
    for (const [routeKey, totals] of this.options.telemetry.endpointTotals()) {
      if (counted.size >= ENDPOINTS_MAX) break
      counted.add(routeKey)
      const columns = columnsOf(totals, [])
      // The counters of an endpoint that first appeared during this step started at zero.
      const history = this.endpoints.get(routeKey) ?? new TrafficHistory(columns.map(() => 0))
      history.sample(columns, step)
      this.endpoints.set(routeKey, history)
    }
    for (const routeKey of this.endpoints.keys()) {
      if (!counted.has(routeKey)) this.endpoints.delete(routeKey)
    }
  }

  private nodeTotals(): number[] {
    const { telemetry, retryAllowance, limits } = this.options
    const limited = limits.totals().reduce((sum, { total }) => sum + total, 0)
    return columnsOf(telemetry.totals(), [retryAllowance.sentCount, limited])
  }
}

export const traffic = defineFeature({
  operations: TRAFFIC_OPERATIONS,
  build: (node) => new TrafficView(node),
})

function minuteOf({ routeKey, requests, errors, statuses = {} }: EndpointErrors) {
  const { tenantId, endpointId } = splitRouteKey(routeKey)
  return { endpoint_id: endpointId, tenant_id: tenantId, requests, errors, statuses }
}

/** Returns the latest step that ended at least `agoMs` ago. */
function lastStep(agoMs: number): number {
  return Math.floor((Date.now() - agoMs) / STEP_MS) - 1
}
