import { unverifiedClaims } from '../../jwt/unverified-claims.ts'
import { ClaimMapping } from './claim-mapping.ts'
import { readTokenIdentity } from '../../jwt/token-identity.ts'
import { toVerifiedIdentity } from './grant.ts'
import { getIssuerVariants } from '../keys/issuer-metadata.ts'
import type { IssuerConfig } from '../issuer-settings.ts'
import {
  type GrantReader,
  TOKEN_CHARACTERS_MAX,
  type TokenVerifier,
  type Verdict,
} from './jwt-verifier.ts'
import type { KeySource } from '../keys/key-source.ts'

/**
 * The verifier for a port or tenant that has `auth.issuers`. It reads the token's `iss` before the
 * signature is checked. This is safe because the value only selects one of the configured verifiers
 * and never determines what is fetched.
 */
export class IssuerVerifiers implements TokenVerifier {
  private readonly byIssuer: ReadonlyMap<string, TokenVerifier>
  /**
   * The verifiers by `iss` value. Each issuer is listed both with and without a trailing slash,
   * unless the other form is configured as a separate issuer.
   */
  private readonly byIssuerVariant: ReadonlyMap<string, TokenVerifier>
  private readonly fallback: TokenVerifier | undefined

  /** `fallback` holds the port's own keys and verifies tokens from any issuer not in `byIssuer`. */
  constructor(
    byIssuer: ReadonlyMap<string, TokenVerifier>,
    fallback: TokenVerifier | undefined,
    fallbackIssuer: string,
  ) {
    const variantEntries = [...byIssuer].flatMap(([issuer, verifier]) =>
      getIssuerVariants(issuer).flatMap((each) =>
        each === fallbackIssuer ? [] : [[each, verifier] as const],
      ),
    )
    this.byIssuer = byIssuer
    this.byIssuerVariant = new Map([...variantEntries, ...byIssuer])
    this.fallback = fallback
  }

  async start(): Promise<void> {
    await Promise.all(
      [this.fallback, ...this.byIssuer.values()].map(async (verifier) => verifier?.start()),
    )
  }

  isCached(token: string): boolean {
    return (this.byIssuerVariant.get(peekIssuer(token)) ?? this.fallback)?.isCached(token) === true
  }

  verify(token: string, address: string): Verdict | Promise<Verdict> {
    const claimedIssuer = peekIssuer(token)
    const verifier = this.byIssuerVariant.get(claimedIssuer) ?? this.fallback
    if (verifier !== undefined) return verifier.verify(token, address)
    return denyUnknownIssuer(claimedIssuer, [...this.byIssuer.keys()])
  }
}

/** Verifies the access tokens of a login provider. */
export class ProviderVerifier {
  private readonly configuredIssuer: string
  private readonly keySource: KeySource
  private readonly verifier: TokenVerifier

  constructor(
    configuredIssuer: string,
    keySource: KeySource,
    createVerifier: (issuers: () => string[]) => TokenVerifier,
  ) {
    this.configuredIssuer = configuredIssuer
    this.keySource = keySource
    this.verifier = createVerifier(() => this.getTokenIssuers())
  }

  /**
   * The issuer exactly as given in the provider's metadata, because OAuth clients require an exact
   * match. Falls back to the configured value until the metadata has loaded.
   */
  get issuer(): string {
    return this.keySource.metadata?.issuer ?? this.configuredIssuer
  }

  verify(token: string, address: string): Verdict | Promise<Verdict> {
    const [found, expected] = [peekIssuer(token), this.getTokenIssuers()]
    if (!expected.includes(found)) return denyUnknownIssuer(found, expected)
    return this.verifier.verify(token, address)
  }

  /**
   * Returns the accepted `iss` values. AD FS uses a separate issuer for access tokens ([MS-OIDCE]).
   */
  private getTokenIssuers(): string[] {
    const accessTokenIssuer = this.keySource.metadata?.['access_token_issuer']
    return typeof accessTokenIssuer === 'string' && accessTokenIssuer !== ''
      ? [accessTokenIssuer]
      : getAcceptedIssuers(this.configuredIssuer, this.keySource)
  }
}

/**
 * Returns the accepted `iss` values: the one in the metadata if available, otherwise the configured
 * issuer with or without a trailing slash.
 */
export function getAcceptedIssuers(configuredIssuer: string, { metadata }: KeySource): string[] {
  return metadata === undefined ? getIssuerVariants(configuredIssuer) : [metadata.issuer]
}

function denyUnknownIssuer(found: string, expected: readonly string[]): Verdict {
  return { refused: 'invalid-token', failed: { claim: UNVERIFIED_ISSUER_CLAIM, found, expected } }
}

/**
 * The claim name reported for a token that was not verified because its issuer has no configured
 * keys.
 */
export const UNVERIFIED_ISSUER_CLAIM = 'iss (unverified)'

/** Returns a GrantReader that applies the issuer's first matching mapping. */
export function createMappedGrantReader(settings: IssuerConfig): GrantReader {
  const mappings = settings.mappings.map((mapping) => new ClaimMapping(mapping, settings))
  return (payload, context) => {
    const { claims } = payload
    for (const mapping of mappings) {
      const permissions = mapping.getPermissions(claims)
      if (permissions === undefined) continue
      const identity = readTokenIdentity(payload, [settings.nameClaim, settings.emailClaim])
      const aliases = new Set([...(identity.aliases ?? []), ...mapping.getAccountAliases(claims)])
      return {
        ...toVerifiedIdentity({ ...identity, aliases: [...aliases] }, context),
        ...permissions,
        isMapped: true,
        callerSettings: settings,
      }
    }
    // The mapping that came closest is most likely the one meant for this token.
    const [closest] = mappings
      .map((mapping) => mapping.explainMismatch(claims))
      .toSorted((a, b) => b.metCount - a.metCount)
    return {
      refused: 'unmapped-token',
      ...(closest && { failed: { ...closest, subject: claims['sub'] } }),
    }
  }
}

/** Returns the unverified `iss` claim, or '' if it is missing or the token is malformed. */
function peekIssuer(token: string): string {
  if (token.length > TOKEN_CHARACTERS_MAX) return ''
  const { iss } = unverifiedClaims(token)
  return typeof iss === 'string' ? iss : ''
}
