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
 * The verifier of a port or tenant with `auth.issuers`. A token's `iss` is not verified yet when it
 * is read here: it only selects among the configured verifiers, and leads to no request.
 */
export class IssuerVerifiers implements TokenVerifier {
  private readonly byIssuer: ReadonlyMap<string, TokenVerifier>
  /** Also by the other spelling of each issuer, unless that is an issuer of its own. */
  private readonly bySpelling: ReadonlyMap<string, TokenVerifier>
  private readonly own: TokenVerifier | undefined

  /** `own` has the other keys of the port, and verifies the tokens of all other issuers. */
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

/** The verifier of the access tokens of a login provider. */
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

  /** As the provider spells it, which clients insist on; until it has responded, as configured. */
  get issuer(): string {
    return this.keys.metadata?.issuer ?? this.configured
  }

  verify(token: string, address: string): Verdict | Promise<Verdict> {
    const [found, expected] = [issuerOf(token), this.tokenIssuers()]
    if (!expected.includes(found)) return unknownIssuer(found, expected)
    return this.verifier.verify(token, address)
  }

  /** AD FS gives its access tokens an issuer of their own ([MS-OIDCE]). */
  private tokenIssuers(): string[] {
    const named = this.keys.metadata?.['access_token_issuer']
    return typeof named === 'string' && named !== ''
      ? [named]
      : issuersOf(this.configured, this.keys)
  }
}

/** The values that `iss` may have: the one that the metadata names, or else either spelling. */
export function issuersOf(configured: string, { metadata }: KeySource): string[] {
  return metadata === undefined ? spellingsOf(configured) : [metadata.issuer]
}

function unknownIssuer(found: string, expected: readonly string[]): Verdict {
  return { refused: 'invalid-token', failed: { claim: UNKNOWN_ISSUER, found, expected } }
}

/** The failed claim of a token that was not checked, because no keys belong to its issuer. */
export const UNKNOWN_ISSUER = 'iss (unverified)'

/** Reads the grant of an issuer's token by the first mapping that matches. */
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

/** '' for a token without an issuer, and for what is not a token. */
function issuerOf(token: string): string {
  if (token.length > TOKEN_CHARACTERS_MAX) return ''
  const { iss } = unverifiedClaims(token)
  return typeof iss === 'string' ? iss : ''
}
