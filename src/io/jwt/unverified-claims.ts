import { isObject, tryParseJson } from '#std/shape.ts'
import { type Claims, isSafeNumber } from './claims.ts'

/** Matches each string and number of valid JSON. Strings are matched to skip the digits in them. */
const JSON_LITERAL = /"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g

/**
 * Returns the claims of a JWT (RFC 7519 §3), or an empty object if it is malformed. The signature
 * is not checked, so the claims cannot be trusted unless the caller has verified the token.
 */
export function unverifiedClaims(token: string): Claims {
  return parseClaims(decodePayload(token)) ?? {}
}

/**
 * Like `unverifiedClaims`, but a number that `JSON.parse` may round becomes a string of its digits.
 * It then looks like a string claim, so the result must not grant access. A reviver cannot do this,
 * because it gets no source text on Node 20.
 */
export function unroundedClaims(token: string): Claims {
  const payload = decodePayload(token)
  // On invalid JSON, the pattern can take quadratic time.
  if (parseClaims(payload) === undefined) return {}
  const quoteIfUnsafe = (literal: string): string =>
    literal.startsWith('"') || isSafeNumber(Number(literal)) ? literal : `"${literal}"`
  return parseClaims(payload.replaceAll(JSON_LITERAL, quoteIfUnsafe)) ?? {}
}

function decodePayload(token: string): string {
  const payload = Buffer.from(token.split('.', 2)[1] ?? '', 'base64url').toString()
  // Strip a byte order mark, as the JWT verifier does, so that both see the same claims.
  return payload.replace(/^\uFEFF/, '')
}

function parseClaims(json: string): Claims | undefined {
  const claims = tryParseJson(json)
  return isObject(claims) ? claims : undefined
}
