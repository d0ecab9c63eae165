import { isObject, jsonOf } from '../../std/shape.ts'

/**
 * The claims of a JSON Web Token (RFC 7519 §3), or none when it is malformed. The signature is not
 * checked: the claims prove nothing unless the caller has verified the token.
 */
export function unverifiedClaims(token: string): Readonly<Record<string, unknown>> {
  const payload = Buffer.from(token.split('.', 2)[1] ?? '', 'base64url').toString()
  // The verifier skips a byte order mark, and both must read the same claims.
  const claims = jsonOf(payload.replace(/^\uFEFF/, ''))
  return isObject(claims) ? claims : {}
}
