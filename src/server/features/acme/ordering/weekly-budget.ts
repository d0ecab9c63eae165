import { NAMES_MAX, type Progress } from '../records.ts'
import { WEEK_MS } from './schedule.ts'
import type { WantedName } from './wanted-names.ts'

/** Endpoints leave a tenth of the records to the names of the settings. */
const ENDPOINT_NAMES_MAX = NAMES_MAX * 0.9

/**
 * A tenant with so many names that fail gets no further ones. With 7 attempts for each in its first
 * hour, they stay below the 300 orders in 3 hours that Let's Encrypt allows an account.
 */
export const FAILING_NAMES_MAX = 20

const REMEDY = 'a wildcard certificate serves all endpoints: set acme.dns'

/** Why a name gets no first order now. */
export interface Deferral {
  readonly reason: string
  /** When a place becomes free, if that is known. */
  readonly untilMs?: number | undefined
}

export interface WeeklyBudgetOptions {
  readonly perDomain: number
  /** With several tenants, none gets more than half of a domain that they share. */
  readonly isShared: (domain: string) => boolean
  /** How many names have records. */
  readonly nameCount: number
  readonly nowMs: number
}

/**
 * Decides which new names of endpoints are ordered. It is filled from the records for each
 * decision, so restarts and other nodes count alike. Renewals never ask it.
 */
export class WeeklyBudget {
  private readonly options: WeeklyBudgetOptions
  /** By domain, and by domain and tenant: how many names, and when the first was admitted. */
  private readonly spent = new Map<string, { count: number; firstMs: number }>()
  private readonly failing = new Map<string, number>()
  private nameCount: number

  constructor(options: WeeklyBudgetOptions) {
    this.options = options
    this.nameCount = options.nameCount
  }

  count(name: string, { admittedMs, tenantId }: Pick<Progress, 'admittedMs' | 'tenantId'>): void {
    if (admittedMs + WEEK_MS <= this.options.nowMs) return
    const domain = registeredDomain(name)
    for (const key of [domain, `${domain} ${tenantId}`]) {
      const { count, firstMs } = this.spent.get(key) ?? { count: 0, firstMs: admittedMs }
      this.spent.set(key, { count: count + 1, firstMs: Math.min(firstMs, admittedMs) })
    }
  }

  /** A name of an endpoint that is online has no certificate, and its last order failed. */
  countFailing(tenantId: string): void {
    this.failing.set(tenantId, (this.failing.get(tenantId) ?? 0) + 1)
  }

  /** Gives the name a place, or says why there is none. Names of the settings always get one. */
  admit({ name, source, tenantId }: WantedName): Deferral | undefined {
    const deferral = source === 'endpoint' ? this.deferralOf(name, tenantId) : undefined
    if (deferral !== undefined) return deferral
    this.count(name, { admittedMs: this.options.nowMs, tenantId })
    this.nameCount += 1
    return undefined
  }

  private deferralOf(name: string, tenantId: string): Deferral | undefined {
    const { perDomain, isShared } = this.options
    const domain = registeredDomain(name)
    const usedUp = (key: string, max: number, what: string): Deferral | undefined => {
      const spent = this.spent.get(key)
      if ((spent?.count ?? 0) < max) return undefined
      const reason = `${what} of ${max} new names below ${domain} is used up; ${REMEDY}`
      return { reason, untilMs: spent && spent.firstMs + WEEK_MS }
    }
    if (this.nameCount >= ENDPOINT_NAMES_MAX) {
      return { reason: `the cluster has ${ENDPOINT_NAMES_MAX} names; ${REMEDY}` }
    }
    if ((this.failing.get(tenantId) ?? 0) >= FAILING_NAMES_MAX) {
      const whose = tenantId === '' ? '' : ` of the tenant ${tenantId}`
      return { reason: `the orders of ${FAILING_NAMES_MAX} other new names${whose} fail` }
    }
    const share = tenantId !== '' && isShared(domain) ? Math.ceil(perDomain / 2) : Infinity
    return (
      usedUp(domain, perDomain, 'the weekly budget') ??
      usedUp(`${domain} ${tenantId}`, share, `the weekly share of the tenant ${tenantId}`)
    )
  }
}

/**
 * The domain by which authorities count: `example.com`, `example.co.uk`. Without the public suffix
 * list it is sometimes too short, and domains then share a budget.
 */
export function registeredDomain(name: string): string {
  const labels = /\.(co|com|org|net|ac|edu|gov|ne|or)\.[a-z]{2}$/.test(name) ? 3 : 2
  return name.split('.').slice(-labels).join('.')
}
