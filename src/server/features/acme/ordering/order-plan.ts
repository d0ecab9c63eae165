import { parseAccountName } from '#io/auth/tokens/account.ts'
import { getTenantDomains } from '#io/auth/settings.ts'
import { formatTimestamp } from '../../../admin/api/schema.ts'
import type { ListedCertificate, Validity } from '../../../ingress/certificates/certificate-list.ts'
import { LABEL_PLACEHOLDER } from '../../../ingress/hosts/host-settings.ts'
import type { CertificateDocument, CertificateState } from '../certificate-documents.ts'
import { CERTIFICATE_RECORD, PROGRESS_RECORD } from '../records.ts'
import { getOrderDueAtMs, type HostCertificateStatus } from './schedule.ts'
import {
  isWildcard,
  readStatus,
  WantedNames,
  type NameSources,
  type PortName,
} from './wanted-names.ts'
import { WeeklyBudget, type Deferral } from './weekly-budget.ts'
import { getRegisteredDomain } from '#io/net/registered-domain.ts'

/**
 * How many times a host name's first order may fail before a problem is reported. This gives every
 * challenge type a chance.
 */
const FIRST_ORDER_FAILURES_MAX = 2

const FIX_HINT = 'run piko certificate list to see the error for each host name, and fix its cause'

export interface PlannedName extends PortName, HostCertificateStatus {
  /** Set if the host name's first order is deferred by the weekly certificate budget. */
  readonly deferral?: Deferral | undefined
}

/**
 * A snapshot of all host names that need a certificate, with their order status and whether the
 * weekly certificate budget defers them. The plan is derived from the configuration, the endpoints
 * and the records, and has no side effects. A host name only counts against the budget once its
 * order state has been saved.
 */
export class OrderPlan {
  /** The host names that need a certificate. Names from the configuration come first. */
  readonly names = new Map<string, PlannedName>()
  /** The wildcard hosts for which no certificate can be ordered. */
  readonly ineligibleWildcards: readonly string[]
  private readonly ineligibleNames: WantedNames['ineligibleNames']
  private readonly sources: NameSources
  private readonly nowMs: number

  constructor(sources: NameSources, nowMs: number) {
    this.sources = sources
    this.nowMs = nowMs
    const { names, ineligibleNames } = new WantedNames(sources, nowMs).addOnlineEndpoints()
    this.ineligibleNames = ineligibleNames
    this.ineligibleWildcards = [...ineligibleNames.keys()].filter(isWildcard)
    for (const [name, wantedName] of names)
      this.names.set(name, { ...wantedName, ...this.getStatus(name) })
    const newNames = [...this.names.values()].filter(
      (entry) => !entry.isRenewal && !entry.progress && entry.requestId === undefined,
    )
    if (newNames.length === 0) return
    const budget = this.buildBudget()
    for (const entry of newNames)
      this.names.set(entry.name, { ...entry, deferral: budget.admit(entry) })
  }

  /**
   * Builds the certificate list for the admin API: all host names that need a certificate, plus
   * certificates that are no longer needed.
   */
  toDocuments(): CertificateDocument[] {
    const unneededCertificates = this.sources.records
      .list(CERTIFICATE_RECORD)
      .filter(({ key }) => !this.names.has(key) && !this.ineligibleNames.has(key))
    return [
      ...Array.from(this.names.values(), (plannedName) => {
        const { name, source, progress, deferral, revokedMs } = plannedName
        const nextOrderAtMs = deferral
          ? deferral.retryAtMs
          : Math.max(this.nowMs, getOrderDueAtMs(plannedName))
        return {
          name,
          state: getState(plannedName),
          source,
          ...formatValidity(getValidity(plannedName)),
          revoked: revokedMs === undefined ? undefined : formatTimestamp(revokedMs),
          next_attempt: nextOrderAtMs === undefined ? undefined : formatTimestamp(nextOrderAtMs),
          explanation_url: progress?.explanationUrl,
          failures: progress?.failures ?? 0,
          last_error: describeLastError(plannedName),
        }
      }),
      ...Array.from(this.ineligibleNames.values(), ({ name, source, reason }) => {
        const properties = { state: 'ineligible', failures: 0, last_error: reason } as const
        return { name, source, ...properties, ...formatValidity(getValidity(this.getStatus(name))) }
      }),
      ...Array.from(unneededCertificates, ({ key: name }) => {
        const properties = { state: 'valid', source: 'endpoint', failures: 0 } as const
        return { name, ...properties, ...formatValidity(getValidity(this.getStatus(name))) }
      }),
    ].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /**
   * Returns the entries for the node's certificate monitoring. A host name for which no certificate
   * can be ordered is included only if it had a certificate before. Otherwise a listener could
   * trigger an alert just by choosing an invalid name. The same goes for an account's own quota.
   */
  listCertificates(): ListedCertificate[] {
    const plannedCertificates = [...this.names.values()].flatMap((entry) => {
      const { progress, deferral, revokedMs } = entry
      const validity = revokedMs ? { expiresMs: revokedMs, isRevoked: true } : getValidity(entry)
      if (validity === undefined && deferral?.isAccountQuota === true) return []
      const failuresMax = validity === undefined ? FIRST_ORDER_FAILURES_MAX : 0
      const isOrderPending = deferral === undefined && (progress?.failures ?? 0) <= failuresMax
      return toListedCertificate(entry, validity, {
        isOrderPending,
        error: describeLastError(entry),
      })
    })
    const ineligibleEntries = [...this.ineligibleNames.values()].flatMap((entry) => {
      const validity = getValidity(this.getStatus(entry.name))
      return validity
        ? toListedCertificate(entry, validity, { isOrderPending: false, error: entry.reason })
        : []
    })
    return [...plannedCertificates, ...ineligibleEntries]
  }

  private getStatus(name: string): HostCertificateStatus {
    return readStatus(this.sources, name)
  }

  private buildBudget(): WeeklyBudget {
    const budget = loadBudget(this.sources, this.nowMs)
    for (const entry of this.names.values()) {
      const isFirstOrderFailing =
        entry.source === 'endpoint' && !entry.isRenewal && getState(entry) === 'failing'
      if (isFirstOrderFailing) budget.recordFailingOrder(entry)
    }
    return budget
  }
}

/**
 * Builds the weekly certificate budget and fills in its current usage from the stored order
 * records.
 */
export function loadBudget(sources: NameSources, nowMs: number): WeeklyBudget {
  const { config, records, tenants } = sources
  const progressRecords = records.list(PROGRESS_RECORD)
  const budget = new WeeklyBudget({
    limitPerDomain: config.acme.weeklyBudget,
    isShared: createSharedDomainCheck(tenants.all(), config.proxy.publicUrl),
    findAccount: createAccountLookup(config),
    nameCount: progressRecords.length,
    nowMs,
  })
  for (const { key, value } of progressRecords) {
    if (value.directory === config.acme.directory) budget.count(key, value)
  }
  return budget
}

/**
 * Returns a function that finds the account behind a host name. It is used for order records that
 * name no account, such as those of earlier versions.
 */
function createAccountLookup({
  sharing,
  proxy,
}: NameSources['config']): (name: string) => string | undefined {
  if (!sharing.enabled) return () => undefined
  const labelRules = proxy.hosts.filter(({ endpoint }) => endpoint.includes(LABEL_PLACEHOLDER))
  const templates = new Map(labelRules.map(({ host, endpoint }) => [host, endpoint]))
  return (name) => {
    const [label = ''] = name.split('.', 1)
    const template = templates.get(`*${name.slice(label.length)}`) ?? ''
    return (
      parseAccountName(template.replaceAll(LABEL_PLACEHOLDER, label)) ?? parseAccountName(label)
    )
  }
}

/**
 * Returns a function that checks whether a registered domain (eTLD+1) is shared by several tenants.
 */
function createSharedDomainCheck(
  tenants: ReturnType<NameSources['tenants']['all']>,
  publicUrl: string,
): (domain: string) => boolean {
  const publicHosts = publicUrl === '' ? [] : [new URL(publicUrl).hostname]
  const tenantCounts = new Map<string, number>()
  for (const tenantDomains of tenants.map(getTenantDomains)) {
    for (const domain of new Set(
      (tenantDomains.length > 0 ? tenantDomains : publicHosts).map(getRegisteredDomain),
    )) {
      tenantCounts.set(domain, (tenantCounts.get(domain) ?? 0) + 1)
    }
  }
  return (domain) => (tenantCounts.get(domain) ?? 0) > 1
}

function describeLastError({ deferral, progress }: PlannedName): string | undefined {
  if (deferral !== undefined) return deferral.reason
  const { error, missingRecord, isLimited } = progress ?? {}
  if (missingRecord === undefined || isLimited === true) return error
  return `the nodes find no ${missingRecord}, and will retry when it appears; ${error}`
}

function getState({ isRenewal, progress, deferral, revokedMs }: PlannedName): CertificateState {
  if (deferral !== undefined) return 'deferred'
  if ((progress?.failures ?? 0) > 0) return 'failing'
  return isRenewal && revokedMs === undefined ? 'valid' : 'pending'
}

/**
 * Returns the certificate's validity period. After expiry the certificate record is gone, so the
 * expiry time is taken from the order state.
 */
function getValidity({ certificate, progress }: HostCertificateStatus): Validity | undefined {
  if (certificate) return { startsMs: certificate.notBeforeMs, expiresMs: certificate.notAfterMs }
  return progress && progress.replacesMs > 0 ? { expiresMs: progress.replacesMs } : undefined
}

function formatValidity(
  validity: Validity | undefined,
): Pick<CertificateDocument, 'issued' | 'expires'> {
  if (validity === undefined) return {}
  const { startsMs: notBeforeMs, expiresMs } = validity
  return {
    ...(notBeforeMs !== undefined && { issued: formatTimestamp(notBeforeMs) }),
    expires: formatTimestamp(expiresMs),
  }
}

function toListedCertificate(
  { port, name, source, tenantId }: PortName,
  validity: Validity | undefined,
  orderStatus: { readonly isOrderPending: boolean; readonly error: string | undefined },
): ListedCertificate {
  const automaticInfo = {
    source: 'acme',
    name,
    tenantId,
    isConfigured: source === 'settings',
    ...orderStatus,
  }
  return { port, automatic: automaticInfo, validity, fixHint: FIX_HINT }
}
