import type { Logger } from '../../../../log/logger.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import { describeError } from '../../../../std/errors.ts'
import { timeText } from '../../../admin/api/schema.ts'
import { eventId } from '../../../events/event-bus.ts'
import type { NodeServices } from '../../feature.ts'
import { dnsSolver } from '../dns/dns-solver.ts'
import { AcmeError } from '../protocol/acme-error.ts'
import type { ChallengeSolver } from '../protocol/challenge-solver.ts'
import type { IssuedCertificate } from '../protocol/issued-certificate.ts'
import { CERTIFICATE, PROGRESS, type Progress } from '../records.ts'
import type { ChallengeType } from '../settings.ts'
import { Authority } from './authority.ts'
import { RecordSolver } from './record-solver.ts'
import {
  dueMs,
  retryDelayMs,
  progressAfterIssue,
  statusOf,
  WEEK_MS,
  type NameStatus,
} from './schedule.ts'
import { isWildcard, type WantedName } from './wanted-names.ts'

/** When to ask again if the authority gave no renewal information (RFC 9773 §4.3.3). */
const ASK_AGAIN_MS = DAY_MS / 4
const ERROR_CHARACTERS_MAX = 1_000

type Services = Pick<NodeServices, 'config' | 'records' | 'calls' | 'table' | 'events'>

/** The state of one name during one job. `signal` aborts when this node loses the lease. */
interface Attempt extends WantedName, NameStatus {
  progress: Progress
  readonly signal: AbortSignal
}

/**
 * Runs the jobs for single names: an order, or a request for renewal information. Each step is
 * saved in the records before the next one begins:
 *
 *     place in the budget ─▶ URL and key of the order ─┬─▶ certificate ─▶ renewal information
 *                                                      └─▶ error, and the time of the next attempt
 *
 * So any node can continue after a crash. If the order's URL was saved, the next node resumes that
 * order, and downloads the certificate if it was issued meanwhile. If not, it places a new order;
 * the lost one had not been finalized, so no certificate is issued twice.
 *
 * A failure of the authority or of a challenge is saved with the time of the next attempt, and does
 * not reject. The methods reject when the records cannot be read or written, or the signal aborts.
 */
export class NameOrders {
  private readonly node: Services
  private readonly logger: Logger
  private readonly authority: Authority
  /** All orders share this solver, so that only one DNS record changes at a time. */
  private readonly dns: ChallengeSolver

  constructor(node: Services, logger: Logger) {
    this.node = node
    this.logger = logger
    this.authority = new Authority(node, logger)
    this.dns = dnsSolver(node.config.acme.dns, (error) => {
      logger.warn('record of a DNS challenge not removed', { reason: describeError(error) })
    })
  }

  /** Orders or renews the certificate, unless another node has just done so. */
  async order(
    wanted: WantedName,
    allowed: readonly ChallengeType[],
    signal: AbortSignal,
  ): Promise<void> {
    const attempt = await this.read(wanted, signal)
    if (dueMs(attempt) > Date.now()) return
    const types = isWildcard(wanted.name) ? (['dns-01'] as const) : allowed
    const saved = types.findIndex((type) => type === attempt.progress.challenge)
    const at = saved === -1 ? 0 : saved
    const challenge = types[at] as ChallengeType
    await this.save(attempt, { challenge })
    let issued: IssuedCertificate
    try {
      issued = await this.obtain(attempt, challenge)
    } catch (error) {
      signal.throwIfAborted()
      return this.failed(attempt, error, types[(at + 1) % types.length] as ChallengeType)
    }
    return this.succeeded(attempt, issued)
  }

  /** Asks the authority when to renew, and saves a random time in its window (RFC 9773 §4.2). */
  async askRenewalInfo(wanted: WantedName, signal: AbortSignal): Promise<void> {
    const attempt = await this.read(wanted, signal)
    const { name, certificate, progress } = attempt
    if (certificate === undefined || (progress.askMs ?? 0) > Date.now()) return
    const client = await this.authority.client()
    const advice = await client.renewalInfo(certificate.chain, signal).catch((error: unknown) => {
      this.logger.debug('no advice on renewal', { name, reason: describeError(error) })
    })
    const askMs = Date.now() + (advice?.retryAfterMs ?? ASK_AGAIN_MS)
    const renewMs = advice && advice.startMs + Math.random() * (advice.endMs - advice.startMs)
    await this.save(attempt, {
      askMs: Math.ceil(askMs),
      renewMs: renewMs === undefined ? progress.renewMs : Math.round(renewMs),
    })
  }

  /**
   * Reads the newest records of a name. The last writes of the lease's previous holder may not have
   * reached this node yet. A compare-and-set fetches them, even if it writes nothing.
   */
  private async read(wanted: WantedName, signal: AbortSignal): Promise<Attempt> {
    const { records, config } = this.node
    const { name, source, tenantId } = wanted
    const { directory } = config.acme
    await records.compareAndSet(PROGRESS, name, () => undefined, 'best-effort')
    await records.compareAndSet(CERTIFICATE, name, () => undefined, 'best-effort')
    const [certificate, saved] = [records.get(CERTIFICATE, name), records.get(PROGRESS, name)]
    const status = statusOf(directory, certificate?.value, saved?.value)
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
    const { name, certificate, isRenewal, signal } = attempt
    const { orderUrl: url, orderKey: key } = attempt.progress
    this.logger.info(isRenewal ? 'renewing certificate' : 'ordering certificate', {
      name,
      challenge,
    })
    const client = await this.authority.client()
    return client.order([name], this.solverOf(challenge), {
      replaces: isRenewal ? certificate?.chain : undefined,
      resume: url === undefined || key === undefined ? undefined : { url, key },
      onPlaced: async (placed) =>
        this.save(attempt, { orderUrl: placed.url, orderKey: placed.key }),
      signal,
    })
  }

  private solverOf(type: ChallengeType): ChallengeSolver {
    const isExternal = type === 'dns-01' && this.node.config.acme.dns.bindAddr === undefined
    return isExternal ? this.dns : new RecordSolver(type, this.node)
  }

  /**
   * Saves the certificate, then the progress. The certificate is written even if the lease was lost
   * meanwhile, since it is valid either way. `statusOf` copes with a crash between the writes.
   */
  private async succeeded(attempt: Attempt, issued: IssuedCertificate): Promise<void> {
    const { name, tenantId, isRenewal, progress } = attempt
    const { chain, key, notBeforeMs, notAfterMs } = issued
    const { directory } = progress
    const certificate = { chain, key, directory, notBeforeMs, notAfterMs, receivedMs: Date.now() }
    await this.node.records.put(CERTIFICATE, name, certificate, notAfterMs)
    const expires = timeText(notAfterMs)
    this.logger.info('certificate issued', { name, expires })
    const id = eventId('certificate.issued', chain)
    const data = { expires, renewal: isRenewal }
    this.node.events.emit({ type: 'certificate.issued', subject: name, tenantId, data, id })
    // The authority counts a new name from its first certificate, so the budget's week restarts
    // now.
    const admittedMs = progress.replacesMs === 0 ? Date.now() : progress.admittedMs
    await this.save(
      { ...attempt, progress: progressAfterIssue(progress, certificate) },
      { admittedMs },
    )
  }

  /** Saves the error and the time of the next attempt. It obeys Retry-After for up to a week. */
  private async failed(attempt: Attempt, error: unknown, nextType: ChallengeType): Promise<void> {
    const { name, tenantId, certificate, progress } = attempt
    const problem = error instanceof AcmeError ? error : undefined
    const waitMs = Math.max(retryDelayMs(attempt), Math.min(problem?.retryAfterMs ?? 0, WEEK_MS))
    const retryMs = Math.ceil(Date.now() + waitMs)
    const reason = describeError(error).slice(0, ERROR_CHARACTERS_MAX)
    const failures = progress.failures + 1
    await this.save(attempt, {
      failures,
      error: reason,
      retryMs,
      ...(problem && isChallengeAtFault(problem) && { challenge: nextType }),
      ...(problem && isOrderAtFault(problem) && { orderUrl: undefined, orderKey: undefined }),
    })
    const next = timeText(retryMs)
    this.logger.warn('certificate not issued; retrying', { name, reason, 'next-attempt': next })
    const expires = certificate && timeText(certificate.notAfterMs)
    const data = { error: reason, failures, next_attempt: next, ...(expires && { expires }) }
    this.node.events.emit({ type: 'certificate.failed', subject: name, tenantId, data })
  }

  /**
   * Writes the progress, unless the lease is lost. The record lasts as long as the certificate, the
   * name's week in the budget, and a day beyond the next attempt, whichever ends last.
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
 * Whether another type of challenge may succeed. `refused` without an HTTP status means that the
 * validation or the order failed; with a status, the authority refused the request itself.
 */
function isChallengeAtFault({ code, status }: AcmeError): boolean {
  return code === 'solver' || code === 'timeout' || (code === 'refused' && status === undefined)
}

/** Whether the order itself is at fault, so that resuming it would fail again. */
function isOrderAtFault({ code }: AcmeError): boolean {
  return code === 'timeout' || code === 'certificate'
}
