import { domainsOf } from '../../../../auth/settings.ts'
import { timeText } from '../../../admin/api/schema.ts'
import type { ListedCertificate, Validity } from '../../../certificates/certificate-list.ts'
import type { CertificateDocument, CertificateState } from '../certificate-documents.ts'
import { CERTIFICATE, PROGRESS } from '../records.ts'
import { dueMs, type NameStatus } from './schedule.ts'
import {
  isWildcard,
  storedStatus,
  WantedNames,
  type NameSources,
  type PortName,
} from './wanted-names.ts'
import { registeredDomain, WeeklyBudget, type Deferral } from './weekly-budget.ts'

/**
 * How many failures of a name's first order go unreported, so that every challenge type gets tried.
 */
const FIRST_FAILURES_MAX = 2

const REMEDY = 'fix the cause, which piko status certificates shows for each name'

export interface PlannedName extends PortName, NameStatus {
  /** Set if the name is new and the weekly budget has no room for it yet. */
  readonly deferral?: Deferral | undefined
}

/**
 * A snapshot of all names that need a certificate, each with its status and, for new names, the
 * weekly budget's decision. It is derived from the configuration, the endpoints and the records,
 * and writes nothing. A name is only charged to the budget once its job saves progress.
 */
export class OrderPlan {
  /** Names from the configuration come first. */
  readonly names = new Map<string, PlannedName>()
  /** The wildcard hosts for which no certificate can be ordered. */
  readonly unserved: readonly string[]
  private readonly ineligible: WantedNames['ineligible']
  private readonly sources: NameSources
  private readonly nowMs: number

  constructor(sources: NameSources, nowMs: number) {
    this.sources = sources
    this.nowMs = nowMs
    const { names, ineligible } = new WantedNames(sources, nowMs).addOnline()
    this.ineligible = ineligible
    this.unserved = [...ineligible.keys()].filter(isWildcard)
    for (const [name, wanted] of names) this.names.set(name, { ...wanted, ...this.status(name) })
    const fresh = [...this.names.values()].filter(
      (one) => !one.isRenewal && !one.progress && one.requestId === undefined,
    )
    if (fresh.length === 0) return
    const budget = this.budget()
    for (const one of fresh) this.names.set(one.name, { ...one, deferral: budget.admit(one) })
  }

  /** Builds the admin API's list: the wanted names, plus certificates that are no longer needed. */
  documents(): CertificateDocument[] {
    const left = this.sources.records
      .list(CERTIFICATE)
      .filter(({ key }) => !this.names.has(key) && !this.ineligible.has(key))
    return [
      ...Array.from(this.names.values(), (planned) => {
        const { name, source, progress, deferral, revokedMs } = planned
        const nextMs = deferral ? deferral.untilMs : Math.max(this.nowMs, dueMs(planned))
        return {
          name,
          state: stateOf(planned),
          source,
          ...timesOf(validityOf(planned)),
          revoked: revokedMs === undefined ? undefined : timeText(revokedMs),
          next_attempt: nextMs === undefined ? undefined : timeText(nextMs),
          explanation_url: progress?.explanationUrl,
          failures: progress?.failures ?? 0,
          last_error: deferral?.reason ?? progress?.error,
        }
      }),
      ...Array.from(this.ineligible.values(), ({ name, source, reason }) => {
        const facts = { state: 'ineligible', failures: 0, last_error: reason } as const
        return { name, source, ...facts, ...timesOf(validityOf(this.status(name))) }
      }),
      ...Array.from(left, ({ key: name }) => {
        const facts = { state: 'valid', source: 'endpoint', failures: 0 } as const
        return { name, ...facts, ...timesOf(validityOf(this.status(name))) }
      }),
    ].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /**
   * Returns the names that clients need, for the node's certificate list. An ineligible name is
   * included only if it once had a certificate, so that a listener cannot trigger an alert just by
   * its choice of name.
   */
  listed(): ListedCertificate[] {
    const planned = Array.from(this.names.values(), (one) => {
      const { progress, deferral, revokedMs } = one
      const validity = revokedMs ? { expiresMs: revokedMs, isRevoked: true } : validityOf(one)
      const failuresMax = validity === undefined ? FIRST_FAILURES_MAX : 0
      const isUnderWay = deferral === undefined && (progress?.failures ?? 0) <= failuresMax
      return listedOf(one, validity, { isUnderWay, error: deferral?.reason ?? progress?.error })
    })
    const lost = [...this.ineligible.values()].flatMap((one) => {
      const validity = validityOf(this.status(one.name))
      return validity ? listedOf(one, validity, { isUnderWay: false, error: one.reason }) : []
    })
    return [...planned, ...lost]
  }

  private status(name: string): NameStatus {
    return storedStatus(this.sources, name)
  }

  private budget(): WeeklyBudget {
    const budget = recordedBudget(this.sources, this.nowMs)
    for (const one of this.names.values()) {
      const isFailing = one.source === 'endpoint' && !one.isRenewal && stateOf(one) === 'failing'
      if (isFailing) budget.countFailing(one.tenantId)
    }
    return budget
  }
}

/** Builds the weekly budget from the names that are already charged to it in the records. */
export function recordedBudget(sources: NameSources, nowMs: number): WeeklyBudget {
  const { config, records, tenants } = sources
  const all = records.list(PROGRESS)
  const budget = new WeeklyBudget({
    perDomain: config.acme.weeklyBudget,
    isShared: sharedDomains(tenants.all(), config.proxy.publicUrl),
    nameCount: all.length,
    nowMs,
  })
  for (const { key, value } of all) {
    if (value.directory === config.acme.directory) budget.count(key, value)
  }
  return budget
}

/** Returns a predicate for whether several tenants have names under a registered domain. */
function sharedDomains(
  tenants: ReturnType<NameSources['tenants']['all']>,
  publicUrl: string,
): (domain: string) => boolean {
  const publicHosts = publicUrl === '' ? [] : [new URL(publicUrl).hostname]
  const users = new Map<string, number>()
  for (const own of tenants.map(domainsOf)) {
    for (const domain of new Set((own.length > 0 ? own : publicHosts).map(registeredDomain))) {
      users.set(domain, (users.get(domain) ?? 0) + 1)
    }
  }
  return (domain) => (users.get(domain) ?? 0) > 1
}

function stateOf({ isRenewal, progress, deferral, revokedMs }: PlannedName): CertificateState {
  if (deferral !== undefined) return 'deferred'
  if ((progress?.failures ?? 0) > 0) return 'failing'
  return isRenewal && revokedMs === undefined ? 'valid' : 'pending'
}

/**
 * Returns the certificate's validity period. A certificate record expires with the certificate, but
 * the renewal's progress record still has the expiry time.
 */
function validityOf({ certificate, progress }: NameStatus): Validity | undefined {
  if (certificate) return { startsMs: certificate.notBeforeMs, expiresMs: certificate.notAfterMs }
  return progress && progress.replacesMs > 0 ? { expiresMs: progress.replacesMs } : undefined
}

function timesOf(validity: Validity | undefined): Pick<CertificateDocument, 'issued' | 'expires'> {
  if (validity === undefined) return {}
  const { startsMs, expiresMs } = validity
  return {
    ...(startsMs !== undefined && { issued: timeText(startsMs) }),
    expires: timeText(expiresMs),
  }
}

function listedOf(
  { port, name, source, tenantId }: PortName,
  validity: Validity | undefined,
  order: { readonly isUnderWay: boolean; readonly error: string | undefined },
): ListedCertificate {
  const automatic = {
    source: 'acme',
    name,
    tenantId,
    isConfigured: source === 'settings',
    ...order,
  }
  return { port, automatic, validity, remedy: REMEDY }
}
