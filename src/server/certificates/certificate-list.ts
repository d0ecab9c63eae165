import type { Metrics } from '../../metrics/metrics.ts'
import { cachedByCost } from '../../net/loop/cached-by-cost.ts'
import { DAY_MS } from '../../std/duration.ts'
import type { Fault } from '../problems/problem-list.ts'

/**
 * A certificate is reported when so many days are left. For one that lasts less than LIFETIME_MS,
 * the days shrink in proportion: one of 6 days is first reported with 22 hours left. The alert
 * `PikoCertificateExpiring` computes the same for 7 days.
 */
const WARNED_DAYS = [14, 7, 1] as const
const LIFETIME_MS = 90 * DAY_MS

/** How long an order that has not failed keeps a name quiet; at most a twelfth of the lifetime. */
const PATIENCE_MS = 300_000

export type SecuredPort = 'proxy' | 'upstream' | 'admin'

/** In milliseconds since 1970. */
export interface Validity {
  /** Undefined if it is no longer known, because the certificate has expired. */
  readonly startsMs?: number | undefined
  readonly expiresMs: number
  /** Whether it has ended early, at `expiresMs`. */
  readonly isRevoked?: boolean
}

/** A certificate that clients need. One that nothing needs any more is not listed. */
export interface ListedCertificate {
  readonly port: SecuredPort
  /** The path of one of `certs`. */
  readonly file?: string | undefined
  /** Undefined for a file. All nodes have the same certificate for this host name. */
  readonly automatic?: {
    /** The feature that provides it: `acme`. */
    readonly source: string
    readonly name: string
    readonly tenantId: string
    /** Whether the settings name it. Such names are reported before those of endpoints. */
    readonly isConfigured: boolean
    /** Whether it is being ordered, and nothing has gone wrong so far. */
    readonly isUnderWay: boolean
    /** Why the name gets no new certificate, if that is known. */
    readonly error: string | undefined
  }
  /** Undefined while the name has never had a certificate. */
  readonly validity: Validity | undefined
  /** What an operator does when it is not renewed. */
  readonly remedy: string
}

/** A certificate that an operator has to look after. */
export interface Trouble extends ListedCertificate {
  readonly code: 'certificate-expiring' | 'certificate-expired' | 'certificate-missing'
}

/**
 * The certificates of a node, from its files and from every feature that provides some. All signals
 * of expiry follow from this list, so they agree, and none can miss a source:
 *
 *     files ────┐                     ┌─▶ metrics ─▶ alert
 *               ├─▶ CertificateList ──┼─▶ problems ─▶ doctor, dashboard, log
 *     features ─┘                     └─▶ CertificateWatch ─▶ events
 *
 * A file has its own series and its own problem. The automatic certificates of a port share one of
 * each, which shows the most urgent, so that 10,000 names cost no more than one.
 */
export class CertificateList {
  private readonly current: () => {
    readonly all: readonly ListedCertificate[]
    readonly troubles: readonly Trouble[]
    readonly faults: readonly Fault[]
  }
  /** Until when an order under way keeps a name quiet, by name and expiry. */
  private patience = new Map<string, number>()

  constructor(listed: () => readonly ListedCertificate[]) {
    this.current = cachedByCost(() => {
      const nowMs = Date.now()
      const all = listed()
      const troubles = this.troublesOf(all, nowMs)
      return { all, troubles, faults: faultsOf(troubles) }
    })
  }

  /** Those of the settings first, then the most urgent. */
  troubles(): readonly Trouble[] {
    return this.current().troubles
  }

  faults(): readonly Fault[] {
    return this.current().faults
  }

  measure(metrics: Metrics): void {
    metrics.gauge(
      'piko_tls_certificate_expiry_timestamp_seconds',
      'When the certificate of a port expires.',
      () => this.series(({ expiresMs }) => expiresMs),
    )
    metrics.gauge(
      'piko_tls_certificate_lifetime_seconds',
      'For how long that certificate is valid in all.',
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
   * An endpoint that returns, or a node that starts, may bring a certificate near its end that is
   * replaced seconds later. So a name is no trouble while its first attempt has time.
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

/** The last of WARNED_DAYS that the certificate has reached; undefined before the first. */
export function warnedDays(validity: Validity, nowMs: number): number | undefined {
  return WARNED_DAYS.findLast((days) => daysLeft(validity, nowMs) <= days)
}

/** When the certificate begins to be reported. */
export function warnedFromMs(validity: Validity): number {
  return Math.round(validity.expiresMs - WARNED_DAYS[0] * dayMs(validity))
}

/** The time left, in days of the certificate. Below 0 once it has expired, and 0 without one. */
export function daysLeft(validity: Validity | undefined, nowMs: number): number {
  return validity === undefined ? 0 : (validity.expiresMs - nowMs) / dayMs(validity)
}

function dayMs(validity: Validity): number {
  return DAY_MS * Math.min(1, lifetimeMs(validity) / LIFETIME_MS)
}

/** Infinite if it is not known. */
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

/** The texts have no time that counts down, so that those of all nodes are the same. */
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
  return `the certificate ${file === undefined ? '' : `${file} `}of ${whose} ${verb} at ${time}`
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
