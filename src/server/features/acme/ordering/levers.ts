import { randomUUID } from 'node:crypto'
import type { Logger } from '../../../../log/logger.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import { describeError } from '../../../../std/errors.ts'
import { ApiError } from '../../../admin/api/operation.ts'
import { timeText } from '../../../admin/api/schema.ts'
import type { NodeServices } from '../../feature.ts'
import {
  type AccountDocument,
  type RequestedDocument,
  REVOCATION_REASONS,
  type RevocationReason,
  type RevokedDocument,
} from '../certificate-documents.ts'
import { AcmeError } from '../protocol/acme-error.ts'
import { CERTIFICATE, REQUEST, REVOCATION, certificateKey } from '../records.ts'
import type { NameOrders } from './name-orders.ts'
import type { OrderPlan, PlannedName } from './order-plan.ts'
import { issuesOfWeek, waitsByItself } from './schedule.ts'

/**
 * The timeout for a CA request that an operator is waiting for. CLI commands time out after 15 s.
 */
const ANSWER_MS = 12_000

/** Let's Encrypt's per-name rate limits: certificates per week, and failed validations per hour. */
const CERTIFICATES_MAX = 5
const FAILED_VALIDATIONS_MAX = 5

interface LeverParts extends Pick<NodeServices, 'config' | 'records'> {
  readonly orders: NameOrders
  readonly logger: Logger
  readonly plan: () => OrderPlan
}

/**
 * The admin actions for automatic certificates, available on any node. A renewal is only written to
 * the records, and the lease holder places the order. The other actions call the CA directly.
 */
export class Levers {
  private readonly parts: LeverParts

  constructor(parts: LeverParts) {
    this.parts = parts
  }

  async renew(name: string): Promise<RequestedDocument | ApiError> {
    const plan = this.parts.plan()
    const planned = plan.names.get(name)
    if (planned !== undefined) return { name, ...(await this.request(planned)) }
    const listed = plan.documents().find((one) => one.name === name)
    if (listed === undefined) return withoutCertificate(name, plan)
    const unneeded = `nothing needs ${name} now; it is renewed when its endpoint is online`
    return new ApiError(409, listed.state === 'ineligible' ? String(listed.last_error) : unneeded)
  }

  async revoke(name: string, reason: RevocationReason): Promise<RevokedDocument | ApiError> {
    const { config, records, orders, plan, logger } = this.parts
    const certificate = records.get(CERTIFICATE, name)?.value
    if (certificate === undefined) return withoutCertificate(name, plan())
    const { chain, key, directory } = certificate
    if (directory !== config.acme.directory) {
      return new ApiError(409, `another authority has issued the certificate: ${directory}`)
    }
    const client = await orders.authority.client()
    const refusal = await asking(async (signal) =>
      client.revoke(chain, key, REVOCATION_REASONS[reason], signal),
    )
    if (refusal instanceof ApiError) return refusal
    logger.warn('certificate revoked', { name, reason })
    const revocation = { revokedMs: Date.now() }
    await records.put(
      REVOCATION,
      certificateKey(name, certificate),
      revocation,
      certificate.notAfterMs,
    )
    const planned = plan().names.get(name)
    if (planned !== undefined) return { name, next: 'renewal', ...(await this.request(planned)) }
    return { name, next: 'removal', ...(await records.delete(CERTIFICATE, name)) }
  }

  async replaceAccount(): Promise<AccountDocument | ApiError> {
    const { records, orders, plan, logger } = this.parts
    const url = await asking(async (signal) => orders.authority.replaceAccount(signal))
    if (url instanceof ApiError) return url
    logger.warn('acme account replaced', { url, reason: 'requested by an operator' })
    await records.putAll(REQUEST, [...plan().names.values()].filter(waitsByItself).map(requestOf))
    return { account_url: url }
  }

  private async request(planned: PlannedName): Promise<Omit<RequestedDocument, 'name'>> {
    const written = await this.parts.records.putAll(REQUEST, [requestOf(planned)])
    const warnings = [...limitsNear(planned, Date.now()), ...(written.warnings ?? [])]
    return { ...written, ...(warnings.length > 0 && { warnings }) }
  }
}

function requestOf({ name, certificate }: PlannedName) {
  const value = { id: randomUUID(), certificate: certificateKey(name, certificate) }
  return [name, { value, expiresAtMs: Date.now() + DAY_MS }] as const
}

/**
 * Yields a warning for each CA rate limit that an order may hit now. These are estimates, since
 * only the CA has the real counts.
 */
export function* limitsNear(planned: PlannedName, nowMs: number): Generator<string> {
  const { name, certificate, isRenewal, progress, deferral } = planned
  const { isLimited = false, retryMs = 0, error, failedValidations = 0 } = progress ?? {}
  if (isLimited && retryMs > nowMs) {
    yield `the CA has asked Piko to wait until ${timeText(retryMs)}: ${error}`
  }
  const issueCount = isRenewal ? issuesOfWeek(certificate, nowMs).length : 0
  if (issueCount >= CERTIFICATES_MAX - 1) {
    yield (
      `${name} has been issued ${issueCount} certificates within 7 days; Let's Encrypt allows ` +
        `${CERTIFICATES_MAX}, and then one every 34 hours`
    )
  }
  if (failedValidations >= FAILED_VALIDATIONS_MAX - 1) {
    yield (
      `${failedValidations} validations of ${name} have failed; Let's Encrypt allows ` +
        `${FAILED_VALIDATIONS_MAX} within an hour, and then one every 12 minutes`
    )
  }
  if (deferral !== undefined) {
    yield (
      `the name was deferred: ${deferral.reason}. Let's Encrypt allows a domain 50 new ` +
        'certificates within 7 days'
    )
  }
}

function withoutCertificate(name: string, { names }: OrderPlan): ApiError {
  if (names.has(name)) return new ApiError(409, `${name} has no certificate yet`)
  const wildcard = name.replace(/^[^.]+/, '*')
  const advice = names.has(wildcard)
    ? `${wildcard} covers it`
    : 'piko status certificates lists all'
  return new ApiError(404, `no automatic certificate for ${JSON.stringify(name)}; ${advice}`)
}

async function asking<Result>(
  request: (signal: AbortSignal) => Promise<Result>,
): Promise<Result | ApiError> {
  const signal = AbortSignal.timeout(ANSWER_MS)
  try {
    return await request(signal)
  } catch (error) {
    if (signal.aborted) return new ApiError(504, 'the authority has not answered in time')
    if (error instanceof AcmeError) return new ApiError(502, describeError(error))
    throw error
  }
}
