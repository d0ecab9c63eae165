import { isObject, tryParseJson } from '#std/shape.ts'

/**
 * Returns the claims of a JWT (RFC 7519 §3), or an empty object if it is malformed. The signature
 * is not checked, so the claims cannot be trusted unless the caller has verified the token.
 */
export function unverifiedClaims(token: string): Readonly<Record<string, unknown>> {
  const payload = Buffer.from(token.split('.', 2)[1] ?? '', 'base64url').toString()
  // Strip a byte order mark, as the JWT verifier does, so that both see the same claims.
  const claims = tryParseJson(payload.replace(/^\uFEFF/, ''))
  return isObject(claims) ? claims : {}
}
