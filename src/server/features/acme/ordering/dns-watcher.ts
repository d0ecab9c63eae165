import type { ServerConfig } from '../../../settings.ts'
import { DnsSnapshot, type DnsObservation } from '../dns/dns-snapshot.ts'
import { getDelegation } from '../settings.ts'
import { shouldWatchDns } from './dns-retry.ts'
import type { OrderPlan, PlannedName } from './order-plan.ts'
import { getChallengeTypes, isWildcard } from './wanted-names.ts'

/** The polling interval. The slow one applies once all names have failed for about an hour. */
const POLL = { intervalMs: 10_000, slowIntervalMs: 60_000, slowAfterFailures: 6 } as const
/** How many host names, and how many wildcards, one round looks up. Further names take turns. */
const BATCH_SIZE = 32

/** Polls DNS for the names whose validation has failed. Sends no queries while there are none. */
export class DnsWatcher {
  /** The results of the last round, by name. */
  observations: ReadonlyMap<string, DnsObservation | undefined> = new Map()
  /** When the last round ended, or Infinity while one is running. */
  private lastRoundMs = -Infinity
  private round = 0

  /** Runs a round of lookups if one is due. */
  async poll(plan: OrderPlan, config: ServerConfig): Promise<void> {
    const failing = [...plan.names.values()].filter(shouldWatchDns)
    const isSlow = failing.every(
      ({ progress }) => (progress?.failures ?? 0) >= POLL.slowAfterFailures,
    )
    if (performance.now() < this.lastRoundMs + (isSlow ? POLL.slowIntervalMs : POLL.intervalMs))
      return
    const observations = new Map<string, DnsObservation | undefined>()
    this.lastRoundMs = Infinity
    try {
      // Wildcards come last, and all results are published together. A change is thus never seen
      // for an endpoint's name before it is seen for the wildcard, which suspends the fallback.
      for (const wildcards of [false, true]) {
        const batch = this.selectBatch(failing.filter(({ name }) => isWildcard(name) === wildcards))
        if (batch.length === 0) continue
        const dns = new DnsSnapshot(config.acme.resolver)
        await Promise.all(
          batch.map(async ({ name }) => observations.set(name, await observe(dns, config, name))),
        )
      }
    } finally {
      this.observations = observations
      this.lastRoundMs = failing.length === 0 ? -Infinity : performance.now()
      this.round++
    }
  }

  private selectBatch(names: readonly PlannedName[]): PlannedName[] {
    const batchCount = Math.ceil(names.length / BATCH_SIZE)
    return names.filter((_, index) => index % batchCount === this.round % batchCount)
  }
}

/** Returns undefined for a name that depends only on TXT records, which Piko creates itself. */
async function observe(
  dns: DnsSnapshot,
  config: ServerConfig,
  name: string,
): Promise<DnsObservation | undefined> {
  if (!isWildcard(name) && getChallengeTypes(config, name).some((type) => type !== 'dns-01'))
    return dns.observeHost(name)
  const delegation = getDelegation(config)
  return delegation && dns.observeDelegation(name.replace(/^\*\./, ''), delegation.nameServer)
}
