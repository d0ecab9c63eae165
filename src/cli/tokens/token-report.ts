import { createPublicKey, type KeyObject } from 'node:crypto'
import { compactVerify, decodeJwt, decodeProtectedHeader, type JWTPayload } from 'jose'
import { normalizeClaimCase } from '#io/auth/tokens/claim-case.ts'
import { readGrant } from '#io/auth/tokens/grant.ts'
import { parseJwks } from '#io/auth/keys/jwks-document.ts'
import { formatKeyFingerprint } from '#io/auth/keys/key-fingerprint.ts'
import { getKeyAlgorithms, hashKey, splitPublicPems } from '#io/auth/keys/verification-key.ts'
import { unquote } from '#std/key-text.ts'
import { readSigningKey } from './signing-key.ts'
import { formatClaimTime } from '#io/auth/tokens/claims.ts'

/** A decoded token. The property names and order match the command's output. */
export interface TokenReport {
  readonly algorithm: string
  readonly key_id?: string
  readonly state: 'current' | 'expired' | 'not yet valid' | 'malformed'
  readonly signature: 'valid' | 'invalid' | 'not checked'
  /** The fingerprint of the key that the signature is valid for. */
  readonly key_fingerprint?: string
  readonly issued_at?: string
  readonly expires_at: string
  readonly claims: JWTPayload
}

/**
 * Decodes a token and verifies it with `keyText`: a PEM public or private key, a key set, or a
 * secret. If `keyText` is empty, the signature is not checked. Rejects if the input is not a token.
 */
export async function reportToken(
  token: string,
  keyText: string,
  nowMs: number,
): Promise<TokenReport> {
  const { header, claims } = decode(token)
  const { alg = '', kid } = header
  const normalizedClaims: JWTPayload = normalizeClaimCase(claims)
  const { iat, exp } = normalizedClaims
  const signer = keyText === '' ? undefined : await findSigner(token, { alg, keyText })
  return {
    algorithm: alg,
    ...(kid !== undefined && { key_id: kid }),
    state: getTokenState(normalizedClaims, nowMs),
    signature: keyText === '' ? 'not checked' : signer === undefined ? 'invalid' : 'valid',
    ...(signer !== undefined && { key_fingerprint: formatKeyFingerprint(hashKey(signer)) }),
    ...(iat !== undefined && { issued_at: formatClaimTime(iat) }),
    expires_at: exp === undefined ? 'never' : formatClaimTime(exp),
    claims,
  }
}

function decode(token: string) {
  try {
    return { header: decodeProtectedHeader(token), claims: decodeJwt(token) }
  } catch {
    // Discard the library's message, which could quote the possibly secret input.
    throw new Error('the input is not a token (JWT)')
  }
}

function getTokenState(claims: JWTPayload, nowMs: number): TokenReport['state'] {
  const { exp = Number.POSITIVE_INFINITY, nbf = 0 } = claims
  const grant = readGrant(claims, { requireEndpoints: false, keyFingerprint: '' })
  if (grant === undefined) return 'malformed'
  if (exp * 1_000 <= nowMs) return 'expired'
  return nbf * 1_000 > nowMs ? 'not yet valid' : 'current'
}

/** Returns the key in `keyText` that verifies the token, if there is one. */
async function findSigner(
  token: string,
  { alg, keyText }: { readonly alg: string; readonly keyText: string },
): Promise<KeyObject | undefined> {
  const matchingKeys = (await parseKeys(keyText)).filter((key) =>
    getKeyAlgorithms(key).includes(alg),
  )
  for (const key of matchingKeys) {
    const isValid = await compactVerify(token, key).then(
      () => true,
      () => false,
    )
    if (isValid) return key
  }
  return undefined
}

/** Returns the fingerprint of each key in a text of the kind that `reportToken` accepts. */
export async function listFingerprints(keyText: string): Promise<string[]> {
  return (await parseKeys(keyText)).map((key) => formatKeyFingerprint(hashKey(key)))
}

async function parseKeys(text: string): Promise<readonly KeyObject[]> {
  if (unquote(text).startsWith('{')) return parseJwks(text).keys.map(({ key }) => key)
  if (text.includes('-----BEGIN ') && !text.includes('PRIVATE KEY')) {
    return splitPublicPems(text).map((pem) => createPublicKey(pem))
  }
  const { key } = await readSigningKey(text)
  return [key.type === 'secret' ? key : createPublicKey(key)]
}
