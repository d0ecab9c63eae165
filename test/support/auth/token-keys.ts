import {
  createPrivateKey,
  createPublicKey,
  createSecretKey,
  generateKeyPairSync,
  randomBytes,
} from 'node:crypto'
import type { JsonWebKey, KeyObject } from 'node:crypto'
import { SignJWT } from 'jose'
import type { JWTPayload } from 'jose'

/** A key that signs tokens. */
export interface SigningKey {
  readonly algorithm: string
  readonly privateKey: KeyObject
  /** The key that verifies tokens: a public key in PEM, or the secret itself. */
  readonly verifier: string
}

const CURVES: Record<string, string> = { ES256: 'P-256', ES384: 'P-384', ES512: 'P-521' }

/** Generates a key for RS256, ES384, HS512, … */
export function makeSigningKey(algorithm: string): SigningKey {
  if (algorithm.startsWith('HS')) {
    const verifier = randomBytes(64).toString('hex')
    return { algorithm, verifier, privateKey: createSecretKey(verifier, 'utf8') }
  }
  const namedCurve = CURVES[algorithm]
  const { privateKey, publicKey } =
    namedCurve === undefined
      ? generateKeyPairSync('rsa', { modulusLength: 2_048 })
      : generateKeyPairSync('ec', { namedCurve })
  // Through PEM: Node 20 can deadlock when a key that it has just generated is exported as JWK.
  const pem = privateKey.export({ type: 'pkcs8', format: 'pem' })
  const verifier = String(publicKey.export({ type: 'spki', format: 'pem' }))
  return { algorithm, verifier, privateKey: createPrivateKey(pem) }
}

/** Signs a token with these claims and the key id `kid`. */
export async function signToken(
  { algorithm, privateKey }: SigningKey,
  claims: JWTPayload = {},
  kid?: string,
): Promise<string> {
  const header = { alg: algorithm, ...(kid !== undefined && { kid }) }
  return new SignJWT(claims).setProtectedHeader(header).sign(privateKey)
}

/** Returns the public key as an entry of a JWKS. */
export function publicJwk({ verifier }: SigningKey, fields: JsonWebKey = {}): JsonWebKey {
  return { ...createPublicKey(verifier).export({ format: 'jwk' }), ...fields }
}

/** A time for the claims `exp` and `nbf`: seconds since 1970. */
export function secondsFromNow(seconds: number): number {
  return Math.floor(Date.now() / 1_000) + seconds
}
