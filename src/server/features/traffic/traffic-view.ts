import { type RouteKey, asRouteKey } from '#core/routing-table/route-key.ts'
import {
  defineCall,
  parseTextBody,
  parseNoBody,
  createCallHandler,
} from '../../cluster/rpc/call.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import {
  type EndpointHealthDocument,
  type EndpointTrafficDocument,
  type TrafficDocument,
  type TrafficSearch,
  type TrafficReader,
  TRAFFIC_OPERATIONS,
  WINDOW_MINUTES_MAX,
} from './traffic-operations.ts'
import { toRouteKey, splitRouteKey } from '../../base/tenants/route-key.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import { OWNER_CAUSES } from '../../proxy/request-outcome.ts'
import type { NodeOrder } from '../../cluster/rpc/node-order.ts'
import { formatTimestamp } from '../../admin/api/schema.ts'
import { type HealthReport, mergeHealthReports, toHealthDocument } from './health-report.ts'
import { type EndedRun, HistoryGaps, mergeEndedRuns, type NodeRun } from './history-gaps.ts'
import { listReasons, type ReasonReport } from './outcome-reasons.ts'
import {
  sumErrors,
  findTopFailing,
  buildPoints,
  getWindow,
  STEP_MS,
  sumOutcomes,
  sumStatuses,
  sumByEndpoint,
  type EndpointErrors,
  type StepReport,
} from './traffic-points.ts'
import { TrafficRecorder } from './traffic-recorder.ts'
import {
  canAccessTenant,
  keepAccessible,
  type TenantBinding,
} from '../../admin/api/scoped-access.ts'

/** Selects an endpoint, or all if `routeKey` is null. The caller sets one window for all nodes. */
interface WindowQuery {
  readonly routeKey: RouteKey | null
  readonly firstStep: number
}

/** RPC that fetches a node's traffic for one route key, or for all endpoints if the key is null. */
const TRAFFIC_CALL = defineCall<RouteKey | null, readonly StepReport[]>({
  name: 'traffic',
  parse: parseRouteKey,
  merge: (results) => results.flat(),
})

const FAILING_ENDPOINTS_CALL = defineCall<null, readonly EndpointErrors[]>({
  name: 'failing-endpoints',
  parse: parseNoBody,
  merge: (results) => results.flat(),
})

const LAST_MINUTE_CALL = defineCall<null, readonly EndpointErrors[]>({
  name: 'endpoint-minutes',
  parse: parseNoBody,
  merge: (results) => findBusiest(results.flat()),
})

const HEALTH_CALL = defineCall<WindowQuery, readonly HealthReport[]>({
  name: 'endpoint-health',
  parse: parseWindowQuery,
  merge: (results) => mergeHealthReports(results.flat()),
})

const REASONS_CALL = defineCall<WindowQuery, readonly ReasonReport[]>({
  name: 'traffic-reasons',
  parse: parseWindowQuery,
  merge: (results) => results.flat(),
})

/** RPC that fetches the runs that a node saw end, which a younger node cannot know. */
const ENDED_RUNS_CALL = defineCall<null, readonly EndedRun[]>({
  name: 'ended-runs',
  parse: parseNoBody,
  merge: 'primary',
})

const FAILING_ENDPOINTS_MAX = 20
const ENDPOINTS_MAX = 1_000

/**
 * How long after the end of an interval the counters are sampled. The margin is needed because
 * timers may fire slightly early.
 */
const SAMPLE_DELAY_MS = 100

type TrafficViewOptions = Pick<
  NodeServices,
  'table' | 'calls' | 'retryBudget' | 'limits' | 'shares' | 'tenants'
>

/** Serves the traffic API by merging the counts of all nodes. */
export class TrafficView implements TrafficReader {
  readonly handlers = [
    createCallHandler(
      TRAFFIC_CALL,
      (routeKey) => this.watcher.getHistory(routeKey)?.getSteps() ?? [],
    ),
    createCallHandler(FAILING_ENDPOINTS_CALL, () =>
      findTopFailing(
        this.watcher
          .reportLastMinute()
          .filter(({ routeKey }) => !this.isStoppedShare(routeKey))
          .map((report) => this.withoutShareDowntime(report)),
        FAILING_ENDPOINTS_MAX,
      ),
    ),
    createCallHandler(LAST_MINUTE_CALL, () => findBusiest(this.watcher.reportLastMinute())),
    createCallHandler(HEALTH_CALL, ({ routeKey, firstStep }) =>
      this.watcher.reportHealth(routeKey, firstStep),
    ),
    createCallHandler(
      REASONS_CALL,
      ({ routeKey, firstStep }) => this.watcher.getHistory(routeKey)?.getReasons(firstStep) ?? [],
    ),
    createCallHandler(ENDED_RUNS_CALL, () => this.updateGaps()),
  ]
  readonly watcher: TrafficRecorder
  private readonly options: TrafficViewOptions
  /** Undefined in a worker process, which does not take part in gossip. */
  private readonly nodeOrder: NodeOrder | undefined
  private readonly gaps = new HistoryGaps(WINDOW_MINUTES_MAX * 60_000 + 2 * STEP_MS)
  /** When each connected endpoint came online. Empty in a worker process. */
  private readonly onlineSinceMs = new Map<RouteKey, number>()
  private lastSample = { retries: 0, limited: 0 }
  private timer: NodeJS.Timeout | undefined

  constructor(options: TrafficViewOptions, nodeOrder?: NodeOrder) {
    this.options = options
    this.nodeOrder = nodeOrder
    options.table.watch({
      nodeChanged: () => void this.updateGaps(),
      endpointChanged: (routeKey, isServed) => {
        if (!isServed) this.onlineSinceMs.delete(routeKey)
        else if (nodeOrder && !this.onlineSinceMs.has(routeKey))
          this.onlineSinceMs.set(routeKey, Date.now())
      },
    })
    this.watcher = new TrafficRecorder(options.table)
    options.tenants.deleted.watchReuse((tenantId) => this.watcher.forgetTenant(tenantId))
    this.scheduleSample()
  }

  close(): void {
    clearTimeout(this.timer)
  }

  async read(
    { endpoint, tenant, node: nodeId, minutes }: TrafficSearch,
    canReadPrivate: boolean,
  ): Promise<TrafficDocument> {
    const { table, calls } = this.options
    const nodeIds = reachableIds(table, nodeId)
    const routeKey = endpoint === undefined ? null : toRouteKey(tenant, endpoint)
    const { firstStep, lastStep } = getWindow(minutes)
    const [{ results, missing: missingNodes }, reasons, failingEndpoints, health, gaps] =
      await Promise.all([
        gather(calls, nodeIds, TRAFFIC_CALL, routeKey),
        gather(calls, nodeIds, REASONS_CALL, { routeKey, firstStep }),
        routeKey === null ? this.fetchFailingEndpoints(nodeIds) : [],
        routeKey === null ? [] : this.fetchHealth(nodeIds, routeKey, canReadPrivate),
        this.fetchGaps(firstStep * STEP_MS, nodeId),
      ])
    const reports = results.flat().filter(({ step }) => step >= firstStep)
    const finishedReports = reports.filter(({ step }) => step <= lastStep)
    const outcomes = sumOutcomes(reports)
    return {
      points: buildPoints(finishedReports, { firstStep, lastStep }),
      outcomes,
      reasons: listReasons(reasons.results.flat(), outcomes, canReadPrivate),
      health: health[0],
      errors: sumErrors(finishedReports),
      statuses: sumStatuses(finishedReports),
      failing: failingEndpoints,
      ...gaps,
      missing_nodes: missingNodes,
    }
  }

  async readByEndpoint(
    caller: TenantBinding & { readonly canReadPrivate: boolean },
  ): Promise<EndpointTrafficDocument> {
    const { table, calls } = this.options
    const nodeIds = reachableIds(table)
    const [{ results, missing: missingNodes }, health] = await Promise.all([
      gather(calls, nodeIds, LAST_MINUTE_CALL, null),
      this.fetchHealth(nodeIds, null, caller.canReadPrivate),
    ])
    const reports = results
      .flat()
      .filter(({ routeKey }) => canAccessTenant(caller, splitRouteKey(routeKey).tenantId))
    return {
      endpoints: findBusiest(reports).map(toEndpointDocument),
      health: keepAccessible(caller, health),
      missing_nodes: missingNodes,
    }
  }

  /** Finds the traffic since `firstMs` that no reachable node has. */
  private async fetchGaps(
    firstMs: number,
    onlyNodeId: string | undefined,
  ): Promise<Pick<TrafficDocument, 'history_since' | 'missing_history'>> {
    const { calls, table } = this.options
    const { results } = await gather(calls, reachableIds(table), ENDED_RUNS_CALL, null)
    const liveRuns = this.listLiveRuns(onlyNodeId)
    const sinceMs = Math.min(...liveRuns.map(({ startedMs }) => startedMs))
    return {
      ...(liveRuns.length > 0 && sinceMs > firstMs && { history_since: formatTimestamp(sinceMs) }),
      missing_history: mergeEndedRuns(results.flat(), liveRuns)
        .filter(({ nodeId, endedMs }) => endedMs > firstMs && (onlyNodeId ?? nodeId) === nodeId)
        .map(({ nodeId, endedMs }) => ({ node_id: nodeId, until: formatTimestamp(endedMs) })),
    }
  }

  private updateGaps(): readonly EndedRun[] {
    return this.gaps.update(this.listLiveRuns(), Date.now())
  }

  private listLiveRuns(onlyNodeId?: string): NodeRun[] {
    return reachableIds(this.options.table, onlyNodeId).flatMap((nodeId) => {
      const startedMs = this.nodeOrder?.getStartedMs(nodeId)
      return startedMs === undefined ? [] : { nodeId, startedMs }
    })
  }

  private async fetchHealth(
    nodeIds: readonly string[],
    routeKey: RouteKey | null,
    canReadPrivate: boolean,
  ): Promise<EndpointHealthDocument[]> {
    const query = { routeKey, firstStep: getWindow().firstStep }
    const { results } = await gather(this.options.calls, nodeIds, HEALTH_CALL, query)
    return mergeHealthReports(results.flat()).map((report) => {
      const health = toHealthDocument(report, canReadPrivate)
      if (!this.options.shares.has(report.routeKey))
        return this.hasAgentReturned(report) ? Object.assign(health, { failing: false }) : health
      if (this.isStoppedShare(report.routeKey))
        return Object.assign(health, { failing: false, stopped_share: true })
      if (report.lastError === undefined || report.lastError.outcome === 'overloaded') return health
      const { cause } = report.lastError
      // The share has restarted since.
      if (cause === 'no_upstreams')
        return Object.assign(health, { failing: false, last_error: undefined })
      // An error without a cause is the service's own 5xx response.
      const isOwnerError = cause === undefined || OWNER_CAUSES.includes(cause)
      return isOwnerError ? Object.assign(health, { share_error: true }) : health
    })
  }

  /** Whether the last error was the lack of an agent, and an agent has connected since. */
  private hasAgentReturned({ routeKey, lastError, errorTimesMs }: HealthReport): boolean {
    const onlineSinceMs = this.onlineSinceMs.get(routeKey) ?? 0
    return lastError?.outcome === 'no_agent' && onlineSinceMs >= (errorTimesMs[0] ?? 0)
  }

  /** Shares are temporary, so requests that still arrive for an offline one are not an outage. */
  private isStoppedShare(routeKey: RouteKey): boolean {
    return this.options.shares.has(routeKey) && this.options.table.countUpstreams(routeKey) === 0
  }

  private withoutShareDowntime(report: EndpointErrors): EndpointErrors {
    if (!this.options.shares.has(report.routeKey)) return report
    const errors = Object.entries(report.errors).filter(([cause]) => cause !== 'no_upstreams')
    return { ...report, errors: Object.fromEntries(errors) }
  }

  /** Fetches the failing endpoints from the given nodes. */
  private async fetchFailingEndpoints(
    nodeIds: readonly string[],
  ): Promise<TrafficDocument['failing']> {
    const { results } = await gather(this.options.calls, nodeIds, FAILING_ENDPOINTS_CALL, null)
    return findTopFailing(results.flat(), FAILING_ENDPOINTS_MAX).map(toEndpointDocument)
  }

  private scheduleSample(): void {
    const delayMs = STEP_MS - (Date.now() % STEP_MS) + SAMPLE_DELAY_MS
    this.timer = setTimeout(() => {
      this.sampleRetriesAndLimits()
      this.watcher.prune()
      this.updateGaps()
      this.scheduleSample()
    }, delayMs).unref()
  }

  /** Adds the increase of these counters to the step that has just ended. */
  private sampleRetriesAndLimits(): void {
    const { options, lastSample, watcher } = this
    const retries = options.retryBudget.sentCount
    const limited = options.limits.totals().reduce((sum, { total }) => sum + total, 0)
    const step = Math.floor(Date.now() / STEP_MS) - 1
    watcher.total.addRetriesAndLimits(
      step,
      retries - lastSample.retries,
      limited - lastSample.limited,
    )
    this.lastSample = { retries, limited }
  }
}

export const traffic = defineFeature({
  operations: TRAFFIC_OPERATIONS,
  build: (node, primary) => new TrafficView(node, primary?.nodeOrder),
})

function toEndpointDocument({ routeKey, requests, errors, statuses }: EndpointErrors) {
  const { tenantId, endpointId } = splitRouteKey(routeKey)
  return { endpoint_id: endpointId, tenant_id: tenantId, requests, errors, statuses }
}

function findBusiest(reports: readonly EndpointErrors[]): EndpointErrors[] {
  return sumByEndpoint(reports)
    .toSorted((a, b) => b.requests - a.requests)
    .slice(0, ENDPOINTS_MAX)
}

function parseRouteKey(body: unknown): RouteKey | null {
  const text = parseTextBody(body)
  return text === undefined ? null : asRouteKey(text)
}

function parseWindowQuery(body: unknown): WindowQuery | undefined {
  const { routeKey, firstStep } = (body ?? {}) as Record<string, unknown>
  return typeof firstStep === 'number'
    ? { routeKey: parseRouteKey(routeKey), firstStep }
    : undefined
}
