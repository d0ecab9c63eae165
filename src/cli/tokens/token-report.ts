import { createPublicKey, type KeyObject } from 'node:crypto'
import { compactVerify, decodeJwt, decodeProtectedHeader } from 'jose'
import { readGrant } from '#io/auth/tokens/grant.ts'
import { parseJwks } from '#io/auth/keys/jwks-document.ts'
import { formatKeyFingerprint } from '#io/auth/keys/key-fingerprint.ts'
import { getKeyAlgorithms, hashKey, splitPublicPems } from '#io/auth/keys/verification-key.ts'
import { unquote } from '#std/key-text.ts'
import { readSigningKey } from './signing-key.ts'
import { type Claims, formatClaimTime } from '#io/jwt/claims.ts'
import { type PikoToken, readPikoToken } from '#io/jwt/piko-token.ts'
import { explainPostdated } from '#io/jwt/token-identity.ts'
import { unroundedClaims } from '#io/jwt/unverified-claims.ts'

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
  readonly warning?: string
  readonly claims: Claims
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
  const { alg = '', kid } = decodeHeader(token)
  const pikoToken = readPikoToken(token)
  const { issuedAtMs, expiresAtMs } = pikoToken.identity
  const warning = explainPostdated(pikoToken.identity, nowMs)
  const signer = keyText === '' ? undefined : await findSigner(token, { alg, keyText })
  return {
    algorithm: alg,
    ...(kid !== undefined && { key_id: kid }),
    state: getTokenState(pikoToken, nowMs),
    signature: keyText === '' ? 'not checked' : signer === undefined ? 'invalid' : 'valid',
    ...(signer !== undefined && { key_fingerprint: formatKeyFingerprint(hashKey(signer)) }),
    ...(issuedAtMs !== 0 && { issued_at: formatClaimTime(issuedAtMs / 1_000) }),
    expires_at: expiresAtMs === Infinity ? 'never' : formatClaimTime(expiresAtMs / 1_000),
    ...(warning !== undefined && { warning }),
    claims: unroundedClaims(token),
  }
}

/** Throws unless both the header and the payload are well-formed. */
function decodeHeader(token: string) {
  try {
    decodeJwt(token)
    return decodeProtectedHeader(token)
  } catch {
    // Discard the library's message, which could quote the possibly secret input.
    throw new Error('the input is not a token (JWT)')
  }
}

function getTokenState(token: PikoToken, nowMs: number): TokenReport['state'] {
  const grant = readGrant(token, { requireEndpoints: false, keyFingerprint: '' })
  if (grant === undefined || token.malformedTime !== undefined) return 'malformed'
  if (grant.expiresAtMs <= nowMs) return 'expired'
  return token.notBeforeMs > nowMs ? 'not yet valid' : 'current'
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
