import type { Logger } from '../../log/logger.ts'
import type { IssuerConfig } from '../issuer-settings.ts'
import type { AuthConfig } from '../settings.ts'
import { getJwksOrMetadataUrl } from './issuer-keys.ts'
import { getIssuerVariants } from './issuer-metadata.ts'
import type { KeySource } from './key-source.ts'
import { hasFixedKeys } from './key-sources.ts'

/** The keys with which a port or tenant verifies its own tokens, or those of one of its issuers. */
export interface KeyHolder {
  /** The port, such as `upstream`, or `tenant acme`. */
  readonly owner: string
  /** Undefined for a port. */
  readonly tenantId: string | undefined
  readonly config: AuthConfig | IssuerConfig
  readonly source: KeySource
}

/** What a holder is indexed under, and the version of its source at that time. */
interface IndexEntry {
  readonly keyIds: readonly string[]
  readonly version: number
}

/** The limit on remembered keys, which exceeds what all ports and tenants can have at once. */
const PAST_KEYS_MAX = 400_000

/**
 * Finds the ports and tenants that accept each other's tokens, because they share a key and require
 * no different audience or issuer.
 */
export class KeySharing {
  private readonly logger: Logger
  private readonly holdersByOwner = new Map<string, readonly KeyHolder[]>()
  /** The holders of each key fingerprint and key set URL. Issuers are not included. */
  private readonly holdersByKey = new Map<string, KeyHolder[]>()
  private readonly entries = new Map<KeyHolder, IndexEntry>()
  /** The holders whose keys come from a file or a key set, and can change. */
  private readonly changeableHolders = new Set<KeyHolder>()
  /**
   * The keys that others have ever used for tokens that the admin port would accept, oldest first.
   * They are kept for the life of the process, because those tokens may still be valid.
   */
  private readonly pastKeys = new Set<string>()
  private isAdminKeySetShared = false
  private lastWarnedOwners = ''
  /** The result of `listSharedKeys`, until the next change. */
  private sharedKeys: readonly (readonly KeyHolder[])[] | undefined

  constructor(logger: Logger) {
    this.logger = logger
  }

  /** Replaces the keys of these ports or tenants. The admin port must be set before the others. */
  set(holdersByOwner: Iterable<readonly [owner: string, readonly KeyHolder[]]>): void {
    const added: KeyHolder[] = []
    for (const [owner, holders] of holdersByOwner) {
      for (const holder of this.holdersByOwner.get(owner) ?? []) this.unindex(holder)
      if (holders.length === 0) this.holdersByOwner.delete(owner)
      else this.holdersByOwner.set(owner, holders)
      added.push(...holders)
    }
    for (const holder of added) this.index(holder)
    this.warnIfAdminKeyShared(added)
  }

  /** Indexes the key files and key sets that have changed. */
  update(): void {
    const changed = [...this.changeableHolders].filter(
      (holder) => this.entries.get(holder)?.version !== holder.source.version,
    )
    for (const holder of changed) {
      this.unindex(holder)
      this.index(holder)
    }
    if (changed.length > 0) this.warnIfAdminKeyShared([...this.entries.keys()])
  }

  /** Whether an admin token with this key may have been issued for another port or a tenant. */
  isAdminKeyShared(fingerprint: string): boolean {
    this.update()
    return this.isAdminKeySetShared || this.pastKeys.has(fingerprint)
  }

  /** Returns a tenant and the holders that accept its tokens, or nothing if there are none. */
  findSharers(owner: string): readonly KeyHolder[] {
    for (const holder of this.holdersByOwner.get(owner) ?? []) {
      for (const keyId of this.entries.get(holder)?.keyIds ?? []) {
        const sharers = filterSharers(this.holdersByKey.get(keyId) ?? [], holder)
        if (sharers.length > 1) return sharers
      }
    }
    return []
  }

  /** Returns, for each key that a tenant shares, holders that accept the same tokens. */
  listSharedKeys(): readonly (readonly KeyHolder[])[] {
    this.sharedKeys ??= [...this.holdersByKey.values()].flatMap((holders) => {
      const tenant = holders.length > 1 ? findSharingTenant(holders) : undefined
      return tenant === undefined ? [] : [filterSharers(holders, tenant)]
    })
    return this.sharedKeys
  }

  private get admin(): KeyHolder | undefined {
    return this.holdersByOwner.get('admin')?.find(({ config }) => 'jwks' in config)
  }

  private index(holder: KeyHolder): void {
    const { config, source } = holder
    const { admin } = this
    if (admin !== undefined && couldPassAsAdmin(holder, admin)) {
      this.isAdminKeySetShared ||= useSameKeySet(admin, holder)
      for (const { fingerprint } of source.keys) this.rememberKey(fingerprint, admin)
    }
    // Mappings tell an issuer's tokens apart, so tenants can safely have the same issuer.
    const keyIds = 'jwks' in config ? listKeyIds(config, source) : []
    for (const keyId of keyIds) {
      if (this.holdersByKey.get(keyId)?.push(holder) === undefined)
        this.holdersByKey.set(keyId, [holder])
    }
    this.entries.set(holder, { keyIds, version: source.version })
    if (!('jwks' in config && hasFixedKeys(config))) this.changeableHolders.add(holder)
    this.sharedKeys = undefined
  }

  private unindex(holder: KeyHolder): void {
    for (const keyId of this.entries.get(holder)?.keyIds ?? []) {
      const holders = this.holdersByKey.get(keyId) as KeyHolder[]
      holders.splice(holders.indexOf(holder), 1)
      if (holders.length === 0) this.holdersByKey.delete(keyId)
    }
    this.entries.delete(holder)
    this.changeableHolders.delete(holder)
    this.sharedKeys = undefined
  }

  private rememberKey(fingerprint: string, admin: KeyHolder): void {
    this.pastKeys.delete(fingerprint)
    this.pastKeys.add(fingerprint)
    if (this.pastKeys.size <= PAST_KEYS_MAX) return
    for (const oldest of this.pastKeys)
      if (!hasKey(admin, oldest)) return void this.pastKeys.delete(oldest)
  }

  private warnIfAdminKeyShared(holders: readonly KeyHolder[]): void {
    const { admin } = this
    if (admin === undefined) return
    const sharesKey = (holder: KeyHolder): boolean =>
      useSameKeySet(admin, holder) ||
      holder.source.keys.some(({ fingerprint }) => hasKey(admin, fingerprint))
    const owners = holders
      .filter((holder) => couldPassAsAdmin(holder, admin) && sharesKey(holder))
      .map(({ owner }) => owner)
      .join(', ')
    if (owners === '' || owners === this.lastWarnedOwners) return
    this.lastWarnedOwners = owners
    this.logger.warn('admin keys are shared; tokens need the claim piko.admin on the admin port', {
      'shared-with': owners,
    })
  }
}

function listKeyIds({ jwks }: AuthConfig, { keys }: KeySource): string[] {
  const fingerprints = new Set(keys.map(({ fingerprint }) => fingerprint))
  return [...fingerprints, ...(jwks.endpoint === '' ? [] : [new URL(jwks.endpoint).href])]
}

function hasKey({ source }: KeyHolder, fingerprint: string): boolean {
  return source.keys.some((key) => key.fingerprint === fingerprint)
}

function couldPassAsAdmin(holder: KeyHolder, admin: KeyHolder): boolean {
  return holder.owner !== admin.owner && requireSameClaims(admin, holder)
}

function filterSharers(holders: readonly KeyHolder[], holder: KeyHolder): KeyHolder[] {
  return holders.filter((other) => requireSameClaims(holder, other))
}

/** Whether one token can have the audience and issuer that both require. */
function requireSameClaims({ config }: KeyHolder, { config: other }: KeyHolder): boolean {
  const overlap = (a: string, b: string): boolean => a === '' || b === '' || a === b
  const issuers = 'jwks' in other ? [other.issuer] : getIssuerVariants(other.issuer)
  return (
    overlap(config.audience, other.audience) &&
    issuers.some((issuer) => overlap(config.issuer, issuer))
  )
}

/**
 * Finds a tenant whose tokens another holder of the same key accepts. Thousands of tenants may have
 * one provider's keys, so this counts holders by audience and issuer instead of comparing pairs.
 */
function findSharingTenant(holders: readonly KeyHolder[]): KeyHolder | undefined {
  const counts = new Map<string, number>()
  const combine = (audiences: readonly unknown[], issuers: readonly unknown[]): string[] =>
    audiences.flatMap((audience) => issuers.map((issuer) => JSON.stringify([audience, issuer])))
  // Each holder also counts under null, which stands for any value.
  for (const { config } of holders) {
    for (const pair of combine([config.audience, null], [config.issuer, null]))
      counts.set(pair, (counts.get(pair) ?? 0) + 1)
  }
  const overlapping = (value: string) => (value === '' ? [null] : [value, ''])
  return holders.find(({ tenantId, config }) => {
    const pairs = combine(overlapping(config.audience), overlapping(config.issuer))
    return tenantId !== undefined && pairs.reduce((n, pair) => n + (counts.get(pair) ?? 0), 0) > 1
  })
}

/**
 * Whether a holder has the admin port's key set. All admin keys then count as shared, even if the
 * two copies were loaded at different times. A key set located through OIDC discovery is assumed to
 * match any key set URL on the issuer's origin.
 */
function useSameKeySet(admin: KeyHolder, { config: other }: KeyHolder): boolean {
  const { endpoint } = (admin.config as AuthConfig).jwks
  if (endpoint === '') return false
  const { href, origin } = new URL(endpoint)
  if ('jwks' in other)
    return other.jwks.endpoint !== '' && new URL(other.jwks.endpoint).href === href
  return other.jwksUrl === ''
    ? getJwksOrMetadataUrl(other).origin === origin
    : getJwksOrMetadataUrl(other).href === href
}
