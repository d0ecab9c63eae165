import type { Mutant } from './mutant.ts'

/** Mutants in the verification and revocation of tokens. */
export const TOKEN_MUTANTS: readonly Mutant[] = [
  {
    name: 'audience-ignored',
    file: 'src/io/auth/tokens/jwt-verifier.ts',
    search: "...(audience !== '' && { audience }),",
    replace: '',
    why: 'A token that the issuer made for another service opens Piko.',
    tests: ['src/io/auth/tokens/jwt-verifier.test.ts'],
  },
  {
    name: 'deleted-tenant-keeps-its-tokens',
    file: 'src/io/auth/tokens/revoked-tokens.ts',
    search: 'cutoffMs > 0 &&',
    replace: 'issuedAtMs > 0 && cutoffMs > 0 &&',
    why: "A deleted tenant's token without iat opens the next tenant with that ID.",
    tests: ['test/infrastructure/tenant-id-reuse.test.ts'],
  },
  {
    name: 'cached-token-never-expires',
    file: 'src/io/auth/tokens/jwt-verifier.ts',
    search: 'cachedGrant.expiresAtMs > this.now()',
    replace: 'true',
    why: 'A token that was used once stays valid after its expiry.',
    tests: ['src/io/auth/tokens/jwt-verifier.test.ts'],
  },
  {
    name: 'cached-token-outlives-key',
    file: 'src/io/auth/tokens/token-cache.ts',
    search: 'entry.keysVersion !== keysVersion',
    replace: 'false',
    why: 'Tokens of a leaked key stay valid after the key was withdrawn.',
    tests: ['src/io/auth/tokens/token-cache.test.ts'],
  },
  {
    name: 'foreign-token-needs-no-expiry',
    file: 'src/io/auth/tokens/jwt-verifier.ts',
    search: "requiredClaims: ['exp']",
    replace: 'requiredClaims: []',
    why: 'A token of another issuer that has no expiry is valid for ever.',
    tests: ['src/io/auth/tokens/jwt-verifier.test.ts'],
  },
  {
    name: 'revocation-misses-tenants',
    file: 'src/io/auth/tokens/revoked-tokens.ts',
    search: "findForTenant('') ?? (tenantId === '' ? undefined : findForTenant(tenantId))",
    replace: 'findForTenant(tenantId)',
    why: 'A token that was revoked for the whole cluster still works in its tenant.',
    tests: ['src/io/auth/tokens/revoked-tokens.test.ts'],
  },
  {
    name: 'postdated-token-escapes-revocation',
    file: 'src/server/admin/api/token-cutoffs.ts',
    search: 'cutoffMs: coveringMs',
    replace: 'cutoffMs',
    why: 'A revoked token that is dated in the future works again when its iat arrives.',
    tests: ['test/system/access/library-tokens.test.ts'],
  },
]
