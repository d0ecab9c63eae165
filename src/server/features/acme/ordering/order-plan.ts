import { domainsOf } from '../../../../auth/settings.ts'
import { timeText } from '../../../admin/api/schema.ts'
import type { RecordStore } from '../../../records/record-store.ts'
import type { CertificateDocument, CertificateState } from '../certificate-documents.ts'
import { CERTIFICATE, PROGRESS } from '../records.ts'
import { dueMs, latestRenewalMs, statusOf, type NameStatus } from './schedule.ts'
import { WantedNames, type NameSources, type WantedName } from './wanted-names.ts'
import { registeredDomain, WeeklyBudget, type Deferral } from './weekly-budget.ts'

/** A wildcard keeps failing after this many attempts, or if its next one is further away. */
const WILDCARD_PATIENCE = { failures: 3, waitMs: 600_000 } as const

export interface PlannedName extends WantedName, NameStatus {
  /** Set if the name is new and the budget has no place for it now. */
  readonly deferral?: Deferral | undefined
}

interface PlanSources extends NameSources {
  readonly records: Pick<RecordStore, 'get' | 'list'>
}

/**
 * A snapshot of all names that need a certificate, each with its status and, for a new name, the
 * decision of the weekly budget. It follows from the settings, the endpoints and the records, and
 * writes nothing. A name takes its place in the budget for good only when its job saves progress.
 */
export class OrderPlan {
  /** The names of the settings come first. */
  readonly names = new Map<string, PlannedName>()
  /** See `WantedNames.unserved`. */
  readonly unserved: ReadonlySet<string>
  private readonly sources: PlanSources
  private readonly nowMs: number

  constructor(sources: PlanSources, nowMs: number) {
    this.sources = sources
    this.nowMs = nowMs
    const isFailing = (wildcard: string) => keepsFailing(this.status(wildcard), nowMs)
    const { names, unserved } = new WantedNames(sources, isFailing)
    this.unserved = unserved
    for (const [name, wanted] of names) this.names.set(name, { ...wanted, ...this.status(name) })
    const fresh = [...this.names.values()].filter((one) => !one.isRenewal && !one.progress)
    if (fresh.length === 0) return
    const budget = this.budget()
    for (const one of fresh) this.names.set(one.name, { ...one, deferral: budget.admit(one) })
  }

  /** The list for the API: the wanted names, and certificates that nothing needs any more. */
  documents(): CertificateDocument[] {
    const left = this.sources.records.list(CERTIFICATE).filter(({ key }) => !this.names.has(key))
    return [
      ...Array.from(this.names.values(), (planned) => {
        const { name, source, certificate, progress, deferral } = planned
        const nextMs = deferral ? deferral.untilMs : Math.max(this.nowMs, dueMs(planned))
        return {
          name,
          state: stateOf(planned),
          source,
          ...validityOf(certificate),
          next_attempt: nextMs === undefined ? undefined : timeText(nextMs),
          explanation_url: progress?.explanationUrl,
          failures: progress?.failures ?? 0,
          last_error: deferral?.reason ?? progress?.error,
        }
      }),
      ...Array.from(left, ({ key: name, value }) => {
        const facts = { state: 'valid', source: 'endpoint', failures: 0 } as const
        return { name, ...facts, ...validityOf(value) }
      }),
    ].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  private status(name: string): NameStatus {
    const { config, records } = this.sources
    const [certificate, progress] = [records.get(CERTIFICATE, name), records.get(PROGRESS, name)]
    return statusOf(config.acme.directory, certificate?.value, progress?.value)
  }

  private budget(): WeeklyBudget {
    const { config, records, tenants } = this.sources
    const all = records.list(PROGRESS)
    const budget = new WeeklyBudget({
      perDomain: config.acme.weeklyBudget,
      isShared: sharedDomains(tenants.all(), config.proxy.publicUrl),
      nameCount: all.length,
      nowMs: this.nowMs,
    })
    for (const { key, value } of all) {
      if (value.directory === config.acme.directory) budget.count(key, value)
    }
    for (const one of this.names.values()) {
      const isFailing = one.source === 'endpoint' && !one.isRenewal && stateOf(one) === 'failing'
      if (isFailing) budget.countFailing(one.tenantId)
    }
    return budget
  }
}

/**
 * Whether the names below a wildcard need certificates of their own: its orders keep failing, and
 * it has no certificate, or one in the last sixth of its lifetime.
 */
function keepsFailing({ certificate, progress }: NameStatus, nowMs: number): boolean {
  if (certificate !== undefined && latestRenewalMs(certificate) > nowMs) return false
  const { failures = 0, retryMs = 0 } = progress ?? {}
  return failures >= WILDCARD_PATIENCE.failures || retryMs > nowMs + WILDCARD_PATIENCE.waitMs
}

/** Returns a function that tells whether several tenants have names below a registered domain. */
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

function stateOf({ isRenewal, progress, deferral }: PlannedName): CertificateState {
  if (deferral !== undefined) return 'deferred'
  if ((progress?.failures ?? 0) > 0) return 'failing'
  return isRenewal ? 'valid' : 'pending'
}

function validityOf(
  certificate: NameStatus['certificate'],
): Pick<CertificateDocument, 'issued' | 'expires'> {
  if (certificate === undefined) return {}
  return { issued: timeText(certificate.notBeforeMs), expires: timeText(certificate.notAfterMs) }
}
