import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import type { RouteKey } from '../../../cluster/route-key.ts'
import type { TrafficDocument, TrafficSearch } from './traffic-operations.ts'
import type { TrafficTotals } from '../../proxy/traffic-totals.ts'
import { routeKeyOf, splitRouteKey } from '../../tenants/route-key.ts'
import { gather, reachableIds, type PresenceCalls } from '../../calls/gather.ts'
import { STEP_MS, STEPS, TrafficHistory } from './traffic-history.ts'
import {
  columnsOf,
  endpointErrorsOf,
  errorsOf,
  mostErrors,
  pointsOf,
  reportOf,
  type EndpointErrors,
  type StepReport,
} from './traffic-points.ts'

const TRAFFIC_CALL = 'traffic'
const FAILING_CALL = 'failing-endpoints'

/** Endpoints whose requests failed within the last minute, and how many of them are named. */
const FAILING_STEPS = 6
const FAILING_MAX = 20

/** Endpoints with a history: each takes 8 KB. */
const ENDPOINTS_MAX = 1_000

/** A step is sampled so long after its end: timers may be early by a millisecond. */
const SAMPLE_DELAY_MS = 100
/** A step is shown so long after its end: by then all nodes have sampled it. */
const SHOWN_AFTER_MS = 1_000

export interface TrafficViewOptions {
  readonly table: ClusterTable
  readonly calls: PresenceCalls
  readonly telemetry: {
    totals(): TrafficTotals
    endpointTotals(): Iterable<readonly [RouteKey, TrafficTotals]>
  }
  /** Retries, and what limits refused, since the start. */
  readonly counts: () => { readonly retries: number; readonly limited: number }
}

/** The traffic of the last minutes, from the counters of the metrics. */
export class TrafficView {
  private readonly options: TrafficViewOptions
  private readonly node: TrafficHistory
  private readonly endpoints = new Map<RouteKey, TrafficHistory>()

  constructor(options: TrafficViewOptions) {
    this.options = options
    this.node = new TrafficHistory(this.nodeTotals())
    options.calls.handle(TRAFFIC_CALL, (routeKey) => this.reportsHere(routeKey as RouteKey | null))
    options.calls.handle(FAILING_CALL, () => this.failingHere())
    this.sampleLater()
  }

  async read({ endpoint, tenant, node }: TrafficSearch): Promise<TrafficDocument> {
    const { table, calls } = this.options
    const nodeIds = reachableIds(table).filter((id) => node === undefined || id === node)
    const body = endpoint === undefined ? null : routeKeyOf(tenant, endpoint)
    const call = { name: TRAFFIC_CALL, body }
    const [{ results, missing }, failing] = await Promise.all([
      gather<readonly StepReport[]>(calls, nodeIds, call),
      endpoint === undefined ? this.failingAt(nodeIds) : [],
    ])
    const last = lastStep(SHOWN_AFTER_MS)
    const shown = results.flat().filter(({ step }) => step > last - STEPS && step <= last)
    return {
      points: pointsOf(shown, last),
      errors: errorsOf(shown),
      failing,
      missing_nodes: missing,
    }
  }

  /** Nodes of earlier versions do not name theirs. */
  private async failingAt(nodeIds: readonly string[]): Promise<TrafficDocument['failing']> {
    const { calls } = this.options
    const call = { name: FAILING_CALL }
    const { results } = await gather<readonly EndpointErrors[]>(calls, nodeIds, call)
    return mostErrors(results.flat(), FAILING_MAX).map(({ routeKey, requests, errors }) => {
      const { tenantId, endpointId } = splitRouteKey(routeKey)
      return { endpoint_id: endpointId, tenant_id: tenantId, requests, errors }
    })
  }

  private failingHere(): readonly EndpointErrors[] {
    const first = lastStep(0) - FAILING_STEPS + 1
    const reports = Array.from(this.endpoints, ([routeKey, history]) => {
      return endpointErrorsOf(routeKey, history.totalSince(first))
    })
    return mostErrors(reports, FAILING_MAX)
  }

  private reportsHere(routeKey: RouteKey | null): readonly StepReport[] {
    const history = routeKey === null ? this.node : this.endpoints.get(routeKey)
    return history?.since(lastStep(0) - STEPS).map(reportOf) ?? []
  }

  private sampleLater(): void {
    const untilMs = STEP_MS - (Date.now() % STEP_MS) + SAMPLE_DELAY_MS
    setTimeout(() => {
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
      // Metrics of an endpoint that began within this step began at zero.
      const history = this.endpoints.get(routeKey) ?? new TrafficHistory(columns.map(() => 0))
      history.sample(columns, step)
      this.endpoints.set(routeKey, history)
    }
    for (const routeKey of this.endpoints.keys()) {
      if (!counted.has(routeKey)) this.endpoints.delete(routeKey)
    }
  }

  private nodeTotals(): number[] {
    const { retries, limited } = this.options.counts()
    return columnsOf(this.options.telemetry.totals(), [retries, limited])
  }
}

/** The last step that ended at least this long ago. */
function lastStep(agoMs: number): number {
  return Math.floor((Date.now() - agoMs) / STEP_MS) - 1
}
