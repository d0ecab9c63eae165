import type { Logger } from '#io/log/logger.ts'
import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { describeError } from '#std/errors.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import { sha256 } from '../../../state/records/store/record.ts'
import type { ServerConfig } from '../../../settings.ts'
import type { NodeServices, PrimaryServices } from '../../feature.ts'
import { DIRECTORY_CALL } from '../calls.ts'
import type { DnsObservation } from '../dns/dns-snapshot.ts'
import { NAMES_MAX } from '../records.ts'
import { CertificateAdmin } from './certificate-admin.ts'
import { toDnsUpdate } from './dns-retry.ts'
import { DnsWatcher } from './dns-watcher.ts'
import { OrderRunner } from './order-runner.ts'
import { OrderLease } from './order-lease.ts'
import { OrderPlan, type PlannedName } from './order-plan.ts'
import {
  getOrderDueAtMs,
  hasSettingsChangedSinceFailure,
  getRenewalDeadlineMs,
  isBackingOff,
} from './schedule.ts'
import { getChallengeTypes, createNameSources } from './wanted-names.ts'

const TICK_MS = 250
/**
 * The delay before the order plan is recomputed, as a multiple of the time that the last
 * computation took. This limits planning to 2 % of wall-clock time.
 */
const PLAN_DELAY_FACTOR = 50
/** The maximum number of concurrent jobs in each job category. */
const JOBS_PER_CATEGORY_MAX = 4
/**
 * The retry delay after an order's state could not be saved, or after this node found that a newer
 * node uses a different ACME directory.
 */
const BACKOFF_MS = 10_000
/** Identical warnings are logged at most once per interval. */
const WARNING_INTERVAL_MS = 3_600_000

/**
 * A job category with its own concurrency limit, so that a flood of new endpoints never delays a
 * renewal. Host names from the configuration always use the `renewals` category.
 */
type JobCategory = 'renewals' | 'new' | 'renewal-info' | 'dns'

interface Job {
  readonly plannedName: PlannedName
  readonly category: JobCategory
  /** The new DNS answers that a `dns` job saves. */
  readonly observation?: DnsObservation
}

/**
 * Orders and renews the cluster's certificates. Runs on every node with `tls.acme`. Each node
 * computes the order plan independently, and the node that acquires the lease runs the jobs that
 * are due.
 *
 *     settings, endpoints, records ─▶ OrderPlan ─▶ OrderLease ─▶ OrderRunner ─▶ records
 *
 * All order state is kept in the replicated records. When the node stops or loses the lease, its
 * jobs are aborted and the next lease holder resumes them. While jobs wait for a slow CA, the node
 * keeps renewing the lease and existing certificates stay in use.
 */
export class CertificateManager {
  readonly adminActions: CertificateAdmin
  private readonly node: NodeServices
  private readonly primary: PrimaryServices
  private readonly logger: Logger
  private readonly lease: OrderLease
  private readonly orderRunner: OrderRunner
  private readonly dnsWatcher = new DnsWatcher()
  /** Maps the host name of each running job to the job's category. */
  private readonly runningJobs = new Map<string, JobCategory>()
  /**
   * The host names that are skipped for BACKOFF_MS because their order state could not be saved.
   */
  private readonly namesInBackoff = new Set<string>()
  /**
   * Maps each host name to the hash of the settings used for this node's last order attempt. A
   * settings change bypasses the retry backoff only once. Otherwise, two nodes with different
   * settings would keep triggering each other's retries.
   */
  private readonly lastSettingsHashes = new BoundedMap<string, string>(NAMES_MAX)
  private readonly warningFilter = new RepeatFilter(WARNING_INTERVAL_MS, 1_000)
  private lastPlan: OrderPlan | undefined
  private nextPlanAtMs = 0
  private isStopped = false

  constructor(node: NodeServices, primary: PrimaryServices) {
    this.node = node
    this.primary = primary
    this.logger = node.logger.child('acme')
    this.lease = new OrderLease(node.records, node.nodeId, SYSTEM_TIMERS)
    this.orderRunner = new OrderRunner(node, this.logger)
    const { orderRunner, logger } = this
    this.adminActions = new CertificateAdmin({
      ...node,
      orderRunner,
      logger,
      getPlan: () => this.computePlan(),
    })
  }

  computePlan(): OrderPlan {
    return new OrderPlan(
      createNameSources(this.node, this.primary.configuration.effective),
      Date.now(),
    )
  }

  async run(): Promise<void> {
    while (!this.isStopped) {
      await this.tick().catch((error: unknown) => {
        this.warn('certificate ordering failed', { reason: describeError(error) })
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
    // Wait until this node's ports are open, because it cannot answer challenges before then. The
    // proxy address is empty until that point.
    if (this.node.table.localNode.proxyAddress === '') return undefined
    if (this.runningJobs.size > 0) await this.lease.acquireOrRenew()
    if (performance.now() < this.nextPlanAtMs) return undefined
    const jobs = this.findDueJobs().filter((job) => this.isSafeToRun(job))
    if (jobs.length === 0) return this.runningJobs.size === 0 ? this.lease.release() : undefined
    if (!this.lease.isHeld && (await this.isSuperseded())) return undefined
    const signal = await this.lease.acquireOrRenew()
    for (const job of jobs) if (signal !== undefined && !this.isStopped) this.startJob(job, signal)
    return undefined
  }

  /**
   * Whether it is safe for this node to run the job. An unsynced or partitioned node might order
   * certificates that already exist. Such a node still renews certificates in the last sixth of
   * their lifetime, because its peers may never come back.
   */
  private isSafeToRun({ plannedName: { isRenewal, certificate } }: Job): boolean {
    if (!this.primary.isUnsynced() && !this.primary.isIsolated()) return true
    if (isRenewal && certificate && getRenewalDeadlineMs(certificate) <= Date.now()) return true
    this.warn('certificate orders are paused until the other nodes are reachable and synced', {})
    return false
  }

  private findDueJobs(): Job[] {
    const [previousPlan, startedMs] = [this.lastPlan, performance.now()]
    const plan = this.computePlan()
    this.lastPlan = plan
    this.nextPlanAtMs = startedMs + PLAN_DELAY_FACTOR * (performance.now() - startedMs)
    this.warnAboutBlockedOrders(plan)
    this.dnsWatcher.poll(plan, this.primary.configuration.effective).catch((error: unknown) => {
      this.warn('failed to check DNS records', { reason: describeError(error) })
    })
    const nowMs = Date.now()
    let settingsHash: string | undefined
    const hasNewSettings = (plannedName: PlannedName): boolean => {
      if (!isBackingOff(plannedName)) return false
      settingsHash ??= hashSettings(this.primary.configuration.effective)
      return (
        hasSettingsChangedSinceFailure(plannedName, settingsHash) &&
        this.lastSettingsHashes.get(plannedName.name) !== settingsHash
      )
    }
    return [...plan.names.values()].flatMap((plannedName): Job | Job[] => {
      const { name, deferral } = plannedName
      // Order only host names that appear in two consecutive plans. Gossip may announce an endpoint
      // shortly before announcing that it uses TLS passthrough and needs no certificate.
      if (previousPlan?.names.has(name) !== true || deferral !== undefined) return []
      if (this.runningJobs.has(name) || this.namesInBackoff.has(name)) return []
      const observation = this.dnsWatcher.observations.get(name)
      if (observation && toDnsUpdate(plannedName, observation, nowMs))
        return { plannedName, category: 'dns', observation }
      const category = findDueJobCategory(plannedName, nowMs, hasNewSettings(plannedName))
      return category ? { plannedName, category } : []
    })
  }

  /**
   * Starts a job unless its category is at the concurrency limit. A skipped job is retried with the
   * next order plan.
   */
  private startJob(job: Job, signal: AbortSignal): void {
    const { plannedName, category } = job
    const { name } = plannedName
    if (
      [...this.runningJobs.values()].filter((otherCategory) => otherCategory === category).length >=
      JOBS_PER_CATEGORY_MAX
    )
      return
    this.runningJobs.set(name, category)
    void this.runJob(job, signal)
      .catch((error: unknown) => {
        if (signal.aborted) return
        this.warn('failed to save the certificate order state', {
          name,
          reason: describeError(error),
        })
        this.namesInBackoff.add(name)
        SYSTEM_TIMERS.after(BACKOFF_MS, () => this.namesInBackoff.delete(name))
      })
      .finally(() => this.runningJobs.delete(name))
  }

  private async runJob(
    { plannedName, category, observation }: Job,
    signal: AbortSignal,
  ): Promise<void> {
    const { orderRunner } = this
    if (observation) return orderRunner.recordDns(plannedName, observation, signal)
    if (category === 'renewal-info') return orderRunner.refreshRenewalInfo(plannedName, signal)
    const config = this.primary.configuration.effective
    const settings = hashSettings(config)
    this.lastSettingsHashes.set(plannedName.name, settings)
    const challengeTypes = getChallengeTypes(config, plannedName.name)
    return orderRunner.order(plannedName, { challengeTypes, settings }, signal)
  }

  /**
   * Whether a newer node has taken over ordering: the most recently started node with `tls.acme`
   * uses a different ACME directory. Without this check, old and new nodes would keep replacing
   * each other's certificates during a rolling change of CA.
   */
  private async isSuperseded(): Promise<boolean> {
    const { calls, config } = this.node
    const { nodeOrder } = this.primary
    for (const id of nodeOrder.peers().slice(nodeOrder.rank).toReversed()) {
      const directory = await calls.call(id, DIRECTORY_CALL, null).catch(() => '')
      if (directory === '') continue
      if (directory === config.acme.directory) return false
      this.warn('not ordering certificates, because a newer node uses a different acme.directory', {
        'node-id': id,
      })
      this.nextPlanAtMs = performance.now() + BACKOFF_MS
      return true
    }
    return false
  }

  /** Logs warnings for names that need a certificate but cannot be ordered now. */
  private warnAboutBlockedOrders({ names, ineligibleWildcards }: OrderPlan): void {
    const [host] = ineligibleWildcards
    if (host !== undefined) {
      this.warn('a certificate for a wildcard host requires acme.dns', { host })
    }
    for (const { name, deferral } of names.values()) {
      if (deferral === undefined || !this.warningFilter.isNew(deferral.reason, performance.now()))
        continue
      this.logger.warn('certificate deferred', { name, reason: deferral.reason })
    }
  }

  private warn(message: string, logFields: Readonly<Record<string, string>>): void {
    const isNewWarning = this.warningFilter.isNew(
      message + (logFields['reason'] ?? ''),
      performance.now(),
    )
    if (isNewWarning) this.logger.warn(message, logFields)
  }
}

/** Returns the category of the job that is due for a host name, or undefined if no job is due. */
function findDueJobCategory(
  plannedName: PlannedName,
  nowMs: number,
  hasNewSettings: boolean,
): JobCategory | undefined {
  const { isRenewal, source, progress } = plannedName
  if (hasNewSettings || getOrderDueAtMs(plannedName) <= nowMs)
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
