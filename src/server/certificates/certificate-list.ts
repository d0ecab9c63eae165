import type { Metrics } from '../../metrics/metrics.ts'
import { cachedByCost } from '../../net/loop/cached-by-cost.ts'
import { DAY_MS } from '../../std/duration.ts'
import type { Fault } from '../problems/problem-list.ts'

/**
 * Warning thresholds, in days before expiry. They scale down for certificates with a lifetime
 * shorter than REFERENCE_LIFETIME_MS: a 6-day certificate is first reported with 22 hours left. The
 * `PikoCertificateExpiring` alert scales its 7-day threshold in the same way.
 */
const WARNED_DAYS = [14, 7, 1] as const
const LIFETIME_MS = 90 * DAY_MS

/**
 * How long a pending order suppresses warnings for a name. Capped at a twelfth of the certificate's
 * lifetime.
 */
const PATIENCE_MS = 300_000

export type SecuredPort = 'proxy' | 'upstream' | 'admin'

/** A certificate's validity period, as Unix times in ms. */
export interface Validity {
  /** Undefined if it is no longer known because the certificate has expired. */
  readonly startsMs?: number | undefined
  readonly expiresMs: number
  /** Whether the certificate was revoked. `expiresMs` is then the time of revocation. */
  readonly isRevoked?: boolean
}

/** A certificate that clients need. Unused certificates are not listed. */
export interface ListedCertificate {
  readonly port: SecuredPort
  /** The file path, for an entry in `certs`. */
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
     * Whether the name is in the configuration. Configured names are reported before endpoint
     * names.
     */
    readonly isConfigured: boolean
    /** Whether an order is in progress and has not failed so far. */
    readonly isUnderWay: boolean
    /** Why a new certificate could not be obtained, if known. */
    readonly error: string | undefined
  }
  /** Undefined if no certificate has ever been issued for the name. */
  readonly validity: Validity | undefined
  /** What the operator should do if the certificate is not renewed. */
  readonly remedy: string
}

/** A certificate that needs the operator's attention. */
export interface Trouble extends ListedCertificate {
  readonly code: 'certificate-expiring' | 'certificate-expired' | 'certificate-missing'
}

/**
 * Lists a node's certificates, both from files and from features that provide them. All expiry
 * reporting derives from this list, so the reports agree and none can miss a source:
 *
 *     files ────┐                     ┌─▶ metrics ─▶ alert
 *               ├─▶ CertificateList ──┼─▶ problems ─▶ doctor, dashboard, log
 *     features ─┘                     └─▶ CertificateWatch ─▶ events
 *
 * Each file has its own time series and problem. A port's automatic certificates share one of each,
 * showing the most urgent certificate, so 10,000 names cost no more than one.
 */
export class CertificateList {
  private readonly current: () => {
    readonly all: readonly ListedCertificate[]
    readonly troubles: readonly Trouble[]
    readonly faults: readonly Fault[]
  }
  /** When the grace period of each pending order ends, keyed by name and certificate expiry. */
  private patience = new Map<string, number>()

  constructor(listed: () => readonly ListedCertificate[]) {
    this.current = cachedByCost(() => {
      const nowMs = Date.now()
      const all = listed()
      const troubles = this.troublesOf(all, nowMs)
      return { all, troubles, faults: faultsOf(troubles) }
    })
  }

  /** Returns configured certificates first, then orders by urgency. */
  troubles(): readonly Trouble[] {
    return this.current().troubles
  }

  faults(): readonly Fault[] {
    return this.current().faults
  }

  measure(metrics: Metrics): void {
    metrics.gauge(
      'piko_tls_certificate_expiry_timestamp_seconds',
      "Expiry time of a port's certificate.",
      () => this.series(({ expiresMs }) => expiresMs),
    )
    metrics.gauge(
      'piko_tls_certificate_lifetime_seconds',
      "Total validity period of a port's certificate.",
      () => this.series(lifetimeMs),
    )
  }

  private series(msOf: (validity: Validity) => number) {
    const nowMs = Date.now()
    const valid = this.current().all.filter(({ validity }) => validity !== undefined)
    return groupsOf(valid, placeOf).flatMap((group) => {
      const { port, file, automatic, validity } = group.reduce((first, other) =>
        daysLeft(other.validity, nowMs) < daysLeft(first.validity, nowMs) ? other : first,
      )
      const source = automatic?.source
      const labels = { port, ...(file && { file }), ...(source && { source }) }
      const value = msOf(validity as Validity) / 1_000
      return Number.isFinite(value) ? { labels, value } : []
    })
  }

  /**
   * Finds certificates that are missing, expiring or expired. A reconnecting endpoint or a starting
   * node may bring a nearly expired certificate that is replaced seconds later, so a name is not
   * reported during the grace period of its first order.
   */
  private troublesOf(all: readonly ListedCertificate[], nowMs: number): Trouble[] {
    const before = this.patience
    this.patience = new Map()
    const isOverdue = ({ automatic, validity }: ListedCertificate): boolean => {
      if (daysLeft(validity, nowMs) > WARNED_DAYS[0]) return false
      if (automatic === undefined) return true
      const key = `${automatic.name} ${validity?.expiresMs}`
      const untilMs = before.get(key) ?? nowMs + Math.min(PATIENCE_MS, lifetimeMs(validity) / 12)
      this.patience.set(key, untilMs)
      return !automatic.isUnderWay || untilMs <= nowMs
    }
    const rank = ({ automatic }: ListedCertificate) => Number(automatic?.isConfigured === false)
    return all
      .filter(isOverdue)
      .map((one) => Object.assign({ code: codeOf(one.validity, nowMs) }, one))
      .sort(
        (a, b) =>
          rank(a) - rank(b) ||
          daysLeft(a.validity, nowMs) - daysLeft(b.validity, nowMs) ||
          ((a.automatic?.name ?? '') < (b.automatic?.name ?? '') ? -1 : 1),
      )
  }
}

/**
 * Returns the lowest of WARNING_DAYS that the certificate has reached, or undefined if it has
 * reached none.
 */
export function warnedDays(validity: Validity, nowMs: number): number | undefined {
  return WARNED_DAYS.findLast((days) => daysLeft(validity, nowMs) <= days)
}

/** Returns the time of the first expiry warning. */
export function warnedFromMs(validity: Validity): number {
  return Math.round(validity.expiresMs - WARNED_DAYS[0] * dayMs(validity))
}

/**
 * Returns the time until expiry, in days scaled to the certificate's lifetime. Negative once it has
 * expired, and 0 if there is no certificate.
 */
export function daysLeft(validity: Validity | undefined, nowMs: number): number {
  return validity === undefined ? 0 : (validity.expiresMs - nowMs) / dayMs(validity)
}

function dayMs(validity: Validity): number {
  return DAY_MS * Math.min(1, lifetimeMs(validity) / LIFETIME_MS)
}

/** Returns Infinity if the lifetime is unknown. */
function lifetimeMs(validity: Validity | undefined): number {
  if (validity?.startsMs === undefined) return Infinity
  return Math.max(1, validity.expiresMs - validity.startsMs)
}

function codeOf(validity: Validity | undefined, nowMs: number): Trouble['code'] {
  if (validity === undefined) return 'certificate-missing'
  return validity.expiresMs <= nowMs ? 'certificate-expired' : 'certificate-expiring'
}

function placeOf({ port, file, automatic }: ListedCertificate): string {
  const which = file ?? automatic?.source
  return which === undefined ? port : `${port} ${which}`
}

/**
 * Converts issues to problems. The messages use absolute times, so that they are identical on all
 * nodes.
 */
function faultsOf(troubles: readonly Trouble[]): Fault[] {
  return groupsOf(troubles, (one) => `${one.code} ${placeOf(one)}`).map((group) => {
    const [first] = group
    const error = first.automatic?.error
    const more = group.length > 1 ? ` (and ${group.length - 1} more)` : ''
    const remedy = error === undefined ? first.remedy : `${first.remedy}. Last error: ${error}`
    return { code: first.code, subject: placeOf(first), text: whatIsWrong(first) + more, remedy }
  })
}

function whatIsWrong({ code, port, file, automatic, validity }: Trouble): string {
  const whose = automatic?.name ?? `the ${port} port`
  if (validity === undefined) return `there is no certificate for ${whose}`
  const ended = validity.isRevoked === true ? 'was revoked' : 'expired'
  const verb = code === 'certificate-expired' ? ended : 'expires'
  const time = new Date(validity.expiresMs).toISOString()
  return `the certificate ${file === undefined ? '' : `${file} `}for ${whose} ${verb} at ${time}`
}

function groupsOf<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => string,
): [Item, ...Item[]][] {
  const groups = new Map<string, [Item, ...Item[]]>()
  for (const item of items) {
    const key = keyOf(item)
    if (groups.get(key)?.push(item) === undefined) groups.set(key, [item])
  }
  return [...groups.values()]
}
