import { BoundedMap } from '#std/bounded-map.ts'
import { type AccountGrant, findOwnAccount, toAccountName } from './account.ts'
import { lowercaseEmail } from '../../jwt/claims.ts'
import { isPostdated } from '../../jwt/token-identity.ts'
import { formatKeyFingerprint } from '../keys/key-fingerprint.ts'
import type { KeyLease } from '../keys/key-trust.ts'

/** The attributes by which a token, or a caller authenticated by another method, can be revoked. */
export interface Revocable extends AccountGrant {
  readonly subject?: string | undefined
  /** The name shown to services and in logs, if it differs from the subject. */
  readonly name?: string | undefined
  /** The caller's email address, if it is verified. */
  readonly email?: string | undefined
  /** Additional, unverified names. Revoking any of them revokes this identity. */
  readonly aliases?: readonly string[] | undefined
  readonly tokenId?: string | undefined
  /** Unix time in ms. Revoking a subject only affects tokens issued before the revocation. */
  readonly issuedAtMs?: number | undefined
  /** The internal fingerprint of the key that verified the token. */
  readonly keyFingerprint?: string | undefined
  readonly keyLease?: KeyLease | undefined
}

/** Selects the tokens to revoke, by token id, by subject, or by the fingerprint of their key. */
export interface Revocation {
  readonly claim: 'jti' | 'sub' | 'key'
  readonly value: string
  /** Limits the revocation to this tenant's tokens. Empty applies it to all tokens. */
  readonly tenantId: string
}

interface RevocationPeriod {
  /** The subject's tokens issued after this time (Unix time in ms) remain valid. */
  readonly issuedAtCutoffMs: number
  readonly expiresAtMs: number
}

const FORMATTED_FINGERPRINTS_MAX = 10_000
const ACCOUNT_NAMES_MAX = 10_000

/**
 * The tokens that operators have revoked. They are rejected, and connections opened with them are
 * closed.
 */
export class RevokedTokens {
  /**
   * Revocations by normalized key, then by exact key. Several revocations of one email address may
   * differ only in case.
   */
  private readonly revocationPeriods = new Map<string, Map<string, RevocationPeriod>>()
  /** When each deleted tenant was last deleted (Unix time in ms). */
  private readonly tenantCutoffs = new Map<string, number>()
  /** Caches `formatKeyFingerprint`, which is too slow to run for every request. */
  private readonly formattedFingerprints = new BoundedMap<string, string>(
    FORMATTED_FINGERPRINTS_MAX,
  )
  /** Caches `findOwnAccount`, which may hash the subject. */
  private readonly accounts = new WeakMap<Revocable, string | undefined>()
  /** Caches `toAccountName`, because a session is a new object in every request. */
  private readonly accountNames = new BoundedMap<string, string>(ACCOUNT_NAMES_MAX)

  set(key: string, period: RevocationPeriod): void {
    const caseVariants =
      this.revocationPeriods.get(normalizeKey(key)) ?? new Map<string, RevocationPeriod>()
    this.revocationPeriods.set(normalizeKey(key), caseVariants.set(key, period))
  }

  delete(key: string): void {
    const caseVariants = this.revocationPeriods.get(normalizeKey(key))
    if (caseVariants?.delete(key) === true && caseVariants.size === 0)
      this.revocationPeriods.delete(normalizeKey(key))
  }

  /**
   * Revokes the tokens that the ports' keys signed for a tenant until it was deleted. A later
   * tenant with the same ID has only the keys that it is given, so tenants' keys need no cutoff.
   * Returns the key of this revocation.
   */
  setTenantCutoff(tenantId: string, deletedAtMs: number): string {
    this.tenantCutoffs.set(tenantId, deletedAtMs)
    return tenantCutoffKey(tenantId)
  }

  /** Returns the time of the tenant's deletion, or the later cutoff that it was given, or 0. */
  getTenantCutoffMs(tenantId: string): number {
    const key = tenantCutoffKey(tenantId)
    const laterCutoffMs = this.revocationPeriods.get(key)?.get(key)?.issuedAtCutoffMs ?? 0
    return Math.max(this.tenantCutoffs.get(tenantId) ?? 0, laterCutoffMs)
  }

  /** Whether the token is revoked, or the operator has removed the key that verified it. */
  has(grant: Revocable, tenantId: string, nowMs = Date.now()): boolean {
    if (grant.keyLease?.isWithdrawn === true) return true
    return this.findRevocationKey(grant, tenantId, nowMs) !== undefined
  }

  /** Returns the key of a revocation that applies to the token, or undefined if there is none. */
  findRevocationKey(grant: Revocable, tenantId: string, nowMs = Date.now()): string | undefined {
    if (tenantId !== '' && this.isForDeletedTenant(grant, tenantId, nowMs))
      return tenantCutoffKey(tenantId)
    if (this.revocationPeriods.size === 0) return undefined
    const { tokenId, subject, name, email, aliases = [], issuedAtMs = 0 } = grant
    const fingerprint = this.formatFingerprint(grant)
    // Tenants have no accounts.
    const accounts = tenantId === '' ? this.findAccounts(grant) : []
    const anyIssueTime = { nowMs, issuedAtMs: 0 }
    const findForTenant = (tenant: string): string | undefined => {
      let key = this.findActive({ claim: 'jti', value: tokenId, tenantId: tenant }, anyIssueTime)
      key ??= this.findActive({ claim: 'key', value: fingerprint, tenantId: tenant }, anyIssueTime)
      for (const value of [subject, name, email, ...accounts, ...aliases]) {
        key ??= this.findActive({ claim: 'sub', value, tenantId: tenant }, { nowMs, issuedAtMs })
      }
      return key
    }
    return findForTenant('') ?? (tenantId === '' ? undefined : findForTenant(tenantId))
  }

  private isForDeletedTenant(grant: Revocable, tenantId: string, nowMs: number): boolean {
    const { keyLease, issuedAtMs = 0 } = grant
    if (keyLease?.isPortKey !== true) return false
    const cutoffMs = this.getTenantCutoffMs(tenantId)
    return cutoffMs > 0 && mayPrecede(issuedAtMs, cutoffMs, nowMs)
  }

  /**
   * A token's permissions show its account. A caller without a token, such as a browser session,
   * belongs to the accounts of its names.
   */
  private findAccounts(grant: Revocable): (string | undefined)[] {
    const { listen, keyFingerprint, subject, name, email, aliases = [] } = grant
    if (listen !== undefined) {
      if (!this.accounts.has(grant)) this.accounts.set(grant, findOwnAccount(grant))
      return [this.accounts.get(grant)]
    }
    if (keyFingerprint !== undefined) return []
    return [subject, name, email, ...aliases].map((user) => user && this.getAccountName(user))
  }

  private getAccountName(user: string): string {
    const cached = this.accountNames.get(user)
    if (cached !== undefined) return cached
    const account = toAccountName(user)
    this.accountNames.set(user, account)
    return account
  }

  private formatFingerprint({ keyFingerprint }: Revocable): string | undefined {
    if (!keyFingerprint) return undefined
    const cached = this.formattedFingerprints.get(keyFingerprint)
    if (cached !== undefined) return cached
    const fingerprint = formatKeyFingerprint(keyFingerprint)
    this.formattedFingerprints.set(keyFingerprint, fingerprint)
    return fingerprint
  }

  private findActive(
    { claim, value, tenantId }: Omit<Revocation, 'value'> & { readonly value: string | undefined },
    { nowMs, issuedAtMs }: { readonly nowMs: number; readonly issuedAtMs: number },
  ): string | undefined {
    if (value === undefined) return undefined
    const caseVariants = this.revocationPeriods.get(
      normalizeKey(revocationKey({ claim, value, tenantId })),
    )
    for (const [key, period] of caseVariants ?? []) {
      if (period.expiresAtMs > nowMs && mayPrecede(issuedAtMs, period.issuedAtCutoffMs, nowMs))
        return key
    }
    return undefined
  }
}

/** Whether a token may have been issued by the cutoff. A postdated token's age is unknown. */
function mayPrecede(issuedAtMs: number, cutoffMs: number, nowMs: number): boolean {
  return issuedAtMs <= cutoffMs || isPostdated(issuedAtMs, nowMs)
}

/** Builds the key of the revocation that a tenant's deletion implies. */
export function tenantCutoffKey(tenantId: string): string {
  return `${tenantId}/deleted`
}

/** Lowercases the subject in a revocation key if it is an email address. */
function normalizeKey(key: string): string {
  if (!key.includes('@')) return key
  const prefix = key.slice(0, key.indexOf(':') + 1)
  return prefix.endsWith('sub:') ? prefix + lowercaseEmail(key.slice(prefix.length)) : key
}

/** Builds the key of a revocation: `sub:device-1`, or `acme/sub:device-1` for a tenant. */
export function revocationKey({ claim, value, tenantId }: Revocation): string {
  return `${tenantId === '' ? '' : `${tenantId}/`}${claim}:${value}`
}
