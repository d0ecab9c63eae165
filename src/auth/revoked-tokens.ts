import { foldedAddress } from './claims.ts'

/** The revocable identity of a token, or of a caller that authenticated by another method. */
export interface Revocable {
  readonly subject?: string | undefined
  /** The name shown to services and in logs, if it differs from the subject. */
  readonly name?: string | undefined
  /** Only set if the email address is verified. */
  readonly email?: string | undefined
  /** Additional, unverified names. Revoking any of them revokes this identity. */
  readonly aliases?: readonly string[] | undefined
  readonly tokenId?: string | undefined
  /** Unix time in ms. Revoking a subject only affects tokens issued before the revocation. */
  readonly issuedAtMs?: number | undefined
}

/** Selects the tokens to revoke, by token id or by subject. */
export interface Revocation {
  readonly claim: 'jti' | 'sub'
  readonly value: string
  /** Limits the revocation to this tenant's tokens. Empty applies it to all tokens. */
  readonly tenantId: string
}

interface Scope {
  /** The subject's tokens issued after this time (Unix time in ms) remain valid. */
  readonly issuedUntilMs: number
  readonly expiresAtMs: number
}

/**
 * The tokens that operators have revoked. They are rejected, and connections opened with them are
 * closed.
 */
export class RevokedTokens {
  /**
   * Indexed by normalized key, then by exact key, because several revocations of one email address
   * may differ only in case.
   */
  private readonly scopes = new Map<string, Map<string, Scope>>()

  set(key: string, scope: Scope): void {
    const alike = this.scopes.get(comparable(key)) ?? new Map<string, Scope>()
    this.scopes.set(comparable(key), alike.set(key, scope))
  }

  delete(key: string): void {
    const alike = this.scopes.get(comparable(key))
    if (alike?.delete(key) === true && alike.size === 0) this.scopes.delete(comparable(key))
  }

  has(grant: Revocable, tenantId: string, nowMs = Date.now()): boolean {
    return this.keyOf(grant, tenantId, nowMs) !== undefined
  }

  /** Returns the key of a revocation that applies to the token, or undefined if there is none. */
  keyOf(grant: Revocable, tenantId: string, nowMs = Date.now()): string | undefined {
    if (this.scopes.size === 0) return undefined
    const { tokenId, subject, name, email, aliases = [], issuedAtMs = 0 } = grant
    const byId = { nowMs, issuedAtMs: 0 }
    const within = (tenant: string): string | undefined => {
      let key = this.covering({ claim: 'jti', value: tokenId, tenantId: tenant }, byId)
      for (const value of [subject, name, email, ...aliases]) {
        key ??= this.covering({ claim: 'sub', value, tenantId: tenant }, { nowMs, issuedAtMs })
      }
      return key
    }
    return within('') ?? (tenantId === '' ? undefined : within(tenantId))
  }

  private covering(
    { claim, value, tenantId }: Omit<Revocation, 'value'> & { readonly value: string | undefined },
    { nowMs, issuedAtMs }: { readonly nowMs: number; readonly issuedAtMs: number },
  ): string | undefined {
    if (value === undefined) return undefined
    const alike = this.scopes.get(comparable(revocationKey({ claim, value, tenantId })))
    for (const [key, scope] of alike ?? []) {
      if (scope.expiresAtMs > nowMs && issuedAtMs <= scope.issuedUntilMs) return key
    }
    return undefined
  }
}

/** Lowercases the subject in a revocation key if it is an email address. */
function comparable(key: string): string {
  if (!key.includes('@')) return key
  const start = key.slice(0, key.indexOf(':') + 1)
  return start.endsWith('sub:') ? start + foldedAddress(key.slice(start.length)) : key
}

/** Builds the key of a revocation: `sub:device-1`, or `acme/sub:device-1` for a tenant. */
export function revocationKey({ claim, value, tenantId }: Revocation): string {
  return `${tenantId === '' ? '' : `${tenantId}/`}${claim}:${value}`
}
