import { NAMES_MAX, type OrderProgress } from '../records.ts'
import { WEEK_MS } from './schedule.ts'
import type { WantedName } from './wanted-names.ts'
import { getRegisteredDomain } from '#io/net/registered-domain.ts'

/**
 * Endpoints may use 90 % of the cluster's limit on certificate host names. The rest is reserved for
 * host names from the configuration.
 */
const ENDPOINT_NAMES_MAX = NAMES_MAX * 0.9

/**
 * The maximum number of failing first orders per tenant, and for all accounts together; further
 * orders are deferred. Each failing order makes 7 attempts in its first hour, so this keeps the
 * total below Let's Encrypt's limit of 300 orders per account in 3 hours.
 */
export const FAILING_NAMES_MAX = 20

/** The fraction of a domain's budget for all accounts, and the fraction of that for one account. */
const ALL_ACCOUNTS_FRACTION = 1 / 2
const ONE_ACCOUNT_FRACTION = 1 / 4
/** Stands in for a tenant ID in the usage keys. No tenant ID contains a space. */
const ALL_ACCOUNTS = 'all accounts'

const FIX_HINT = 'set acme.dns to cover all endpoints with one wildcard certificate'

/** Why the first certificate order for a host name is deferred. */
export interface Deferral {
  readonly reason: string
  /** When the rate limit will next allow the order, if known. */
  readonly retryAtMs?: number | undefined
  /** Set if one account has used up its own quota, which affects nobody else. */
  readonly isAccountQuota?: boolean
}

type Owner = Pick<WantedName, 'tenantId' | 'account'>

interface WeeklyBudgetOptions {
  /** The number of new names allowed per registered domain per week. */
  readonly limitPerDomain: number
  /**
   * Whether several tenants share the domain. If so, each tenant may use at most half of
   * `limitPerDomain`.
   */
  readonly isShared: (domain: string) => boolean
  /** Returns the account whose share a host name belongs to, if any. */
  readonly findAccount: (name: string) => string | undefined
  /** The number of host names that have a stored order state (PROGRESS_RECORD). */
  readonly nameCount: number
  readonly nowMs: number
}

/**
 * Rate-limits certificate orders for new endpoint host names, so that agents cannot exhaust the
 * CA's rate limits. The usage is rebuilt from the stored order states each time, so it is the same
 * on every node and survives restarts. Renewals are exempt.
 */
export class WeeklyBudget {
  private readonly options: WeeklyBudgetOptions
  /**
   * The number of host names admitted in the last 7 days, and the earliest admission time. Tracked
   * for each domain, and within it for each tenant, each account and all accounts together.
   */
  private readonly usage = new Map<string, { count: number; firstMs: number }>()
  private readonly failingCounts = new Map<string, number>()
  /** The host names that each account has ordered, in any week. */
  private readonly namesByAccount = new Map<string, string[]>()
  private nameCount: number

  constructor(options: WeeklyBudgetOptions) {
    this.options = options
    this.nameCount = options.nameCount
  }

  count(name: string, order: Owner & Pick<OrderProgress, 'admittedMs'>): void {
    const { admittedMs } = order
    const { group, account } = this.findOwner(name, order)
    if (account !== undefined) {
      const names = this.namesByAccount.get(account) ?? []
      names.push(name)
      this.namesByAccount.set(account, names)
    }
    if (admittedMs + WEEK_MS <= this.options.nowMs) return
    const domain = getRegisteredDomain(name)
    const keys = [domain, `${domain} ${group}`]
    if (account !== undefined) keys.push(`${domain} ${group} ${account}`)
    for (const key of keys) {
      const { count, firstMs } = this.usage.get(key) ?? { count: 0, firstMs: admittedMs }
      this.usage.set(key, { count: count + 1, firstMs: Math.min(firstMs, admittedMs) })
    }
  }

  /** Lists the host names that have been ordered for the account that owns `name`, if any. */
  listAccountNames(name: string, owner: Owner): readonly string[] {
    return this.namesByAccount.get(this.findOwner(name, owner).account ?? '') ?? []
  }

  /** Records that the first certificate order for a host name is failing. */
  recordFailingOrder(wantedName: WantedName): void {
    const { group } = this.findOwner(wantedName.name, wantedName)
    this.failingCounts.set(group, (this.failingCounts.get(group) ?? 0) + 1)
  }

  /**
   * Counts a host name against the weekly limit, or returns why its order is deferred. Host names
   * from the configuration are always admitted.
   */
  admit({ name, source, tenantId, account }: WantedName): Deferral | undefined {
    const deferral =
      source === 'endpoint' ? this.findDeferral(name, { tenantId, account }) : undefined
    if (deferral !== undefined) return deferral
    this.count(name, { admittedMs: this.options.nowMs, tenantId, account })
    this.nameCount += 1
    return undefined
  }

  /**
   * Returns why the order for a new endpoint host name would be deferred right now. Does not count
   * the name against the limit.
   */
  findDeferral(name: string, owner: Owner): Deferral | undefined {
    const { tenantId } = owner
    const { limitPerDomain, isShared } = this.options
    const domain = getRegisteredDomain(name)
    const { group, account } = this.findOwner(name, owner)
    const checkLimit = (key: string, max: number, limitName: string): Deferral | undefined => {
      const usage = this.usage.get(key)
      if ((usage?.count ?? 0) < max) return undefined
      const reason = `${limitName} of ${max} new names below ${domain} is used up; ${FIX_HINT}`
      return { reason, retryAtMs: usage && usage.firstMs + WEEK_MS }
    }
    if (this.nameCount >= ENDPOINT_NAMES_MAX) {
      return {
        reason: `the cluster has reached its limit of ${ENDPOINT_NAMES_MAX} names; ${FIX_HINT}`,
      }
    }
    if ((this.failingCounts.get(group) ?? 0) >= FAILING_NAMES_MAX) {
      const tenantClause = tenantId === '' ? '' : ` of the tenant ${tenantId}`
      return {
        reason: `the orders for ${FAILING_NAMES_MAX} other new names${tenantClause} are failing`,
      }
    }
    if (account !== undefined) {
      const sharesQuota = Math.floor(limitPerDomain * ALL_ACCOUNTS_FRACTION)
      const accountQuota = Math.ceil(sharesQuota * ONE_ACCOUNT_FRACTION)
      // The narrowest limit comes first, because it is the last to free up.
      const deferral = checkLimit(
        `${domain} ${group} ${account}`,
        accountQuota,
        `account ${account}'s weekly quota`,
      )
      if (deferral !== undefined) return { ...deferral, isAccountQuota: true }
      return (
        checkLimit(`${domain} ${group}`, sharesQuota, "all accounts' weekly quota") ??
        checkLimit(domain, limitPerDomain, 'the weekly budget')
      )
    }
    const tenantQuota =
      tenantId !== '' && isShared(domain) ? Math.ceil(limitPerDomain / 2) : Infinity
    return (
      checkLimit(domain, limitPerDomain, 'the weekly budget') ??
      checkLimit(`${domain} ${tenantId}`, tenantQuota, `the weekly quota of the tenant ${tenantId}`)
    )
  }

  /** Returns whose quotas a host name counts against. Tenants have no accounts. */
  private findOwner(
    name: string,
    { tenantId, account: knownAccount }: Owner,
  ): { group: string; account: string | undefined } {
    const account = tenantId === '' ? (knownAccount ?? this.options.findAccount(name)) : undefined
    return { group: account === undefined ? tenantId : ALL_ACCOUNTS, account }
  }
}
