/** A token, or a caller that proved itself in another way. */
export interface Revocable {
  readonly subject?: string | undefined
  readonly tokenId?: string | undefined
  /** In milliseconds since 1970. */
  readonly issuedAtMs?: number | undefined
}

/** Which tokens are revoked: those with this id, or those of this subject. */
export interface Revocation {
  readonly claim: 'jti' | 'sub'
  readonly value: string
  /** Only tokens of this tenant; '' for all tokens. */
  readonly tenantId: string
}

interface Scope {
  /** Tokens of a subject that were issued later are valid. In milliseconds since 1970. */
  readonly issuedUntilMs: number
  readonly expiresAtMs: number
}

/** The tokens that operators revoked. They are refused, and what was opened with them ends. */
export class RevokedTokens {
  private readonly scopes = new Map<string, Scope>()

  set(key: string, scope: Scope): void {
    this.scopes.set(key, scope)
  }

  delete(key: string): void {
    this.scopes.delete(key)
  }

  has(grant: Revocable, tenantId: string, nowMs = Date.now()): boolean {
    return this.keyOf(grant, tenantId, nowMs) !== undefined
  }

  /** The key of a revocation that covers the token; undefined if none does. */
  keyOf(grant: Revocable, tenantId: string, nowMs = Date.now()): string | undefined {
    if (this.scopes.size === 0) return undefined
    const { tokenId, subject, issuedAtMs = 0 } = grant
    const byId = { nowMs, issuedAtMs: 0 }
    const within = (tenant: string): string | undefined =>
      this.covering({ claim: 'jti', value: tokenId, tenantId: tenant }, byId) ??
      this.covering({ claim: 'sub', value: subject, tenantId: tenant }, { nowMs, issuedAtMs })
    return within('') ?? (tenantId === '' ? undefined : within(tenantId))
  }

  private covering(
    { claim, value, tenantId }: Omit<Revocation, 'value'> & { readonly value: string | undefined },
    { nowMs, issuedAtMs }: { readonly nowMs: number; readonly issuedAtMs: number },
  ): string | undefined {
    if (value === undefined) return undefined
    const key = revocationKey({ claim, value, tenantId })
    const scope = this.scopes.get(key)
    const covers =
      scope !== undefined && scope.expiresAtMs > nowMs && issuedAtMs <= scope.issuedUntilMs
    return covers ? key : undefined
  }
}

/** Names a revocation: `sub:device-1`, or `acme/sub:device-1` for a tenant. */
export function revocationKey({ claim, value, tenantId }: Revocation): string {
  return `${tenantId === '' ? '' : `${tenantId}/`}${claim}:${value}`
}
