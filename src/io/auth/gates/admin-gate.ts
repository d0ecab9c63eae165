import type { Credentials } from './credentials.ts'
import { ExpiringTokens } from '../tokens/expiring-tokens.ts'
import type { AdminScope, Grant } from '../tokens/grant.ts'
import { type Identity, type PortGate, whenResolved } from './port-gate.ts'
import type { Denied } from './denial.ts'
import type { KeySharing } from '../keys/key-sharing.ts'

/**
 * Checks that a token has the scope required for an admin request. Returns the denial, or undefined
 * if the request is allowed.
 *
 *     piko.admin     read, unshared key         read, shared key       write
 *     none           yes                        no                     no
 *     read           yes                        yes                    no
 *     write          yes                        yes                    yes
 *
 * A key is "shared" if another port or a tenant also uses it to verify tokens. The keys of
 * `auth.issuers` always count as shared.
 */
export function checkAdminScope(
  { admin, isMapped }: Pick<Grant, 'admin' | 'isMapped'>,
  scope: AdminScope,
  isSharedKey: boolean,
): Denied | undefined {
  if (scope === 'write') return admin === 'write' ? undefined : { refused: 'admin-write-required' }
  const canRead = admin !== undefined || !(isSharedKey || isMapped === true)
  return canRead ? undefined : { refused: 'admin-read-required' }
}

/**
 * Authenticates and authorizes requests to the admin port. If the signing key is also used by
 * another port or a tenant, a valid signature does not prove that the token was issued for
 * administration, so the token must carry the `piko.admin` claim.
 */
export class AdminGate {
  readonly expiringTokens = new ExpiringTokens()
  private readonly gate: PortGate
  private readonly keySharing: KeySharing

  constructor(gate: PortGate, keySharing: KeySharing) {
    this.gate = gate
    this.keySharing = keySharing
  }

  /** True if authentication is disabled. */
  get isAuthDisabled(): boolean {
    return this.gate.isAuthDisabled
  }

  /** Whether the token of an admitted request has since been revoked. */
  isRevoked(identity: Identity): boolean {
    return 'refused' in this.gate.denyIfRevoked(identity)
  }

  /**
   * Authorizes a request. Returns synchronously if no verification is needed or the token is
   * cached, and never rejects. If no keys are configured, every request is admitted without a
   * grant, and each route decides whether to allow writes.
   */
  admit(
    credentials: Credentials,
    scope: AdminScope,
  ): Identity | Denied | Promise<Identity | Denied> {
    return whenResolved(this.gate.admit(credentials), (identity) => {
      if ('refused' in identity || identity.grant === undefined) return identity
      const { grant } = identity
      const isSharedKey = this.keySharing.isAdminKeyShared(grant.keyFingerprint)
      // The admin server checks a scoped token against each operation and route.
      const denial = grant.adminScopes ? undefined : checkAdminScope(grant, scope, isSharedKey)
      if (denial !== undefined) return this.gate.refuse(denial)
      this.expiringTokens.record(grant, identity.tenantId)
      return identity
    })
  }
}
