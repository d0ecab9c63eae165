import type { Logger } from '../../../../log/logger.ts'
import { SYSTEM_TIMERS } from '../../../../net/loop/timers.ts'
import { BoundedMap } from '../../../../std/bounded-map.ts'
import { describeError } from '../../../../std/errors.ts'
import { RepeatFilter } from '../../../../std/repeat-filter.ts'
import { sha256 } from '../../../records/record.ts'
import type { ServerConfig } from '../../../settings.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import { DIRECTORY } from '../calls.ts'
import { NAMES_MAX } from '../records.ts'
import { CertificateAdmin } from './certificate-admin.ts'
import { OrderRunner } from './order-runner.ts'
import { OrderLease } from './order-lease.ts'
import { OrderPlan, type PlannedName } from './order-plan.ts'
import {
  getOrderDueMs,
  hasFailedWithOtherSettings,
  latestRenewalMs,
  isBackingOff,
} from './schedule.ts'
import { getChallengeTypes, createNameSources } from './wanted-names.ts'

const TICK_MS = 250
/**
 * The delay until the next plan, as a multiple of the time the last one took to compute. This caps
 * planning at 2 % of the time.
 */
const PLAN_DELAY_FACTOR = 50
/** The maximum number of concurrent jobs per lane. */
const JOBS_MAX = 4
/**
 * The backoff after failing to write a name's records, or after finding that a newer node uses a
 * different directory.
 */
const BACKOFF_MS = 10_000
/** Identical warnings are logged at most once per interval. */
const WARNING_INTERVAL_MS = 3_600_000

/**
 * A class of jobs with its own concurrency limit, so that a flood of new endpoints never delays a
 * renewal. Names from the configuration always use the `renewals` lane.
 */
type Lane = 'renewals' | 'new' | 'renewal-info'

interface Job {
  readonly planned: PlannedName
  readonly lane: Lane
}

/**
 * Orders and renews the cluster's certificates. It runs on every node with `tls.acme`. Each node
 * computes the plan independently, and the node that acquires the lease runs the jobs that are due.
 *
 *     settings, endpoints, records ─▶ OrderPlan ─▶ OrderLease ─▶ OrderRunner ─▶ records
 *
 * The manager holds no state that another node would need: the state of each order is in the
 * records. When the node stops or loses the lease, its jobs are aborted and the next lease holder
 * resumes them. While jobs wait for a slow CA, the node keeps renewing the lease and existing
 * certificates stay in use.
 */
export class CertificateManager {
  readonly adminActions: CertificateAdmin
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly logger: Logger
  private readonly lease: OrderLease
  private readonly orders: OrderRunner
  /** Maps each name with a running job to the job's lane. */
  private readonly running = new Map<string, Lane>()
  /** The names that are currently backing off for BACKOFF_MS. */
  private readonly backingOff = new Set<string>()
  /**
   * Maps each name to the settings hash of this node's last attempt. Changed settings skip the
   * backoff only once, so that nodes with different settings do not retry in turns forever.
   */
  private readonly lastSettingsHashes = new BoundedMap<string, string>(NAMES_MAX)
  private readonly warningFilter = new RepeatFilter(WARNING_INTERVAL_MS, 1_000)
  private lastPlan: OrderPlan | undefined
  private nextPlanMs = 0
  private isStopped = false

  constructor(node: NodeServices, primary: PrimaryServices) {
    this.node = node
    this.primary = primary
    this.logger = node.logger.child('acme')
    this.lease = new OrderLease(node.records, node.nodeId, SYSTEM_TIMERS)
    this.orders = new OrderRunner(node, this.logger)
    const { orders, logger } = this
    this.adminActions = new CertificateAdmin({ ...node, orders, logger, plan: () => this.plan() })
  }

  plan(): OrderPlan {
    return new OrderPlan(
      createNameSources(this.node, this.primary.configuration.effective),
      Date.now(),
    )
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

  /** Aborts the jobs and releases the lease, so that another node can resume the orders at once. */
  async stop(): Promise<void> {
    this.isStopped = true
    await this.lease.release()
  }

  private async tick(): Promise<void> {
    // A node announces its proxy address once its ports are open. Until then it cannot answer
    // challenges.
    if (this.node.table.localNode.proxyAddress === '') return undefined
    if (this.running.size > 0) await this.lease.hold()
    if (performance.now() < this.nextPlanMs) return undefined
    const jobs = this.findDueJobs().filter((job) => this.isSafeToRun(job))
    if (jobs.length === 0) return this.running.size === 0 ? this.lease.release() : undefined
    if (!this.lease.isHeld && (await this.isSuperseded())) return undefined
    const signal = await this.lease.hold()
    for (const job of jobs) if (signal !== undefined && !this.isStopped) this.startJob(job, signal)
    return undefined
  }

  /**
   * Whether it is safe for this node to run the job. A node that is not synced or is isolated might
   * order certificates that already exist. It still renews a certificate in the last sixth of its
   * lifetime, because the other nodes may never come back.
   */
  private isSafeToRun({ planned: { isRenewal, certificate } }: Job): boolean {
    if (!this.primary.isUnsynced() && !this.primary.isIsolated()) return true
    if (isRenewal && certificate && latestRenewalMs(certificate) <= Date.now()) return true
    this.warn('certificate orders are paused until the other nodes are reachable and synced', {})
    return false
  }

  private findDueJobs(): Job[] {
    const [previousPlan, startedMs] = [this.lastPlan, performance.now()]
    const plan = this.plan()
    this.lastPlan = plan
    this.nextPlanMs = startedMs + PLAN_DELAY_FACTOR * (performance.now() - startedMs)
    this.logUnordered(plan)
    const nowMs = Date.now()
    let settings: string | undefined
    const hasNewSettings = (planned: PlannedName): boolean => {
      if (!isBackingOff(planned)) return false
      settings ??= hashSettings(this.primary.configuration.effective)
      return (
        hasFailedWithOtherSettings(planned, settings) &&
        this.lastSettingsHashes.get(planned.name) !== settings
      )
    }
    return [...plan.names.values()].flatMap((planned) => {
      const { name, deferral } = planned
      // A name must appear in two consecutive plans. Gossip may announce an endpoint shortly before
      // announcing that it uses TLS passthrough and needs no certificate.
      if (previousPlan?.names.has(name) !== true || deferral !== undefined) return []
      const lane = findDueLane(planned, nowMs, hasNewSettings(planned))
      return lane && !this.running.has(name) && !this.backingOff.has(name) ? { planned, lane } : []
    })
  }

  /** Starts a job unless its lane is full. A skipped job is picked up again by the next plan. */
  private startJob({ planned, lane }: Job, signal: AbortSignal): void {
    const { name } = planned
    if ([...this.running.values()].filter((other) => other === lane).length >= JOBS_MAX) return
    this.running.set(name, lane)
    const { orders } = this
    const config = this.primary.configuration.effective
    const options = {
      challengeTypes: getChallengeTypes(config, name),
      settings: hashSettings(config),
    }
    if (lane !== 'renewal-info') this.lastSettingsHashes.set(name, options.settings)
    void (
      lane === 'renewal-info'
        ? orders.refreshRenewalInfo(planned, signal)
        : orders.order(planned, options, signal)
    )
      .catch((error: unknown) => {
        if (signal.aborted) return
        this.warn('certificate order state not saved', { name, reason: describeError(error) })
        this.backingOff.add(name)
        SYSTEM_TIMERS.after(BACKOFF_MS, () => this.backingOff.delete(name))
      })
      .finally(() => this.running.delete(name))
  }

  /**
   * Whether the newest node with `tls.acme` started after this one and uses a different directory.
   * If so, this node leaves ordering to that node. Otherwise, during a rolling change of CA, old
   * and new nodes would keep replacing each other's certificates.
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
      this.nextPlanMs = performance.now() + BACKOFF_MS
      return true
    }
    return false
  }

  /** Logs warnings for names that need a certificate but cannot be ordered now. */
  private logUnordered({ names, ineligibleWildcards }: OrderPlan): void {
    const [host] = ineligibleWildcards
    if (host !== undefined) {
      this.warn('a wildcard host gets a certificate only with acme.dns', { host })
    }
    for (const { name, deferral } of names.values()) {
      if (deferral === undefined || !this.warningFilter.isNew(deferral.reason, performance.now()))
        continue
      this.logger.warn('certificate deferred', { name, reason: deferral.reason })
    }
  }

  private warn(message: string, logFields: Readonly<Record<string, string>>): void {
    const isNew = this.warningFilter.isNew(message + (logFields['reason'] ?? ''), performance.now())
    if (isNew) this.logger.warn(message, logFields)
  }
}

/** Returns the lane of the job that is due for a name, or undefined if none is due. */
function findDueLane(
  planned: PlannedName,
  nowMs: number,
  hasNewSettings: boolean,
): Lane | undefined {
  const { isRenewal, source, progress } = planned
  if (hasNewSettings || getOrderDueMs(planned) <= nowMs)
    return isRenewal || source === 'settings' ? 'renewals' : 'new'
  const canPollAri = isRenewal && progress?.retryMs === undefined
  return canPollAri && (progress?.askMs ?? 0) <= nowMs ? 'renewal-info' : undefined
}

/** Hashes the settings that affect orders, excluding node-specific addresses. */
function hashSettings({ acme, proxy }: ServerConfig): string {
  const dns = { ...acme.dns, bindAddr: acme.dns.bindAddr?.port }
  const secrets = [acme.externalAccount.hmacKey.reveal(), dns.rfc2136.keySecret.reveal()]
  const ports = [proxy.bindAddr.port, proxy.redirectAddr?.port, proxy.proxyProtocol]
  return sha256(JSON.stringify([{ ...acme, dns }, secrets, ports])).toString('hex')
}
