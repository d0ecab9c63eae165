import {
  createPrivateKey,
  createPublicKey,
  createSecretKey,
  generateKeyPairSync,
  type JsonWebKey,
  type KeyObject,
  randomBytes,
} from 'node:crypto'
import { calculateJwkThumbprint, SignJWT } from 'jose'
import { getKeyAlgorithms, isPublicKey } from '#io/auth/keys/verification-key.ts'
import { parsePemBlocks, type PemBlock } from '#std/key-text.ts'

/** A key that signs tokens. */
export interface SigningKey {
  readonly key: KeyObject
  readonly algorithm: string
  /** The `kid` of its public key. Undefined for an HMAC secret. */
  readonly id: string | undefined
}

export type Algorithm = 'ES256' | 'ES384' | 'ES512' | 'RS256' | 'EdDSA' | 'HS256'

/** The size of a generated HMAC secret. It matches the hash size of HS256 (RFC 7518 §3.2). */
const SECRET_BYTES = 32
const RSA_BITS = 3_072

/** Generates a key: a PKCS #8 PEM private key or, for HS256, a hex-encoded secret. */
export function newSigningKey(algorithm: Algorithm): string {
  if (algorithm === 'HS256') return `${randomBytes(SECRET_BYTES).toString('hex')}\n`
  return newPrivateKey(algorithm).export({ type: 'pkcs8', format: 'pem' }) as string
}

function newPrivateKey(algorithm: Exclude<Algorithm, 'HS256'>): KeyObject {
  switch (algorithm) {
    case 'RS256':
      return generateKeyPairSync('rsa', { modulusLength: RSA_BITS }).privateKey
    case 'EdDSA':
      return generateKeyPairSync('ed25519').privateKey
    default:
      return generateKeyPairSync('ec', { namedCurve: `P-${CURVES[algorithm]}` }).privateKey
  }
}

const CURVES = { ES256: 256, ES384: 384, ES512: 521 } as const

/**
 * Parses a PEM private key, treating any other text as an HMAC secret. Rejects with a descriptive
 * Error that contains no key material.
 */
export async function readSigningKey(text: string): Promise<SigningKey> {
  const blocks = parsePemBlocks(text)
  const block = blocks.find(({ label }) => label.endsWith('PRIVATE KEY'))
  if (block === undefined && isPublicKey(text)) {
    throw new Error('the key is a public key, but tokens must be signed with the private key')
  }
  const key = blocks.length > 0 ? parsePrivateKey(block) : createSecretKey(text, 'utf8')
  const [algorithm] = getKeyAlgorithms(key)
  if (algorithm === undefined) throw new Error('this key type has no supported signing algorithm')
  const id = key.type === 'secret' ? undefined : await computeKeyId(createPublicKey(key))
  return { key, algorithm, id }
}

export async function signToken(
  claims: Readonly<Record<string, unknown>>,
  { key, algorithm, id }: SigningKey,
): Promise<string> {
  const header = { alg: algorithm, ...(id !== undefined && { kid: id }) }
  return new SignJWT(claims).setProtectedHeader(header).sign(key)
}

/** Serializes the public key as a key set (RFC 7517), with its thumbprint as `kid`. */
export function publicKeySet({ key, algorithm, id }: SigningKey): string {
  const jwk: JsonWebKey = createPublicKey(key).export({ format: 'jwk' })
  const keys = [{ ...jwk, kid: id, alg: algorithm, use: 'sig' }]
  return `${JSON.stringify({ keys }, undefined, 2)}\n`
}

/** Serializes the public key as PEM. */
export function publicPem({ key }: SigningKey): string {
  return createPublicKey(key).export({ type: 'spki', format: 'pem' }) as string
}

/** Computes the JWK thumbprint (RFC 7638), which is deterministic for a given key. */
async function computeKeyId(key: KeyObject): Promise<string> {
  return calculateJwkThumbprint(key.export({ format: 'jwk' }))
}

function parsePrivateKey(block: PemBlock | undefined): KeyObject {
  if (block?.isEncrypted === true)
    throw new Error('the private key is encrypted; remove its passphrase first')
  try {
    return createPrivateKey(block?.pem ?? '')
  } catch {
    throw new Error('the key is not a PEM private key')
  }
}
