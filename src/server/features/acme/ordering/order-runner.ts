import type { Logger } from '#io/log/logger.ts'
import { DAY_MS } from '#std/duration.ts'
import { describeError } from '#std/errors.ts'
import { formatTimestamp } from '../../../admin/api/schema.ts'
import { deriveEventId } from '../../../base/events/event-bus.ts'
import type { NodeServices } from '../../feature.ts'
import type { DnsObservation } from '../dns/dns-snapshot.ts'
import { createDnsSolver } from '../dns/dns-solver.ts'
import type { RenewalInfo } from '../protocol/acme-client.ts'
import type { ChallengeSolver } from '../protocol/challenge-solver.ts'
import { getRootNames, type IssuedCertificate } from '../protocol/issued-certificate.ts'
import {
  CERTIFICATE_RECORD,
  PROGRESS_RECORD,
  type OrderProgress,
  type StoredCertificate,
} from '../records.ts'
import type { ChallengeType } from '../settings.ts'
import { AccountManager, type Account } from './account-manager.ts'
import { toDnsUpdate } from './dns-retry.ts'
import { RecordSolver } from './record-solver.ts'
import {
  getOrderDueAtMs,
  hasSettingsChangedSinceFailure,
  getRecentIssuanceTimes,
  resetProgressAfterIssuance,
  WEEK_MS,
  type HostCertificateStatus,
} from './schedule.ts'
import {
  toAriFailureUpdate,
  toFailureUpdate,
  ARI_POLL_INTERVAL_MS,
  CLEARED_ORDER_FIELDS,
  ORDER_FAILURES_MAX,
} from './failure-backoff.ts'
import { isWildcard, readStatus, type WantedName } from './wanted-names.ts'

type OrderServices = Pick<NodeServices, 'config' | 'records' | 'calls' | 'table' | 'events'>

interface OrderSettings {
  /** The allowed challenge types, in the order in which they are tried. */
  readonly challengeTypes: readonly ChallengeType[]
  /** A hash of the settings that affect whether an order can succeed. */
  readonly settings: string
}

/**
 * The state of one order attempt for a host name. `signal` aborts when this node loses the ordering
 * lease.
 */
interface OrderAttempt extends WantedName, HostCertificateStatus {
  progress: OrderProgress
  readonly signal: AbortSignal
}

/**
 * Runs certificate orders and renewal information (ARI) requests, one host name per job. Each step
 * is saved in the records before the next one starts:
 *
 *     admitted to the budget ─▶ order URL and key ─┬─▶ certificate ─▶ renewal information
 *                                                  └─▶ error and next retry time
 *
 * Any node can therefore take over after a crash. If the order URL was saved, the next node resumes
 * that order, and downloads the certificate if it has been issued in the meantime. Otherwise the
 * next node places a new order. The lost order was never finalized, so no certificate is issued
 * twice.
 *
 * CA and challenge failures are saved together with the next retry time, and are not thrown. The
 * methods reject only if the records cannot be read or written, or if the signal aborts.
 */
export class OrderRunner {
  readonly accountManager: AccountManager
  private readonly node: OrderServices
  private readonly logger: Logger
  /** All orders share this solver, so that only one DNS record changes at a time. */
  private readonly dnsSolver: ChallengeSolver

  constructor(node: OrderServices, logger: Logger) {
    this.node = node
    this.logger = logger
    this.accountManager = new AccountManager(node, logger)
    this.dnsSolver = createDnsSolver(node.config.acme.dns, (error) => {
      logger.warn('failed to remove the DNS challenge record', { reason: describeError(error) })
    })
  }

  /** Orders or renews the certificate, unless another node has just done so. */
  async order(
    wantedName: WantedName,
    orderSettings: OrderSettings,
    signal: AbortSignal,
  ): Promise<void> {
    const { challengeTypes, settings } = orderSettings
    const attempt = await this.loadAttempt(wantedName, signal)
    if (getOrderDueAtMs(attempt) > Date.now() && !hasSettingsChangedSinceFailure(attempt, settings))
      return
    const usableTypes = isWildcard(wantedName.name) ? (['dns-01'] as const) : challengeTypes
    const savedIndex = usableTypes.findIndex((type) => type === attempt.progress.challenge)
    const typeIndex = savedIndex === -1 ? 0 : savedIndex
    const challengeType = usableTypes[typeIndex] as ChallengeType
    const { requestId } = attempt
    await this.saveProgress(attempt, {
      challenge: challengeType,
      settings,
      ...(requestId && { requestId, ...CLEARED_ORDER_FIELDS }),
    })
    let issuedCertificate: IssuedCertificate
    try {
      issuedCertificate = await this.obtainCertificate(attempt, challengeType)
    } catch (error) {
      signal.throwIfAborted()
      return this.recordFailure(
        attempt,
        error,
        usableTypes[(typeIndex + 1) % usableTypes.length] as ChallengeType,
      )
    }
    return this.recordSuccess(attempt, issuedCertificate)
  }

  /**
   * Asks the CA for its suggested renewal window, and saves a random time within it (RFC 9773
   * §4.2).
   */
  async refreshRenewalInfo(wantedName: WantedName, signal: AbortSignal): Promise<void> {
    const attempt = await this.loadAttempt(wantedName, signal)
    const { name, certificate, progress } = attempt
    if (certificate === undefined || (progress.askMs ?? 0) > Date.now()) return
    let progressUpdate: Partial<OrderProgress>
    try {
      const client = await this.accountManager.getClient()
      progressUpdate = toRenewalUpdate(
        await client.fetchRenewalInfo(certificate.chain, signal),
        certificate,
      )
    } catch (error) {
      this.logger.debug('renewal information not available', { name, reason: describeError(error) })
      progressUpdate = toAriFailureUpdate(progress, error, Date.now())
    }
    await this.saveProgress(attempt, progressUpdate)
    // Ignore errors: if the account is unusable, the next order replaces it.
    await this.accountManager.backfillUrl(signal).catch(() => {})
  }

  /** Saves new DNS answers for a failing name, which may bring its next attempt forward. */
  async recordDns(
    wantedName: WantedName,
    observation: DnsObservation,
    signal: AbortSignal,
  ): Promise<void> {
    const attempt = await this.loadAttempt(wantedName, signal)
    const progressUpdate = toDnsUpdate(attempt, observation, Date.now())
    if (progressUpdate === undefined) return
    await this.saveProgress(attempt, progressUpdate)
    if (progressUpdate.retryMs === undefined) return
    this.logger.info('dns records changed; retrying the certificate order', {
      name: attempt.name,
      'next-attempt': formatTimestamp(progressUpdate.retryMs),
    })
  }

  /**
   * Reads the latest records for a name. The previous lease holder's last writes may not have
   * reached this node yet, so a no-op compare-and-set fetches them first.
   */
  private async loadAttempt(wantedName: WantedName, signal: AbortSignal): Promise<OrderAttempt> {
    const { records, config } = this.node
    const { name, source, tenantId, account } = wantedName
    const { directory } = config.acme
    await records.compareAndSet(PROGRESS_RECORD, name, () => undefined, 'best-effort')
    await records.compareAndSet(CERTIFICATE_RECORD, name, () => undefined, 'best-effort')
    const status = readStatus(this.node, name)
    const currentCertificate = status.isRenewal ? status.certificate : undefined
    const progress = status.progress ?? {
      directory,
      replacesMs: currentCertificate?.notAfterMs ?? 0,
      admittedMs: currentCertificate === undefined ? Date.now() : 0,
      tenantId,
      ...(account !== undefined && { account }),
      failures: 0,
    }
    return { name, source, tenantId, ...status, progress, signal }
  }

  private async obtainCertificate(
    attempt: OrderAttempt,
    challengeType: ChallengeType,
  ): Promise<IssuedCertificate> {
    const { name, isRenewal, signal } = attempt
    this.logger.info(isRenewal ? 'renewing certificate' : 'ordering certificate', {
      name,
      challenge: challengeType,
    })
    const solver = this.getSolver(challengeType)
    return this.accountManager.withAccount(signal, async (account) =>
      this.obtainWithAccount(account, attempt, solver),
    )
  }

  private async obtainWithAccount(
    { client, id }: Account,
    attempt: OrderAttempt,
    solver: ChallengeSolver,
  ): Promise<IssuedCertificate> {
    const { name, certificate, isRenewal, progress, signal } = attempt
    const { orderUrl: url, orderKey: key, orderAccount = id, orderFailures = 0 } = progress
    const { profile, preferredChain } = this.node.config.acme
    const canResume = url !== undefined && key !== undefined && orderAccount === id
    return client.order([name], solver, {
      replaces: isRenewal ? certificate?.chain : undefined,
      profile,
      preferredChain,
      resume: canResume ? { url, key } : undefined,
      onlyIfFinalized: orderFailures >= ORDER_FAILURES_MAX,
      onPlaced: async (placedOrder) => {
        const orderStatus = {
          orderUrl: placedOrder.url,
          orderKey: placedOrder.key,
          orderAccount: id,
        }
        await this.saveProgress(attempt, {
          ...CLEARED_ORDER_FIELDS,
          ...orderStatus,
          orderedMs: Date.now(),
        })
      },
      signal,
    })
  }

  private getSolver(type: ChallengeType): ChallengeSolver {
    const usesExternalDns = type === 'dns-01' && this.node.config.acme.dns.bindAddr === undefined
    return usesExternalDns ? this.dnsSolver : new RecordSolver(type, this.node)
  }

  /**
   * Saves the certificate, then the order state. The certificate is written even if the lease has
   * been lost, since it is valid either way. `computeStatus` handles a crash between the two
   * writes.
   */
  private async recordSuccess(
    attempt: OrderAttempt,
    issuedCertificate: IssuedCertificate,
  ): Promise<void> {
    const { name, tenantId, isRenewal, progress } = attempt
    const { chain, key, notBeforeMs, notAfterMs } = issuedCertificate
    const { directory } = progress
    const receivedAtMs = Date.now()
    const earlierIssuanceTimes = isRenewal
      ? getRecentIssuanceTimes(attempt.certificate, receivedAtMs)
      : []
    const certificate = {
      chain,
      key,
      directory,
      notBeforeMs,
      notAfterMs,
      receivedMs: receivedAtMs,
      earlierMs: earlierIssuanceTimes,
    }
    await this.node.records.put(CERTIFICATE_RECORD, name, certificate, notAfterMs)
    const expiryTime = formatTimestamp(notAfterMs)
    this.logger.info('certificate issued', { name, expires: expiryTime })
    const { preferredChain } = this.node.config.acme
    if (preferredChain !== '' && !getRootNames(chain).includes(preferredChain)) {
      this.logger.warn('the CA does not offer the chain named in acme.preferred_chain', { name })
    }
    const id = deriveEventId('certificate.issued', chain)
    const data = { expires: expiryTime, renewal: isRenewal }
    this.node.events.emit({ type: 'certificate.issued', subject: name, tenantId, data, id })
    // The CA's rate limit counts a new host name from the issuance of its first certificate, so
    // restart the 7-day rate limit window now.
    const admittedMs = progress.replacesMs === 0 ? Date.now() : progress.admittedMs
    await this.saveProgress(
      { ...attempt, progress: resetProgressAfterIssuance(progress, certificate) },
      { admittedMs },
    )
  }

  /** Saves the error, the next retry time, and whether the order is kept or abandoned. */
  private async recordFailure(
    attempt: OrderAttempt,
    error: unknown,
    nextChallengeType: ChallengeType,
  ): Promise<void> {
    const { name, tenantId, certificate } = attempt
    const progressUpdate = toFailureUpdate(attempt, { error, nextChallengeType, nowMs: Date.now() })
    const { failures, error: reason, retryMs } = progressUpdate
    await this.saveProgress(attempt, progressUpdate)
    const nextRetryTime = formatTimestamp(retryMs)
    this.logger.warn('certificate not issued; retrying', {
      name,
      reason,
      'next-attempt': nextRetryTime,
    })
    const expiryTime = certificate && formatTimestamp(certificate.notAfterMs)
    const data = {
      error: reason,
      failures,
      next_attempt: nextRetryTime,
      ...(expiryTime && { expires: expiryTime }),
    }
    this.node.events.emit({ type: 'certificate.failed', subject: name, tenantId, data })
  }

  /**
   * Saves the order state, unless the lease has been lost. The record expires at the latest of
   * three times: the certificate's expiry, the end of the 7-day rate limit window, and one day
   * after the next scheduled retry.
   */
  private async saveProgress(
    attempt: OrderAttempt,
    progressUpdate: Partial<OrderProgress>,
  ): Promise<void> {
    attempt.signal.throwIfAborted()
    const progress = { ...attempt.progress, ...progressUpdate }
    const { replacesMs: previousExpiresAtMs, admittedMs, retryMs = 0 } = progress
    const expiresAtMs = Math.max(
      previousExpiresAtMs,
      admittedMs + WEEK_MS,
      Math.max(retryMs, Date.now()) + DAY_MS,
    )
    attempt.progress = progress
    await this.node.records.put(PROGRESS_RECORD, attempt.name, progress, expiresAtMs)
  }
}

/**
 * Returns the changes to the stored order state after an ARI request. If the CA suggests no renewal
 * window, the previous window is kept.
 */
function toRenewalUpdate(
  renewalInfo: RenewalInfo | undefined,
  { notBeforeMs, receivedMs: receivedAtMs = notBeforeMs }: StoredCertificate,
): Partial<OrderProgress> {
  const nextAriPollMs = Math.ceil(Date.now() + (renewalInfo?.retryAfterMs ?? ARI_POLL_INTERVAL_MS))
  if (renewalInfo === undefined) return { askMs: nextAriPollMs, askFailures: undefined }
  const { startMs, endMs, explanationUrl } = renewalInfo
  const renewAtMs = Math.round(startMs + Math.random() * (endMs - startMs))
  const urgentMs = endMs < receivedAtMs + DAY_MS ? endMs : undefined
  return {
    askMs: nextAriPollMs,
    askFailures: undefined,
    renewMs: renewAtMs,
    urgentMs,
    explanationUrl,
  }
}
