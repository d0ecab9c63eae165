import type { Logger } from '../../../../log/logger.ts'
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
import { dueMs, pauseMs, settled, standingOf, WEEK_MS, type Standing } from './schedule.ts'
import { isWildcard, type WantedName } from './wanted-names.ts'

const DAY_MS = 86_400_000
/** When to ask again after no advice, or an error (RFC 9773 §4.3.3). */
const ASK_AGAIN_MS = DAY_MS / 4
const ERROR_CHARACTERS_MAX = 1_000

type Services = Pick<NodeServices, 'config' | 'records' | 'calls' | 'table' | 'events'>

/** One name while this node has the lease. */
interface Attempt extends WantedName, Standing {
  progress: Progress
  readonly signal: AbortSignal
}

/**
 * Takes one name a step further. Each step is in the records before the next begins, so that any
 * node can go on behind a crash. Methods reject when a write fails, or the signal aborts.
 *
 *     place in the budget ─▶ URL and key of the order ─┬─▶ certificate ─▶ the authority's advice
 *                                                      └─▶ error, and the time of the next attempt
 */
export class NameOrders {
  private readonly node: Services
  private readonly logger: Logger
  private readonly authority: Authority
  /** One for all orders: it changes one DNS record at a time. */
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
    const at = Math.max(
      0,
      types.findIndex((type) => type === attempt.progress.challenge),
    )
    const challenge = types[at] as ChallengeType
    await this.save(attempt, { challenge })
    let issued: IssuedCertificate
    try {
      issued = await this.obtain(attempt, challenge)
    } catch (error) {
      signal.throwIfAborted()
      return this.failed(attempt, error, types[(at + 1) % types.length] as ChallengeType)
    }
    return this.keep(attempt, issued)
  }

  /** Asks the authority when to renew, and takes a random time in its window (RFC 9773 §4.2). */
  async ask(wanted: WantedName, signal: AbortSignal): Promise<void> {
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

  /** Reads from the keeper: the last writes of the node before may not have arrived here. */
  private async read(wanted: WantedName, signal: AbortSignal): Promise<Attempt> {
    const { records, config } = this.node
    const { name, source, tenantId } = wanted
    const { directory } = config.acme
    await records.compareAndSet(PROGRESS, name, () => undefined)
    await records.compareAndSet(CERTIFICATE, name, () => undefined)
    const [certificate, saved] = [records.get(CERTIFICATE, name), records.get(PROGRESS, name)]
    const standing = standingOf(directory, certificate?.value, saved?.value)
    const renewed = standing.isRenewal ? standing.certificate : undefined
    const progress = standing.progress ?? {
      directory,
      replacesMs: renewed?.notAfterMs ?? 0,
      admittedMs: renewed === undefined ? Date.now() : 0,
      tenantId,
      failures: 0,
    }
    return { name, source, tenantId, ...standing, progress, signal }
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
    return type === 'dns-01' ? this.dns : new RecordSolver(type, this.node)
  }

  private async keep(attempt: Attempt, issued: IssuedCertificate): Promise<void> {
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
    // The authority's week begins with the first certificate, however long that took.
    const admittedMs = progress.replacesMs === 0 ? Date.now() : progress.admittedMs
    await this.save({ ...attempt, progress: settled(progress, certificate) }, { admittedMs })
  }

  private async failed(attempt: Attempt, error: unknown, nextType: ChallengeType): Promise<void> {
    const { name, tenantId, certificate, progress } = attempt
    const problem = error instanceof AcmeError ? error : undefined
    const waitMs = Math.max(pauseMs(attempt), Math.min(problem?.retryAfterMs ?? 0, WEEK_MS))
    const retryMs = Math.ceil(Date.now() + waitMs)
    const reason = describeError(error).slice(0, ERROR_CHARACTERS_MAX)
    const failures = progress.failures + 1
    await this.save(attempt, {
      failures,
      error: reason,
      retryMs,
      ...(problem && isOfChallenge(problem) && { challenge: nextType }),
      ...(problem && isOfOrder(problem) && { orderUrl: undefined, orderKey: undefined }),
    })
    const next = timeText(retryMs)
    this.logger.warn('certificate not issued; retrying', { name, reason, 'next-attempt': next })
    const expires = certificate && timeText(certificate.notAfterMs)
    const data = { error: reason, failures, next_attempt: next, ...(expires && { expires }) }
    this.node.events.emit({ type: 'certificate.failed', subject: name, tenantId, data })
  }

  /** The record ends when neither the certificate, the budget nor a pause needs it. */
  private async save(attempt: Attempt, change: Partial<Progress>): Promise<void> {
    attempt.signal.throwIfAborted()
    const progress = { ...attempt.progress, ...change }
    const { replacesMs, admittedMs, retryMs = 0 } = progress
    const endMs = Math.max(replacesMs, admittedMs + WEEK_MS, Math.max(retryMs, Date.now()) + DAY_MS)
    attempt.progress = progress
    await this.node.records.put(PROGRESS, attempt.name, progress, endMs)
  }
}

/** Whether another type of challenge may fare better. A refused request has a status. */
function isOfChallenge({ code, status }: AcmeError): boolean {
  return code === 'solver' || code === 'timeout' || (code === 'refused' && status === undefined)
}

/** Whether the order itself is at fault, so that resuming it would fail again. */
function isOfOrder({ code }: AcmeError): boolean {
  return code === 'timeout' || code === 'certificate'
}
