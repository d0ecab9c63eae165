import { BoundedMap } from '#std/bounded-map.ts'
import type { KeySource } from './key-source.ts'

/** Ties a grant to the key that verified its token. */
export interface KeyLease {
  /** True once the operator has removed the key. It stays true even if the key is added again. */
  readonly isWithdrawn: boolean
  /** Whether a port trusts the key, as opposed to one tenant. */
  readonly isPortKey: boolean
}

/**
 * How long a key file must stay unchanged before it counts as completely written. It is also the
 * time that a tenant's new key set (JWKS) has to load.
 */
export const KEY_SETTLE_MS = 2_000

/** A lease that is evicted from the table is withdrawn by the operator's next change. */
const LEASES_MAX = 1_000

/** The keys of one auth section or issuer, and the settings that say whose keys they are. */
export interface TrustedKeys {
  readonly source: Pick<KeySource, 'keys'>
  /** The required `iss` claim, or empty. */
  readonly issuer: string
  /** The URL of a key set. Empty for static keys. */
  readonly url: string
}

/**
 * Decides when the grants that one auth section or issuer has admitted lose their access. Only an
 * operator's change withdraws a key: a key that disappears from a remote key set verifies no new
 * token, but keeps its lease. An instance outlives the verifiers of a tenant that is updated.
 */
export class KeyTrust {
  readonly isPortKey: boolean
  private readonly onWithdrawn: () => void
  private readonly leases = new BoundedMap<string, Lease>(LEASES_MAX)
  private current: TrustedKeys
  private settleTimer: NodeJS.Timeout | undefined
  /** Counts the operator's changes. A lease is valid while it has the current generation. */
  generation = 0

  constructor(keys: TrustedKeys, onWithdrawn: () => void, isPortKey: boolean) {
    this.current = keys
    this.isPortKey = isPortKey
    this.onWithdrawn = onWithdrawn
  }

  get source(): TrustedKeys['source'] {
    return this.current.source
  }

  getLease(fingerprint: string): KeyLease {
    const lease = this.leases.get(fingerprint) ?? new Lease(this)
    this.leases.set(fingerprint, lease)
    return lease
  }

  /** Switches to a tenant's updated settings, and withdraws what they no longer trust. */
  update(next: TrustedKeys): void {
    const { issuer, url } = this.current
    this.current = next
    if (issuer !== '' && next.issuer !== '' && issuer !== next.issuer) return this.withdrawAll()
    if (next.url === '') return this.withdrawMissingKeys()
    if (next.url === url) return
    clearTimeout(this.settleTimer)
    this.settleTimer = setTimeout(() => this.withdrawMissingKeys(), KEY_SETTLE_MS).unref()
  }

  /** Withdraws the keys that the source no longer has. */
  withdrawMissingKeys(): void {
    this.withdrawExcept(new Set(this.source.keys.map(({ fingerprint }) => fingerprint)))
  }

  withdrawAll(): void {
    this.withdrawExcept(new Set())
  }

  private withdrawExcept(fingerprints: ReadonlySet<string>): void {
    clearTimeout(this.settleTimer)
    const leaseCount = this.leases.size
    this.generation += 1
    for (const [fingerprint, lease] of this.leases) {
      if (fingerprints.has(fingerprint)) lease.generation = this.generation
      else this.leases.delete(fingerprint)
    }
    if (this.leases.size < leaseCount || leaseCount === LEASES_MAX) this.onWithdrawn()
  }
}

class Lease implements KeyLease {
  readonly #trust: KeyTrust
  generation: number

  constructor(trust: KeyTrust) {
    this.#trust = trust
    this.generation = trust.generation
  }

  get isPortKey(): boolean {
    return this.#trust.isPortKey
  }

  get isWithdrawn(): boolean {
    return this.generation !== this.#trust.generation
  }
}
