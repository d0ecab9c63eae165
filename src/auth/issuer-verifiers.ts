import { unverifiedClaims } from '../net/http/token-claims.ts'
import { ClaimMapping } from './claim-mapping.ts'
import { type Grant, namesOf } from './grant.ts'
import { spellingsOf } from './issuer-metadata.ts'
import type { IssuerConfig } from './issuer-settings.ts'
import {
  type GrantReader,
  TOKEN_CHARACTERS_MAX,
  type TokenVerifier,
  type Verdict,
} from './jwt-verifier.ts'
import type { KeySource } from './key-source.ts'

/**
 * The verifier for a port or tenant that has `auth.issuers`. It reads the token's `iss` before the
 * signature is checked. This is safe because the value only selects one of the configured verifiers
 * and never determines what is fetched.
 */
export class IssuerVerifiers implements TokenVerifier {
  private readonly byIssuer: ReadonlyMap<string, TokenVerifier>
  /**
   * Like `byIssuer`, plus each issuer's alternative trailing-slash spelling, unless that spelling
   * is configured as a separate issuer.
   */
  private readonly bySpelling: ReadonlyMap<string, TokenVerifier>
  private readonly own: TokenVerifier | undefined

  /** `fallback` holds the port's own keys and verifies tokens from any issuer not in `byIssuer`. */
  constructor(
    byIssuer: ReadonlyMap<string, TokenVerifier>,
    own: TokenVerifier | undefined,
    ownIssuer: string,
  ) {
    const spelled = [...byIssuer].flatMap(([issuer, verifier]) =>
      spellingsOf(issuer).flatMap((each) =>
        each === ownIssuer ? [] : [[each, verifier] as const],
      ),
    )
    this.byIssuer = byIssuer
    this.bySpelling = new Map([...spelled, ...byIssuer])
    this.own = own
  }

  async start(): Promise<void> {
    await Promise.all([this.own, ...this.byIssuer.values()].map(async (each) => each?.start()))
  }

  knows(token: string): boolean {
    return (this.bySpelling.get(issuerOf(token)) ?? this.own)?.knows(token) === true
  }

  hasKey(grant: Grant): boolean {
    return this.own?.hasKey(grant) === true
  }

  verify(token: string, address: string): Verdict | Promise<Verdict> {
    const found = issuerOf(token)
    const verifier = this.bySpelling.get(found) ?? this.own
    if (verifier !== undefined) return verifier.verify(token, address)
    return unknownIssuer(found, [...this.byIssuer.keys()])
  }
}

/** Verifies the access tokens of a login provider. */
export class ProviderVerifier {
  private readonly configured: string
  private readonly keys: KeySource
  private readonly verifier: TokenVerifier

  constructor(
    configured: string,
    keys: KeySource,
    verifierFor: (issuers: () => string[]) => TokenVerifier,
  ) {
    this.configured = configured
    this.keys = keys
    this.verifier = verifierFor(() => this.tokenIssuers())
  }

  /**
   * The issuer as the provider spells it, because clients require an exact match. Falls back to the
   * configured value until the metadata has loaded.
   */
  get issuer(): string {
    return this.keys.metadata?.issuer ?? this.configured
  }

  verify(token: string, address: string): Verdict | Promise<Verdict> {
    const [found, expected] = [issuerOf(token), this.tokenIssuers()]
    if (!expected.includes(found)) return unknownIssuer(found, expected)
    return this.verifier.verify(token, address)
  }

  /**
   * Returns the accepted `iss` values. AD FS uses a separate issuer for access tokens ([MS-OIDCE]).
   */
  private tokenIssuers(): string[] {
    const named = this.keys.metadata?.['access_token_issuer']
    return typeof named === 'string' && named !== ''
      ? [named]
      : issuersOf(this.configured, this.keys)
  }
}

/**
 * Returns the accepted `iss` values: the one in the metadata if available, otherwise the configured
 * issuer with or without a trailing slash.
 */
export function issuersOf(configured: string, { metadata }: KeySource): string[] {
  return metadata === undefined ? spellingsOf(configured) : [metadata.issuer]
}

function unknownIssuer(found: string, expected: readonly string[]): Verdict {
  return { refused: 'invalid-token', failed: { claim: UNKNOWN_ISSUER, found, expected } }
}

/**
 * The claim name reported for a token that was not verified because its issuer has no configured
 * keys.
 */
export const UNKNOWN_ISSUER = 'iss (unverified)'

/** Returns a GrantReader that applies the issuer's first matching mapping. */
export function mappedGrants(settings: IssuerConfig): GrantReader {
  const mappings = settings.mappings.map((mapping) => new ClaimMapping(mapping))
  return (claims, context) => {
    for (const mapping of mappings) {
      const permissions = mapping.permissionsOf(claims)
      if (permissions === undefined) continue
      const names = namesOf(claims, context, settings)
      return { ...names, ...permissions, isMapped: true, callerSettings: settings }
    }
    const expected = 'claims that a mapping of its issuer matches'
    return { refused: 'unmapped-token', failed: { claim: 'sub', found: claims['sub'], expected } }
  }
}

/** Returns the unverified `iss` claim, or '' if it is missing or the token is malformed. */
function issuerOf(token: string): string {
  if (token.length > TOKEN_CHARACTERS_MAX) return ''
  const { iss } = unverifiedClaims(token)
  return typeof iss === 'string' ? iss : ''
}
