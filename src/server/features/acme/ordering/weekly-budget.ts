import { NAMES_MAX, type Progress } from '../records.ts'
import { WEEK_MS } from './schedule.ts'
import type { WantedName } from './wanted-names.ts'

/** Names of endpoints may fill 90 % of the records. The rest is for the names of the settings. */
const ENDPOINT_NAMES_MAX = NAMES_MAX * 0.9

/**
 * A tenant with this many failing new names gets no further ones. Each name has 7 attempts in its
 * first hour, so together they stay below Let's Encrypt's 300 orders in 3 hours for an account.
 */
export const FAILING_NAMES_MAX = 20

const REMEDY = 'a wildcard certificate serves all endpoints: set acme.dns'

/** Why the first order for a name has to wait. */
export interface Deferral {
  readonly reason: string
  /** When a place in the budget becomes free, if that is known. */
  readonly untilMs?: number | undefined
}

interface WeeklyBudgetOptions {
  /** How many new names each registered domain gets within a week. */
  readonly perDomain: number
  /**
   * Whether several tenants share the domain. Each of them then gets at most half of its budget.
   */
  readonly isShared: (domain: string) => boolean
  /** How many names have a PROGRESS record. */
  readonly nameCount: number
  readonly nowMs: number
}

/**
 * Decides which new names of endpoints may be ordered, so that agents cannot use up the authority's
 * rate limits. Each plan fills a new budget from the PROGRESS records, so the count is the same on
 * every node and after a restart. Renewals do not need a place.
 */
export class WeeklyBudget {
  private readonly options: WeeklyBudgetOptions
  /** The names of the last 7 days, by domain and by domain and tenant, with the earliest time. */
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

  /** Counts a name of one of the tenant's endpoints whose first order keeps failing. */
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

  /** Why a new name of an endpoint would get no place now. */
  deferralOf(name: string, tenantId: string): Deferral | undefined {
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
 * The domain by which authorities count certificates: `example.com`, `example.co.uk`. Piko has no
 * public suffix list, so the result may be too short. Unrelated domains then share one budget.
 */
export function registeredDomain(name: string): string {
  const labels = /\.(co|com|org|net|ac|edu|gov|ne|or)\.[a-z]{2}$/.test(name) ? 3 : 2
  return name.split('.').slice(-labels).join('.')
}
