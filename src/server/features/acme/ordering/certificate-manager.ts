import type { Logger } from '../../../../log/logger.ts'
import { SYSTEM_TIMERS } from '../../../../net/loop/timers.ts'
import { describeError } from '../../../../std/errors.ts'
import { RepeatFilter } from '../../../../std/repeat-filter.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import { DIRECTORY } from '../calls.ts'
import { challengesOf } from './challenge-choice.ts'
import { NameOrders } from './name-orders.ts'
import { OrderLease } from './order-lease.ts'
import { OrderPlan, type PlannedName } from './order-plan.ts'
import { dueMs, latestRenewalMs } from './schedule.ts'

const TICK_MS = 250
/** With many endpoints, plans are made less often: they take a fiftieth of the time at most. */
const PLAN_SPACING = 50
/** Jobs at once in each lane. */
const JOBS_MAX = 4
/** How long a name rests when its records could not be written. */
const REST_MS = 10_000
const REPEAT_MS = 3_600_000

/** New names of endpoints have a lane of their own, so they never hold up a renewal. */
type Lane = 'renewals' | 'new' | 'advice'

interface Job {
  readonly planned: PlannedName
  readonly lane: Lane
}

/**
 * Orders and renews the certificates of the cluster. Every node makes the same plan, and the one
 * that gets the lease carries it out. All that must outlast a node is in the records.
 *
 *     settings, endpoints, records ─▶ OrderPlan ─▶ due names ─▶ OrderLease ─▶ NameOrders ─▶ records
 */
export class CertificateManager {
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly logger: Logger
  private readonly lease: OrderLease
  private readonly orders: NameOrders
  private readonly running = new Map<string, Lane>()
  private readonly resting = new Set<string>()
  private readonly repeats = new RepeatFilter(REPEAT_MS, 1_000)
  private last: OrderPlan | undefined
  private nextPlanMs = 0
  private isStopped = false

  constructor(node: NodeServices, primary: PrimaryServices) {
    this.node = node
    this.primary = primary
    this.logger = node.logger.child('acme')
    this.lease = new OrderLease(node.records, node.nodeId, SYSTEM_TIMERS)
    this.orders = new NameOrders(node, this.logger)
  }

  plan(): OrderPlan {
    const { table, tenants, records, tls } = this.node
    const config = this.primary.configuration.inForce
    const allowsWildcards = challengesOf(config).includes('dns-01')
    const namesInFiles = tls.namesInFiles.bind(tls)
    const sources = { config, table, tenants, records, namesInFiles, allowsWildcards }
    return new OrderPlan(sources, Date.now())
  }

  async run(): Promise<void> {
    while (!this.isStopped) {
      await this.tick().catch((error: unknown) => {
        this.warn('no certificates are ordered', { reason: describeError(error) })
      })
      await SYSTEM_TIMERS.wait(TICK_MS)
    }
    await this.lease.release()
  }

  /** Leaves the orders that have begun to another node. */
  async stop(): Promise<void> {
    this.isStopped = true
    await this.lease.release()
  }

  private async tick(): Promise<void> {
    // Until then the ports are closed, and could not respond to a challenge.
    if (this.node.table.localNode.proxyAddress === '') return undefined
    if (this.running.size > 0) await this.lease.hold()
    if (performance.now() < this.nextPlanMs) return undefined
    const jobs = this.dueJobs().filter((job) => this.isSafe(job))
    if (jobs.length === 0) return this.running.size === 0 ? this.lease.release() : undefined
    if (!this.lease.isHeld && (await this.isSuperseded())) return undefined
    const signal = await this.lease.hold()
    for (const job of jobs) if (signal !== undefined && !this.isStopped) this.begin(job, signal)
    return undefined
  }

  /**
   * Without the records of the cluster, a node would order what exists. It only renews what it
   * would soon lose: the other nodes may never return.
   */
  private isSafe({ planned: { isRenewal, certificate } }: Job): boolean {
    if (!this.primary.isUninformed() && !this.primary.isDeaf()) return true
    if (isRenewal && certificate && latestRenewalMs(certificate) <= Date.now()) return true
    this.warn('orders of certificates wait for the other nodes', {})
    return false
  }

  private dueJobs(): Job[] {
    const [before, beganMs] = [this.last, performance.now()]
    const plan = this.plan()
    this.last = plan
    this.nextPlanMs = beganMs + PLAN_SPACING * (performance.now() - beganMs)
    this.logGaps(plan)
    const nowMs = Date.now()
    return [...plan.names.values()].flatMap((planned) => {
      const { name, deferral } = planned
      // Gossip may tell of an endpoint a moment before it tells that its TLS passes through.
      if (before?.names.has(name) !== true || deferral !== undefined) return []
      const lane = laneOf(planned, nowMs)
      return lane && !this.running.has(name) && !this.resting.has(name) ? { planned, lane } : []
    })
  }

  private begin({ planned, lane }: Job, signal: AbortSignal): void {
    const { name } = planned
    if ([...this.running.values()].filter((other) => other === lane).length >= JOBS_MAX) return
    this.running.set(name, lane)
    const { orders } = this
    const types = challengesOf(this.primary.configuration.inForce)
    void (lane === 'advice' ? orders.ask(planned, signal) : orders.order(planned, types, signal))
      .catch((error: unknown) => {
        if (signal.aborted) return
        this.warn('state of a certificate not saved', { name, reason: describeError(error) })
        this.resting.add(name)
        SYSTEM_TIMERS.after(REST_MS, () => this.resting.delete(name))
      })
      .finally(() => this.running.delete(name))
  }

  /**
   * Whether a node that started later has another directory. While a cluster is rolled from one
   * authority to the next, its nodes would else replace each other's certificates without end.
   */
  private async isSuperseded(): Promise<boolean> {
    const { calls, config } = this.node
    const { order } = this.primary
    for (const id of order.peers().slice(order.rank).toReversed()) {
      const directory = await calls.call(id, DIRECTORY, null).catch(() => '')
      if (directory === '') continue
      if (directory === config.acme.directory) return false
      this.warn('a newer node has another acme.directory, and orders the certificates', {
        'node-id': id,
      })
      this.nextPlanMs = performance.now() + REST_MS
      return true
    }
    return false
  }

  private logGaps({ names, unserved }: OrderPlan): void {
    const [host] = unserved
    if (host !== undefined) {
      this.warn('a wildcard host gets a certificate only with acme.dns', { host })
    }
    for (const { name, deferral } of names.values()) {
      if (deferral === undefined || !this.repeats.isNew(deferral.reason, performance.now()))
        continue
      this.logger.warn('certificate deferred', { name, reason: deferral.reason })
    }
  }

  private warn(text: string, about: Readonly<Record<string, string>>): void {
    const isNew = this.repeats.isNew(text + (about['reason'] ?? ''), performance.now())
    if (isNew) this.logger.warn(text, about)
  }
}

/** Undefined when nothing is due. */
function laneOf(planned: PlannedName, nowMs: number): Lane | undefined {
  const { isRenewal, source, progress } = planned
  if (dueMs(planned) <= nowMs) return isRenewal || source === 'settings' ? 'renewals' : 'new'
  const mayAsk = isRenewal && progress?.retryMs === undefined
  return mayAsk && (progress?.askMs ?? 0) <= nowMs ? 'advice' : undefined
}
