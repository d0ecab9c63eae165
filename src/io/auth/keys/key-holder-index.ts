import type { KeySource } from './key-source.ts'
import type { AuthConfig } from '../settings.ts'

/** A tenant or port that verifies tokens with keys of its own. */
export interface KeyHolder {
  readonly kind: 'tenant' | 'port'
  /** The tenant's id, or the name of the port's auth section. */
  readonly name: string
  readonly auth: Pick<AuthConfig, 'audience' | 'issuer'> & {
    readonly jwks: Pick<AuthConfig['jwks'], 'endpoint'>
  }
  readonly source: Pick<KeySource, 'keys' | 'version'>
  /** Whether the keys never change. */
  readonly isFixed: boolean
}

/** The tenants and ports that accept the same tokens because they share a key. */
export interface SharedKey {
  /** Up to NAMES_MAX of the tenants, sorted. */
  readonly tenantIds: readonly string[]
  readonly tenantCount: number
  readonly ports: readonly string[]
}

const NAMES_MAX = 5

/** Stands for every audience or issuer in a bucket name. */
const ANY = null

/**
 * Finds the tenants that share a key with another tenant or with a port. A key does not count as
 * shared between holders that require different audiences or issuers. `auth.issuers` is not
 * compared, because mappings tell an issuer's tokens apart.
 *
 * Holders are indexed by key, so the cost of a change or query does not grow with their number.
 */
export class KeyHolderIndex {
  private readonly holders = new Map<string, KeyHolder>()
  private readonly keyIds = new Map<KeyHolder, readonly string[]>()
  /** The holders of each key. Most keys have only one, which needs no group. */
  private readonly index = new Map<string, KeyHolder | KeyGroup>()
  private readonly groupsWithSuspects = new Set<KeyGroup>()
  /** The key files and key sets, with the version that is indexed. */
  private readonly sources = new Map<
    KeyHolder['source'],
    { version: number; readonly holders: Set<KeyHolder> }
  >()

  /** Adds a holder, or replaces the one with the same kind and name. */
  set(holder: KeyHolder): void {
    const { kind, name, source, isFixed } = holder
    this.delete(kind, name)
    this.holders.set(`${kind} ${name}`, holder)
    if (!isFixed) {
      const entry = this.sources.get(source) ?? { version: source.version, holders: new Set() }
      entry.holders.add(holder)
      this.sources.set(source, entry)
    }
    this.reindex(holder)
  }

  delete(kind: KeyHolder['kind'], name: string): void {
    const holder = this.holders.get(`${kind} ${name}`)
    if (holder === undefined) return
    this.holders.delete(`${kind} ${name}`)
    this.unindex(holder)
    const wasFirst = this.getFirstHolder(holder.source) === holder
    this.sources.get(holder.source)?.holders.delete(holder)
    if (!wasFirst) return
    const successor = this.getFirstHolder(holder.source)
    if (successor === undefined) this.sources.delete(holder.source)
    else this.reindex(successor)
  }

  /** Returns a key that this tenant shares, if any. */
  find(tenantId: string): SharedKey | undefined {
    const holder = this.holders.get(`tenant ${tenantId}`)
    if (holder === undefined) return undefined
    for (const keyId of this.keyIds.get(holder) ?? []) {
      const group = this.index.get(keyId)
      const sharedKey = group instanceof KeyGroup ? group.describe(holder) : undefined
      if (sharedKey !== undefined) return sharedKey
    }
    return undefined
  }

  /** Yields one entry per shared key, after indexing the key files and key sets that changed. */
  *list(): Generator<SharedKey> {
    for (const [source, entry] of this.sources) {
      if (entry.version === source.version) continue
      entry.version = source.version
      this.reindex(this.getFirstHolder(source) as KeyHolder)
    }
    for (const group of this.groupsWithSuspects) {
      const sharedKey = group.findConflict()
      if (sharedKey === undefined) this.groupsWithSuspects.delete(group)
      else yield sharedKey
    }
  }

  private getFirstHolder(source: KeyHolder['source']): KeyHolder | undefined {
    return this.sources.get(source)?.holders.values().next().value
  }

  /**
   * Indexes a holder under its key set's URL and its keys' fingerprints. Of the holders of one key
   * set, only the first is indexed by fingerprint. The URL already relates the others to it.
   */
  private reindex(holder: KeyHolder): void {
    const { auth, source, isFixed } = holder
    this.unindex(holder)
    const keys = isFixed || this.getFirstHolder(source) === holder ? source.keys : []
    const keyIds = new Set(keys.map(({ fingerprint }) => fingerprint))
    if (auth.jwks.endpoint !== '') keyIds.add(new URL(auth.jwks.endpoint).href)
    this.keyIds.set(holder, [...keyIds])
    for (const keyId of keyIds) {
      const existing = this.index.get(keyId)
      if (existing === undefined) {
        this.index.set(keyId, holder)
        continue
      }
      const group = existing instanceof KeyGroup ? existing : new KeyGroup(existing)
      this.index.set(keyId, group)
      if (group.add(holder)) this.groupsWithSuspects.add(group)
    }
  }

  private unindex(holder: KeyHolder): void {
    for (const keyId of this.keyIds.get(holder) ?? []) {
      const group = this.index.get(keyId)
      if (group instanceof KeyGroup) {
        group.delete(holder)
        if (!group.isEmpty) continue
        this.groupsWithSuspects.delete(group)
      }
      this.index.delete(keyId)
    }
    this.keyIds.delete(holder)
  }
}

/** The holders of one key. */
class KeyGroup {
  private readonly ports = new Set<KeyHolder>()
  /** The tenants by audience and issuer. Each is also listed under ANY for either or both. */
  private readonly buckets = new Map<string, Set<KeyHolder>>()
  /** The holders that had a conflict when they were added. Every conflict involves one of them. */
  private readonly suspects = new Set<KeyHolder>()

  constructor(first: KeyHolder) {
    this.add(first)
  }

  get isEmpty(): boolean {
    return this.ports.size + this.buckets.size === 0
  }

  /** Adds a holder, and returns whether it has a conflict. */
  add(holder: KeyHolder): boolean {
    if (holder.kind === 'port') this.ports.add(holder)
    for (const name of listOwnBuckets(holder))
      this.buckets.set(name, (this.buckets.get(name) ?? new Set()).add(holder))
    const hasConflict = this.describe(holder) !== undefined
    if (hasConflict) this.suspects.add(holder)
    return hasConflict
  }

  delete(holder: KeyHolder): void {
    this.ports.delete(holder)
    this.suspects.delete(holder)
    for (const name of listOwnBuckets(holder)) {
      const bucket = this.buckets.get(name)
      bucket?.delete(holder)
      if (bucket?.size === 0) this.buckets.delete(name)
    }
  }

  findConflict(): SharedKey | undefined {
    for (const suspect of this.suspects) {
      const sharedKey = this.describe(suspect)
      if (sharedKey !== undefined) return sharedKey
      this.suspects.delete(suspect)
    }
    return undefined
  }

  /** Returns the holder and those that accept its tokens, or undefined if it has no conflict. */
  describe(holder: KeyHolder): SharedKey | undefined {
    const { audience, issuer } = holder.auth
    const matching = (value: string) => (value === '' ? [ANY] : [value, ''])
    const buckets = toBucketNames(matching(audience), matching(issuer)).flatMap(
      (name) => this.buckets.get(name) ?? [],
    )
    const overlap = (a: string, b: string) => a === '' || b === '' || a === b
    const ports = [...this.ports]
      .filter(({ auth }) => overlap(auth.audience, audience) && overlap(auth.issuer, issuer))
      .map(({ name }) => name)
    const tenantCount = buckets.reduce((sum, { size }) => sum + size, 0)
    if (tenantCount === 0 || tenantCount + ports.length < 2) return undefined
    const tenantIds: string[] = []
    for (const bucket of buckets) {
      for (const { name } of bucket) {
        if (tenantIds.length === NAMES_MAX) break
        tenantIds.push(name)
      }
    }
    return { tenantIds: tenantIds.sort(), tenantCount, ports: ports.sort() }
  }
}

function listOwnBuckets({ kind, auth: { audience, issuer } }: KeyHolder): string[] {
  return kind === 'port' ? [] : toBucketNames([audience, ANY], [issuer, ANY])
}

function toBucketNames(
  audiences: readonly (string | typeof ANY)[],
  issuers: readonly (string | typeof ANY)[],
): string[] {
  return audiences.flatMap((audience) => issuers.map((iss) => JSON.stringify([audience, iss])))
}
