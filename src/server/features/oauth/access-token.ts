import type { Denied } from '../../../auth/denial.ts'
import { type Claims, type Grant, type GrantContext, namesOf } from '../../../auth/grant.ts'
import type { RequestCaller } from '../../policy/access-method.ts'
import { comparable } from './protected-resource.ts'

/** An access token of the provider. As a grant it permits nothing: rules decide. */
export interface AccessToken extends Grant {
  readonly caller: RequestCaller
  /** In the form of `comparable`. */
  readonly audiences: readonly string[]
  readonly scopes: readonly string[]
}

const NOTHING = { listen: [], connect: [], hosts: [], admin: undefined, tenantId: undefined }

/** Reads the claims of a well-signed token of the provider (RFC 9068 §2.2). */
export function readAccessToken(
  claims: Claims,
  context: GrantContext,
  header: Claims,
): AccessToken | Denied {
  const names = namesOf(claims, context)
  const { subject, tokenId, issuedAtMs } = names
  const denied = (claim: string, found: unknown, expected: string): Denied => ({
    refused: 'invalid-token',
    failed: { claim, found, expected, subject },
  })
  if (!isAccessToken(claims, header)) {
    return denied('typ', header['typ'], 'an access token: at+jwt, or a JWT with scope or scp')
  }
  // RFC 9449 §7.2: a token that is bound to a key is not a bearer token.
  if ('cnf' in claims) return denied('cnf', claims['cnf'], 'a token that is bound to no key')
  if (subject === undefined || subject === '') return denied('sub', claims['sub'], 'a name')
  const { email: address, ...others } = claims
  const isVerified = claims['email_verified'] !== false && claims['email_verified'] !== 'false'
  const email = isVerified && typeof address === 'string' ? address : undefined
  const groups = textsOf(claims['groups'])
  return {
    ...names,
    ...NOTHING,
    caller: { subject, email, groups, claims: others, issuedAtMs, tokenId },
    audiences: textsOf(claims['aud']).map(comparable),
    scopes: textsOf(claims['scope'] ?? claims['scp']).flatMap((scopes) => scopes.split(' ')),
  }
}

/**
 * The same keys sign ID tokens, logout tokens and others. RFC 9068 §4 tells them apart by the type
 * `at+jwt`, which Keycloak, Entra and Okta do not set by default; their access tokens have scopes.
 */
function isAccessToken(claims: Claims, { typ = 'jwt' }: Claims): boolean {
  const type = typeof typ === 'string' ? typ.toLowerCase().replace(/^application\//, '') : ''
  if (type === 'at+jwt') return true
  // Keycloak and Cognito name the use in a claim.
  const { typ: kind = 'Bearer', token_use: use = 'access' } = claims
  const has = (claim: string): boolean => claim in claims
  const isOther = kind !== 'Bearer' || use !== 'access' || ['at_hash', 'c_hash'].some(has)
  return type === 'jwt' && !isOther && ['scope', 'scp'].some(has)
}

function textsOf(claim: unknown): string[] {
  const values: unknown[] = Array.isArray(claim) ? claim : [claim]
  return values.filter((value) => typeof value === 'string')
}
