import { AllowList, getAllowEntryExpiry, intersectAllowEntries } from '#io/net/limits/allow-list.ts'
import type { HostPort } from '#std/host-port.ts'

/** An additional allowlist that a target must pass. */
export interface AllowLimit {
  /** Names the limit in the log. */
  readonly source: string
  readonly allow: readonly string[]
}

/**
 * A listener's allowlist combined with its limits, as of the time of construction. See AllowList
 * for the methods.
 */
export class LimitedAllowlist {
  /** The effective entries, for display. */
  readonly entries: readonly string[]
  /** The entries of any of the lists that have expired. */
  readonly expiredEntries: ReadonlySet<string>
  /** When the next entry expires (Unix time in ms), which makes this object stale. */
  readonly nextExpiryAtMs: number
  private readonly own: AllowList
  private readonly limits: readonly { readonly source: string; readonly list: AllowList }[]
  private readonly lists: readonly AllowList[]

  constructor(allow: readonly string[], limits: readonly AllowLimit[] = []) {
    const nowMs = Date.now()
    const isActive = (entry: string): boolean => nowMs < getAllowEntryExpiry(entry)
    const allEntries = [...allow, ...limits.flatMap((limit) => limit.allow)]
    this.expiredEntries = new Set(allEntries.filter((entry) => !isActive(entry)))
    this.nextExpiryAtMs = allEntries
      .filter(isActive)
      .reduce((atMs, entry) => Math.min(atMs, getAllowEntryExpiry(entry)), Infinity)
    this.entries = limits
      .reduce((rest, limit) => intersectAllowEntries(rest, limit.allow), allow)
      .filter(isActive)
    this.own = new AllowList(allow, nowMs)
    this.limits = limits.map((limit) => ({
      source: limit.source,
      list: new AllowList(limit.allow, nowMs),
    }))
    this.lists = [this.own, ...this.limits.map(({ list }) => list)]
  }

  matches(target: HostPort): boolean {
    return this.lists.every((list) => list.matches(target))
  }

  matchesExactly(target: HostPort): boolean {
    return this.lists.some((list) => list.matchesExactly(target))
  }

  mayPermit(target: HostPort): boolean {
    return this.lists.every((list) => list.mayPermit(target))
  }

  permits(target: HostPort, address: string): boolean {
    return this.lists.every((list) => list.permits(target, address))
  }

  /**
   * Returns the source of the limit that denied a target, or undefined if the listener's own
   * allowlist denies it too. `addresses` is empty if the name was not resolved.
   */
  findDenyingLimit(target: HostPort, addresses: readonly string[]): string | undefined {
    const { own, limits } = this
    if (addresses.length === 0 && own.mayPermit(target))
      return limits.find(({ list }) => !list.mayPermit(target))?.source
    const address = addresses.find((candidate) => own.permits(target, candidate))
    if (address === undefined) return undefined
    return limits.find(({ list }) => !list.permits(target, address))?.source
  }
}
