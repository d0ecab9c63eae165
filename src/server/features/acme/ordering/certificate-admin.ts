import { randomUUID } from 'node:crypto'
import type { Logger } from '#io/log/logger.ts'
import { DAY_MS } from '#std/duration.ts'
import { describeError } from '#std/errors.ts'
import { ApiError } from '../../../admin/api/api-error.ts'
import { formatTimestamp } from '../../../admin/api/schema.ts'
import type { NodeServices } from '../../feature.ts'
import {
  type AccountDocument,
  type OrderRequestedDocument,
  REVOCATION_REASONS,
  type RevocationReason,
  type RevokedDocument,
} from '../certificate-documents.ts'
import { AcmeError } from '../protocol/acme-error.ts'
import {
  CERTIFICATE_RECORD,
  ORDER_REQUEST_RECORD,
  REVOCATION_RECORD,
  getCertificateRecordKey,
} from '../records.ts'
import type { OrderRunner } from './order-runner.ts'
import type { OrderPlan, PlannedName } from './order-plan.ts'
import { getRecentIssuanceTimes, isBackingOff } from './schedule.ts'

/**
 * The timeout for CA requests made on behalf of an admin API call. Shorter than the CLI's 15 s
 * timeout.
 */
const CA_TIMEOUT_MS = 12_000

/** Let's Encrypt's per-name rate limits: certificates per week, and failed validations per hour. */
const WEEKLY_CERTIFICATES_MAX = 5
const FAILED_VALIDATIONS_MAX = 5

interface CertificateAdminDeps extends Pick<NodeServices, 'config' | 'records'> {
  readonly orderRunner: OrderRunner
  readonly logger: Logger
  readonly getPlan: () => OrderPlan
}

/**
 * The admin actions for automatic certificates, available on any node. A renewal request is stored
 * as a record, and the node that holds the ordering lease then places the order. Revocation and
 * account replacement call the CA directly.
 */
export class CertificateAdmin {
  private readonly deps: CertificateAdminDeps

  constructor(deps: CertificateAdminDeps) {
    this.deps = deps
  }

  async renew(name: string): Promise<OrderRequestedDocument | ApiError> {
    const plan = this.deps.getPlan()
    const plannedName = plan.names.get(name)
    if (plannedName !== undefined) return { name, ...(await this.requestOrder(plannedName)) }
    const certificateEntry = plan.toDocuments().find((certificate) => certificate.name === name)
    if (certificateEntry === undefined) return createNoCertificateError(name, plan)
    if (certificateEntry.state === 'ineligible') {
      const reason = String(certificateEntry.last_error)
      return new ApiError('conflict', `no certificate can be ordered for ${name}: ${reason}`)
    }
    return new ApiError(
      'conflict',
      `the certificate for ${name} is not in use; it will be renewed when its endpoint is online`,
    )
  }

  async revoke(name: string, reason: RevocationReason): Promise<RevokedDocument | ApiError> {
    const { config, records, orderRunner, getPlan, logger } = this.deps
    const certificate = records.get(CERTIFICATE_RECORD, name)?.value
    if (certificate === undefined) return createNoCertificateError(name, getPlan())
    const { chain, key, directory } = certificate
    if (directory !== config.acme.directory) {
      return new ApiError(
        'conflict',
        `the certificate was issued by ${directory}; only that CA can revoke it, and ` +
          'acme.directory now names a different one',
      )
    }
    const client = await orderRunner.accountManager.getClient()
    const result = await callCa(async (signal) =>
      client.revoke(chain, key, REVOCATION_REASONS[reason], signal),
    )
    if (result instanceof ApiError) return result
    logger.warn('certificate revoked', { name, reason })
    const revocation = { revokedMs: Date.now() }
    await records.put(
      REVOCATION_RECORD,
      getCertificateRecordKey(name, certificate),
      revocation,
      certificate.notAfterMs,
    )
    const plannedName = getPlan().names.get(name)
    if (plannedName !== undefined)
      return { name, next: 'renewal', ...(await this.requestOrder(plannedName)) }
    return { name, next: 'removal', ...(await records.delete(CERTIFICATE_RECORD, name)) }
  }

  async replaceAccount(): Promise<AccountDocument | ApiError> {
    const { records, orderRunner, getPlan, logger } = this.deps
    const url = await callCa(async (signal) => orderRunner.accountManager.replaceAccount(signal))
    if (url instanceof ApiError) return url
    logger.warn('acme account replaced', { url, reason: 'requested by an operator' })
    await records.putAll(
      ORDER_REQUEST_RECORD,
      [...getPlan().names.values()].filter(isBackingOff).map(toRequestRecord),
    )
    return { account_url: url }
  }

  private async requestOrder(
    plannedName: PlannedName,
  ): Promise<Omit<OrderRequestedDocument, 'name'>> {
    const writeResult = await this.deps.records.putAll(ORDER_REQUEST_RECORD, [
      toRequestRecord(plannedName),
    ])
    const warnings = [
      ...getRateLimitWarnings(plannedName, Date.now()),
      ...(writeResult.warnings ?? []),
    ]
    return { ...writeResult, ...(warnings.length > 0 && { warnings }) }
  }
}

function toRequestRecord({ name, certificate }: PlannedName) {
  const value = { id: randomUUID(), certificate: getCertificateRecordKey(name, certificate) }
  return [name, { value, expiresAtMs: Date.now() + DAY_MS }] as const
}

/**
 * Yields a warning for each CA rate limit that an order may hit now. These are estimates, since
 * only the CA has the real counts.
 */
export function* getRateLimitWarnings(plannedName: PlannedName, nowMs: number): Generator<string> {
  const { name, certificate, isRenewal, progress, deferral } = plannedName
  const {
    isLimited: isRateLimited = false,
    retryMs = 0,
    error,
    failedValidations = 0,
  } = progress ?? {}
  if (isRateLimited && retryMs > nowMs) {
    yield `the CA is rate-limiting orders until ${formatTimestamp(retryMs)}: ${error}`
  }
  const issueCount = isRenewal ? getRecentIssuanceTimes(certificate, nowMs).length : 0
  if (issueCount >= WEEKLY_CERTIFICATES_MAX - 1) {
    yield (
      `${issueCount} certificates have been issued for ${name} in the last 7 days; Let's ` +
      `Encrypt allows ${WEEKLY_CERTIFICATES_MAX} per week, and after that only one every 34 ` +
      'hours'
    )
  }
  if (failedValidations >= FAILED_VALIDATIONS_MAX - 1) {
    yield (
      `${failedValidations} validations of ${name} have failed; Let's Encrypt allows ` +
      `${FAILED_VALIDATIONS_MAX} failures per hour, and after that only one every 12 minutes`
    )
  }
  if (deferral !== undefined) {
    yield (
      `the order was deferred: ${deferral.reason}. Let's Encrypt allows 50 new certificates ` +
      'per domain every 7 days'
    )
  }
}

function createNoCertificateError(name: string, { names }: OrderPlan): ApiError {
  if (names.has(name)) return new ApiError('conflict', `${name} has no certificate yet`)
  const wildcard = name.replace(/^[^.]+/, '*')
  const message = `no automatic certificate for ${JSON.stringify(name)}`
  return names.has(wildcard)
    ? new ApiError('not-found', `${message}; ${wildcard} covers it`)
    : new ApiError('not-found', message)
}

async function callCa<Result>(
  request: (signal: AbortSignal) => Promise<Result>,
): Promise<Result | ApiError> {
  const signal = AbortSignal.timeout(CA_TIMEOUT_MS)
  try {
    return await request(signal)
  } catch (error) {
    if (signal.aborted) return new ApiError('timeout', 'the CA did not respond in time; try again')
    if (error instanceof AcmeError) return new ApiError('ca-error', describeError(error))
    throw error
  }
}
