import type { Logger } from '../../../../log/logger.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import { describeError } from '../../../../std/errors.ts'
import { timeText } from '../../../admin/api/schema.ts'
import { eventId } from '../../../events/event-bus.ts'
import type { NodeServices } from '../../feature.ts'
import { dnsSolver } from '../dns/dns-solver.ts'
import type { RenewalInfo } from '../protocol/acme-client.ts'
import type { ChallengeSolver } from '../protocol/challenge-solver.ts'
import { rootsOf, type IssuedCertificate } from '../protocol/issued-certificate.ts'
import { CERTIFICATE, PROGRESS, type Progress, type StoredCertificate } from '../records.ts'
import type { ChallengeType } from '../settings.ts'
import { Authority, type Account } from './authority.ts'
import { RecordSolver } from './record-solver.ts'
import {
  dueMs,
  hasFailedOtherwise,
  issuesOfWeek,
  progressAfterIssue,
  WEEK_MS,
  type NameStatus,
} from './schedule.ts'
import {
  afterFailedAsk,
  afterFailure,
  ASK_AGAIN_MS,
  NO_ORDER,
  ORDER_FAILURES_MAX,
} from './setbacks.ts'
import { isWildcard, storedStatus, type WantedName } from './wanted-names.ts'

type Services = Pick<NodeServices, 'config' | 'records' | 'calls' | 'table' | 'events'>

interface OrderTerms {
  /** The allowed challenge types, in the order in which they are tried. */
  readonly allowed: readonly ChallengeType[]
  /** A hash of the settings that affect whether an order can succeed. */
  readonly settings: string
}

/** The state of one host name during one job. `signal` aborts when this node loses the lease. */
interface Attempt extends WantedName, NameStatus {
  progress: Progress
  readonly signal: AbortSignal
}

/**
 * Runs the per-name jobs: orders, and requests for renewal information (ARI). Each step is saved in
 * the records before the next one starts:
 *
 *     admitted to the budget ─▶ order URL and key ─┬─▶ certificate ─▶ renewal information
 *                                                  └─▶ error and next retry time
 *
 * Any node can therefore take over after a crash. If the order URL was saved, the next node resumes
 * that order, and downloads the certificate if it has been issued in the meantime. Otherwise it
 * places a new order. The lost order was never finalized, so no certificate is issued twice.
 *
 * CA and challenge failures are saved together with the next retry time, and do not reject. The
 * methods reject only if the records cannot be read or written, or if the signal aborts.
 */
export class NameOrders {
  readonly authority: Authority
  private readonly node: Services
  private readonly logger: Logger
  /** All orders share this solver, so that only one DNS record changes at a time. */
  private readonly dns: ChallengeSolver

  constructor(node: Services, logger: Logger) {
    this.node = node
    this.logger = logger
    this.authority = new Authority(node, logger)
    this.dns = dnsSolver(node.config.acme.dns, (error) => {
      logger.warn('DNS challenge record not removed', { reason: describeError(error) })
    })
  }

  /** Orders or renews the certificate, unless another node has just done so. */
  async order(wanted: WantedName, terms: OrderTerms, signal: AbortSignal): Promise<void> {
    const { allowed, settings } = terms
    const attempt = await this.read(wanted, signal)
    if (dueMs(attempt) > Date.now() && !hasFailedOtherwise(attempt, settings)) return
    const types = isWildcard(wanted.name) ? (['dns-01'] as const) : allowed
    const saved = types.findIndex((type) => type === attempt.progress.challenge)
    const at = saved === -1 ? 0 : saved
    const challenge = types[at] as ChallengeType
    const { requestId } = attempt
    await this.save(attempt, { challenge, settings, ...(requestId && { requestId, ...NO_ORDER }) })
    let issued: IssuedCertificate
    try {
      issued = await this.obtain(attempt, challenge)
    } catch (error) {
      signal.throwIfAborted()
      return this.failed(attempt, error, types[(at + 1) % types.length] as ChallengeType)
    }
    return this.succeeded(attempt, issued)
  }

  /**
   * Asks the CA for its suggested renewal window, and saves a random time within it (RFC 9773
   * §4.2).
   */
  async askRenewalInfo(wanted: WantedName, signal: AbortSignal): Promise<void> {
    const attempt = await this.read(wanted, signal)
    const { name, certificate, progress } = attempt
    if (certificate === undefined || (progress.askMs ?? 0) > Date.now()) return
    let change: Partial<Progress>
    try {
      const client = await this.authority.client()
      change = afterAdvice(await client.renewalInfo(certificate.chain, signal), certificate)
    } catch (error) {
      this.logger.debug('renewal information not available', { name, reason: describeError(error) })
      change = afterFailedAsk(progress, error, Date.now())
    }
    await this.save(attempt, change)
    // Ignore errors: if the account is unusable, the next order replaces it.
    await this.authority.learnUrl(signal).catch(() => {})
  }

  /**
   * Reads the latest records for a name. The previous lease holder's last writes may not have
   * reached this node yet, so a no-op compare-and-set fetches them first.
   */
  private async read(wanted: WantedName, signal: AbortSignal): Promise<Attempt> {
    const { records, config } = this.node
    const { name, source, tenantId } = wanted
    const { directory } = config.acme
    await records.compareAndSet(PROGRESS, name, () => undefined, 'best-effort')
    await records.compareAndSet(CERTIFICATE, name, () => undefined, 'best-effort')
    const status = storedStatus(this.node, name)
    const renewed = status.isRenewal ? status.certificate : undefined
    const progress = status.progress ?? {
      directory,
      replacesMs: renewed?.notAfterMs ?? 0,
      admittedMs: renewed === undefined ? Date.now() : 0,
      tenantId,
      failures: 0,
    }
    return { name, source, tenantId, ...status, progress, signal }
  }

  private async obtain(attempt: Attempt, challenge: ChallengeType): Promise<IssuedCertificate> {
    const { name, isRenewal, signal } = attempt
    this.logger.info(isRenewal ? 'renewing certificate' : 'ordering certificate', {
      name,
      challenge,
    })
    const solver = this.solverOf(challenge)
    return this.authority.withAccount(signal, async (account) =>
      this.obtainWith(account, attempt, solver),
    )
  }

  private async obtainWith(
    { client, id }: Account,
    attempt: Attempt,
    solver: ChallengeSolver,
  ): Promise<IssuedCertificate> {
    const { name, certificate, isRenewal, progress, signal } = attempt
    const { orderUrl: url, orderKey: key, orderAccount = id, orderFailures = 0 } = progress
    const { profile, preferredChain } = this.node.config.acme
    const isOwn = url !== undefined && key !== undefined && orderAccount === id
    return client.order([name], solver, {
      replaces: isRenewal ? certificate?.chain : undefined,
      profile,
      preferredChain,
      resume: isOwn ? { url, key } : undefined,
      onlyIfFinalized: orderFailures >= ORDER_FAILURES_MAX,
      onPlaced: async (placed) => {
        const order = { orderUrl: placed.url, orderKey: placed.key, orderAccount: id }
        await this.save(attempt, { ...NO_ORDER, ...order, orderedMs: Date.now() })
      },
      signal,
    })
  }

  private solverOf(type: ChallengeType): ChallengeSolver {
    const isExternal = type === 'dns-01' && this.node.config.acme.dns.bindAddr === undefined
    return isExternal ? this.dns : new RecordSolver(type, this.node)
  }

  /**
   * Saves the certificate, then the progress. The certificate is written even if the lease has been
   * lost, since it is valid either way. `computeStatus` handles a crash between the two writes.
   */
  private async succeeded(attempt: Attempt, issued: IssuedCertificate): Promise<void> {
    const { name, tenantId, isRenewal, progress } = attempt
    const { chain, key, notBeforeMs, notAfterMs } = issued
    const { directory } = progress
    const receivedMs = Date.now()
    const earlierMs = isRenewal ? issuesOfWeek(attempt.certificate, receivedMs) : []
    const certificate = { chain, key, directory, notBeforeMs, notAfterMs, receivedMs, earlierMs }
    await this.node.records.put(CERTIFICATE, name, certificate, notAfterMs)
    const expires = timeText(notAfterMs)
    this.logger.info('certificate issued', { name, expires })
    const { preferredChain } = this.node.config.acme
    if (preferredChain !== '' && !rootsOf(chain).includes(preferredChain)) {
      this.logger.warn('the CA does not offer acme.preferred_chain', { name })
    }
    const id = eventId('certificate.issued', chain)
    const data = { expires, renewal: isRenewal }
    this.node.events.emit({ type: 'certificate.issued', subject: name, tenantId, data, id })
    // The CA counts a new name from its first certificate, so its week in the budget restarts now.
    const admittedMs = progress.replacesMs === 0 ? Date.now() : progress.admittedMs
    await this.save(
      { ...attempt, progress: progressAfterIssue(progress, certificate) },
      { admittedMs },
    )
  }

  /** Saves the error, the next retry time, and whether the order is kept or abandoned. */
  private async failed(attempt: Attempt, error: unknown, nextType: ChallengeType): Promise<void> {
    const { name, tenantId, certificate } = attempt
    const change = afterFailure(attempt, { error, nextType, nowMs: Date.now() })
    const { failures, error: reason, retryMs } = change
    await this.save(attempt, change)
    const next = timeText(retryMs)
    this.logger.warn('certificate not issued; retrying', { name, reason, 'next-attempt': next })
    const expires = certificate && timeText(certificate.notAfterMs)
    const data = { error: reason, failures, next_attempt: next, ...(expires && { expires }) }
    this.node.events.emit({ type: 'certificate.failed', subject: name, tenantId, data })
  }

  /**
   * Writes the progress record, unless the lease has been lost. The record expires at the latest
   * of: the certificate's expiry, the end of the name's week in the budget, and one day after the
   * next retry.
   */
  private async save(attempt: Attempt, change: Partial<Progress>): Promise<void> {
    attempt.signal.throwIfAborted()
    const progress = { ...attempt.progress, ...change }
    const { replacesMs, admittedMs, retryMs = 0 } = progress
    const endMs = Math.max(replacesMs, admittedMs + WEEK_MS, Math.max(retryMs, Date.now()) + DAY_MS)
    attempt.progress = progress
    await this.node.records.put(PROGRESS, attempt.name, progress, endMs)
  }
}

/**
 * Returns the progress update after an ARI request. If the CA suggests no window, the previous one
 * is kept.
 */
function afterAdvice(
  advice: RenewalInfo | undefined,
  { notBeforeMs, receivedMs = notBeforeMs }: StoredCertificate,
): Partial<Progress> {
  const askMs = Math.ceil(Date.now() + (advice?.retryAfterMs ?? ASK_AGAIN_MS))
  if (advice === undefined) return { askMs, askFailures: undefined }
  const { startMs, endMs, explanationUrl } = advice
  const renewMs = Math.round(startMs + Math.random() * (endMs - startMs))
  const urgentMs = endMs < receivedMs + DAY_MS ? endMs : undefined
  return { askMs, askFailures: undefined, renewMs, urgentMs, explanationUrl }
}
