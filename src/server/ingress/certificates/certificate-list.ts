import type { Metrics } from '#io/metrics/metrics.ts'
import { memoizeByCost } from '#io/net/loop/memoize-by-cost.ts'
import { DAY_MS } from '#std/duration.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import { groupBy } from '#std/group-by.ts'

/**
 * Warning thresholds, in days before expiry. They scale down for certificates with a lifetime
 * shorter than REFERENCE_LIFETIME_MS: a 6-day certificate is first reported with 22 hours left. The
 * `PikoCertificateExpiring` alert scales its 7-day threshold in the same way.
 */
const WARNING_DAYS = [14, 7, 1] as const
const REFERENCE_LIFETIME_MS = 90 * DAY_MS

/**
 * How long expiry warnings for a domain are suppressed while a new certificate is being ordered.
 * Capped at a twelfth of the certificate's lifetime.
 */
const ORDER_GRACE_MS = 300_000

export type TlsPortName = 'proxy' | 'upstream' | 'admin'

/** A certificate's validity period, as Unix times in ms. */
export interface Validity {
  /** The start of the validity period. May be unknown for an expired certificate. */
  readonly startsMs?: number | undefined
  readonly expiresMs: number
  /** Whether the certificate was revoked. `expiresMs` is then the time of revocation. */
  readonly isRevoked?: boolean
}

/** A certificate that is in use. Unused certificates are not listed. */
export interface ListedCertificate {
  readonly port: TlsPortName
  /** The certificate's file path, if it is configured in `tls.certs`. */
  readonly file?: string | undefined
  /**
   * Set for an automatically issued certificate, which all nodes share. Undefined for a certificate
   * file.
   */
  readonly automatic?: {
    /** The feature that provides the certificate, such as `acme`. */
    readonly source: string
    readonly name: string
    readonly tenantId: string
    /**
     * Whether the domain is listed in the configuration, as opposed to derived from an endpoint.
     * Configured domains are reported first.
     */
    readonly isConfigured: boolean
    /** Whether an order is in progress and has not failed so far. */
    readonly isOrderPending: boolean
    /** Why a new certificate could not be obtained, if known. */
    readonly error: string | undefined
  }
  /** Undefined if no certificate has ever been issued for the name. */
  readonly validity: Validity | undefined
  /** What the operator should do if the certificate is not renewed. */
  readonly fixHint: string
}

/** A certificate that needs the operator's attention. */
export interface CertificateIssue extends ListedCertificate {
  readonly code: 'certificate-expiring' | 'certificate-expired' | 'certificate-missing'
}

/**
 * Lists a node's certificates, both from files and from features that provide them. All expiry
 * reporting derives from this list, so the reports agree and none can miss a source:
 *
 *     files ────┐                     ┌─▶ metrics ─▶ alert
 *               ├─▶ CertificateList ──┼─▶ problems ─▶ doctor, dashboard, log
 *     features ─┘                     └─▶ CertificateMonitor ─▶ events
 *
 * Each file has its own time series and problem. A port's automatic certificates share one time
 * series and one problem. Both show the most urgent certificate, so 10,000 names cost no more than
 * one.
 */
export class CertificateList {
  private readonly getSnapshot: () => {
    readonly certificates: readonly ListedCertificate[]
    readonly issues: readonly CertificateIssue[]
    readonly problems: readonly ProblemDetails[]
  }
  /** When the grace period of each pending order ends, keyed by name and certificate expiry. */
  private graceDeadlines = new Map<string, number>()

  constructor(listCertificates: () => readonly ListedCertificate[]) {
    this.getSnapshot = memoizeByCost(() => {
      const nowMs = Date.now()
      const certificates = listCertificates()
      const issues = this.findIssues(certificates, nowMs)
      return { certificates, issues: issues, problems: toProblems(issues) }
    })
  }

  /**
   * Returns the certificates that need attention: configured ones first, then sorted by urgency.
   */
  issues(): readonly CertificateIssue[] {
    return this.getSnapshot().issues
  }

  problems(): readonly ProblemDetails[] {
    return this.getSnapshot().problems
  }

  registerMetrics(metrics: Metrics): void {
    metrics.gauge(
      'piko_tls_certificate_expiry_timestamp_seconds',
      "Expiry time of a port's certificate.",
      () => this.buildSeries(({ expiresMs }) => expiresMs),
    )
    metrics.gauge(
      'piko_tls_certificate_lifetime_seconds',
      "Total validity period of a port's certificate.",
      () => this.buildSeries(lifetimeMs),
    )
  }

  private buildSeries(getTimeMs: (validity: Validity) => number) {
    const nowMs = Date.now()
    const issuedCertificates = this.getSnapshot().certificates.filter(
      ({ validity }) => validity !== undefined,
    )
    return [...groupBy(issuedCertificates, formatLocation).values()].flatMap((group) => {
      const { port, file, automatic, validity } = group.reduce((earliest, other) =>
        daysLeft(other.validity, nowMs) < daysLeft(earliest.validity, nowMs) ? other : earliest,
      )
      const source = automatic?.source
      const labels = { port, ...(file && { file }), ...(source && { source }) }
      const value = getTimeMs(validity as Validity) / 1_000
      return Number.isFinite(value) ? { labels, value } : []
    })
  }

  /**
   * Finds certificates that are missing, expiring or expired.
   *
   * When an endpoint reconnects or a node starts, a stored certificate may be nearly expired but is
   * renewed within seconds. To avoid false alarms, a domain is not reported during the grace period
   * of its first order.
   */
  private findIssues(
    certificates: readonly ListedCertificate[],
    nowMs: number,
  ): CertificateIssue[] {
    const previousDeadlines = this.graceDeadlines
    this.graceDeadlines = new Map()
    const needsAttention = ({ automatic, validity }: ListedCertificate): boolean => {
      if (daysLeft(validity, nowMs) > WARNING_DAYS[0]) return false
      if (automatic === undefined) return true
      const key = `${automatic.name} ${validity?.expiresMs}`
      const deadlineMs =
        previousDeadlines.get(key) ?? nowMs + Math.min(ORDER_GRACE_MS, lifetimeMs(validity) / 12)
      this.graceDeadlines.set(key, deadlineMs)
      return !automatic.isOrderPending || deadlineMs <= nowMs
    }
    const getRank = ({ automatic }: ListedCertificate) => Number(automatic?.isConfigured === false)
    return certificates
      .filter(needsAttention)
      .map((certificate) =>
        Object.assign({ code: getIssueCode(certificate.validity, nowMs) }, certificate),
      )
      .sort(
        (a, b) =>
          getRank(a) - getRank(b) ||
          daysLeft(a.validity, nowMs) - daysLeft(b.validity, nowMs) ||
          ((a.automatic?.name ?? '') < (b.automatic?.name ?? '') ? -1 : 1),
      )
  }
}

/**
 * Returns the most urgent warning threshold (in days) that the certificate has crossed, or
 * undefined if it has crossed none.
 */
export function getWarningThreshold(validity: Validity, nowMs: number): number | undefined {
  return WARNING_DAYS.findLast((days) => daysLeft(validity, nowMs) <= days)
}

/** Returns the time of the first expiry warning. */
export function getFirstWarningAtMs(validity: Validity): number {
  return Math.round(validity.expiresMs - WARNING_DAYS[0] * scaledDayMs(validity))
}

/**
 * Returns the time until expiry, in days. For a short-lived certificate the result is scaled up, so
 * that the same warning thresholds apply. Negative once the certificate has expired, and 0 if there
 * is no certificate.
 */
export function daysLeft(validity: Validity | undefined, nowMs: number): number {
  return validity === undefined ? 0 : (validity.expiresMs - nowMs) / scaledDayMs(validity)
}

function scaledDayMs(validity: Validity): number {
  return DAY_MS * Math.min(1, lifetimeMs(validity) / REFERENCE_LIFETIME_MS)
}

/** Returns the certificate's total validity period, or Infinity if it is unknown. */
function lifetimeMs(validity: Validity | undefined): number {
  if (validity?.startsMs === undefined) return Infinity
  return Math.max(1, validity.expiresMs - validity.startsMs)
}

function getIssueCode(validity: Validity | undefined, nowMs: number): CertificateIssue['code'] {
  if (validity === undefined) return 'certificate-missing'
  return validity.expiresMs <= nowMs ? 'certificate-expired' : 'certificate-expiring'
}

function formatLocation({ port, file, automatic }: ListedCertificate): string {
  const source = file ?? automatic?.source
  return source === undefined ? port : `${port} ${source}`
}

/**
 * Converts issues to problems. The messages use absolute times, so that they are identical on all
 * nodes.
 */
function toProblems(issues: readonly CertificateIssue[]): ProblemDetails[] {
  const groups = groupBy(issues, (issue) => `${issue.code} ${formatLocation(issue)}`)
  return Array.from(groups.values(), (group) => {
    const [firstIssue] = group
    const error = firstIssue.automatic?.error
    const moreSuffix = group.length > 1 ? ` (and ${group.length - 1} more)` : ''
    const fixHint =
      error === undefined ? firstIssue.fixHint : `${firstIssue.fixHint}. Last error: ${error}`
    return {
      code: firstIssue.code,
      subject: formatLocation(firstIssue),
      text: describeIssue(firstIssue) + moreSuffix,
      remedy: fixHint,
    }
  })
}

function describeIssue({ code, port, file, automatic, validity }: CertificateIssue): string {
  const subject = automatic?.name ?? `the ${port} port`
  if (validity === undefined) return `there is no certificate for ${subject}`
  const expiredVerb = validity.isRevoked === true ? 'was revoked' : 'expired'
  const verb = code === 'certificate-expired' ? expiredVerb : 'expires'
  const expiryTime = new Date(validity.expiresMs).toISOString()
  return (
    `the certificate ${file === undefined ? '' : `${file} `}for ` +
    `${subject} ${verb} at ${expiryTime}`
  )
}
