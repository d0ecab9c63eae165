import { unverifiedClaims } from '../net/http/token-claims.ts'
import { ClaimMapping } from './claim-mapping.ts'
import { namesOf } from './grant.ts'
import type { MappingConfig } from './issuer-settings.ts'
import {
  type GrantReader,
  TOKEN_CHARACTERS_MAX,
  type TokenVerifier,
  type Verdict,
} from './jwt-verifier.ts'

/**
 * The verifier of a port or tenant with `auth.issuers`. A token's `iss` is not verified yet when it
 * is read here: it only selects among the configured verifiers, and leads to no request.
 */
export class IssuerVerifiers implements TokenVerifier {
  private readonly byIssuer: ReadonlyMap<string, TokenVerifier>
  private readonly own: TokenVerifier | undefined

  /** `own` has the other keys of the port, and verifies the tokens of all other issuers. */
  constructor(byIssuer: ReadonlyMap<string, TokenVerifier>, own: TokenVerifier | undefined) {
    this.byIssuer = byIssuer
    this.own = own
  }

  async start(): Promise<void> {
    await Promise.all([this.own, ...this.byIssuer.values()].map(async (each) => each?.start()))
  }

  knows(token: string): boolean {
    return (this.byIssuer.get(issuerOf(token)) ?? this.own)?.knows(token) === true
  }

  verify(token: string, address: string): Verdict | Promise<Verdict> {
    const found = issuerOf(token)
    const verifier = this.byIssuer.get(found) ?? this.own
    if (verifier !== undefined) return verifier.verify(token, address)
    const expected = [...this.byIssuer.keys()]
    return { refused: 'invalid-token', failed: { claim: UNKNOWN_ISSUER, found, expected } }
  }
}

/** The failed claim of a token that was not checked, because no keys belong to its issuer. */
export const UNKNOWN_ISSUER = 'iss (unverified)'

/** Reads the grant of an issuer's token by the first mapping that matches. */
export function mappedGrants(configured: readonly MappingConfig[]): GrantReader {
  const mappings = configured.map((mapping) => new ClaimMapping(mapping))
  return (claims, context) => {
    for (const mapping of mappings) {
      const permissions = mapping.permissionsOf(claims)
      if (permissions === undefined) continue
      return { ...namesOf(claims, context), ...permissions, isMapped: true }
    }
    const expected = 'claims that a mapping of its issuer matches'
    return { refused: 'unmapped-token', failed: { claim: 'sub', found: claims['sub'], expected } }
  }
}

/** '' for a token without an issuer, and for what is not a token. */
function issuerOf(token: string): string {
  if (token.length > TOKEN_CHARACTERS_MAX) return ''
  const { iss } = unverifiedClaims(token)
  return typeof iss === 'string' ? iss : ''
}
