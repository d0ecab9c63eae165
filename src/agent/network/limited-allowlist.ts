import { AllowList, intersectAllowEntries } from '../../net/limits/allow-list.ts'
import type { HostPort } from '../../std/host-port.ts'

/** An additional allowlist that a target must pass. */
export interface AllowLimit {
  /** Names the limit in the log. */
  readonly source: string
  readonly allow: readonly string[]
}

/** A listener's allowlist combined with its limits. See AllowList for the methods. */
export class LimitedAllowlist {
  /** The effective entries, for display. */
  readonly entries: readonly string[]
  private readonly own: AllowList
  private readonly limits: readonly { readonly source: string; readonly list: AllowList }[]
  private readonly lists: readonly AllowList[]

  constructor(allow: readonly string[], limits: readonly AllowLimit[] = []) {
    this.entries = limits.reduce((rest, limit) => intersectAllowEntries(rest, limit.allow), allow)
    this.own = new AllowList(allow)
    this.limits = limits.map((limit) => ({
      source: limit.source,
      list: new AllowList(limit.allow),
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
