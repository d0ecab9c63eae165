import {
  createPublicKey,
  createSecretKey,
  hash,
  type JsonWebKey,
  type KeyObject,
  X509Certificate,
} from 'node:crypto'
import { parsePemBlocks, unquote } from '#std/key-text.ts'

/** A key that verifies signatures. */
export interface VerificationKey {
  readonly key: KeyObject
  /** The key's `kid` in a key set. A key without an id matches any token. */
  readonly id: string | undefined
  /**
   * The algorithms allowed with this key. A token's `alg` header cannot extend this list (RFC 8725
   * §3.1).
   */
  readonly algorithms: readonly string[]
  /** A hash of the key material, independent of its encoding. */
  readonly fingerprint: string
}

/** Minimum RSA key size. Shorter keys are insecure, and jose rejects them (RFC 7518 §3.3). */
const RSA_BITS_MIN = 2_048

const KEYS_MAX = 100

const HMAC_ALGORITHMS = ['HS256', 'HS384', 'HS512']
const RSA_ALGORITHMS = ['RS256', 'RS384', 'RS512']
const RSA_PSS_ALGORITHMS = ['PS256', 'PS384', 'PS512']

/** Maps OpenSSL curve names to algorithms. Each curve has exactly one (RFC 7518 §3.4). */
const ECDSA_ALGORITHMS: ReadonlyMap<string | undefined, readonly string[]> = new Map([
  ['prime256v1', ['ES256']],
  ['secp384r1', ['ES384']],
  ['secp521r1', ['ES512']],
])

/**
 * Creates an HMAC key from the secret's UTF-8 bytes. Throws if the secret is actually a public key.
 */
export function createHmacKey(secret: string): VerificationKey {
  if (isPublicKey(secret)) throw new Error(`the secret ${PUBLIC_KEY_AS_SECRET_ERROR}`)
  return createVerificationKey(createSecretKey(secret, 'utf8'), HMAC_ALGORITHMS)
}

export const PUBLIC_KEY_AS_SECRET_ERROR = 'is a public key, with which anyone could sign tokens'

/** Whether the string is a public key or certificate in PEM, base64, JWK or SSH format. */
export function isPublicKey(text: string): boolean {
  const unquotedText = unquote(text)
  const decodedBytes = Buffer.from(unquotedText, 'base64')
  const decodedText = decodedBytes.toString('latin1')
  if (
    PUBLIC_KEY_PATTERNS.some((pattern) => pattern.test(unquotedText) || pattern.test(decodedText))
  )
    return true
  return [
    () => createPublicKey({ key: decodedBytes, format: 'der', type: 'spki' }),
    () => new X509Certificate(decodedBytes),
  ].some((read) => decodedBytes[0] === 0x30 && succeeds(read))
}

const PUBLIC_KEY_PATTERNS = [
  /BEGIN [A-Z\d ]{0,20}(?:PUBLIC KEY|CERTIFICATE)/,
  /^(?:ssh|ecdsa)-\S+ AAAA/,
  /"kty"\s*:\s*"(?:RSA|EC|OKP)"/,
]

function succeeds(action: () => unknown): boolean {
  try {
    action()
    return true
  } catch {
    return false
  }
}

/**
 * Parses RSA public keys and certificates from PEM. Throws a descriptive Error on invalid input.
 */
export function parseRsaKeys(pem: string): VerificationKey[] {
  return splitPublicPems(pem).map(parseRsaKey)
}

/** Parses ECDSA public keys and certificates (P-256, P-384 or P-521) from PEM. */
export function parseEcdsaKeys(pem: string): VerificationKey[] {
  return splitPublicPems(pem).map(parseEcdsaKey)
}

export function parseRsaKey(pem: string): VerificationKey {
  const key = createPublicKey(pem)
  if (key.asymmetricKeyType !== 'rsa') throw new Error(`it is a key for ${key.asymmetricKeyType}`)
  const { modulusLength = 0 } = key.asymmetricKeyDetails ?? {}
  if (modulusLength < RSA_BITS_MIN) {
    throw new Error(`${modulusLength} bits are too few, ${RSA_BITS_MIN} is the least`)
  }
  return createVerificationKey(key, RSA_ALGORITHMS)
}

export function parseEcdsaKey(pem: string): VerificationKey {
  const key = createPublicKey(pem)
  if (key.asymmetricKeyType !== 'ec') throw new Error(`it is a key for ${key.asymmetricKeyType}`)
  const { namedCurve } = key.asymmetricKeyDetails ?? {}
  const algorithms = ECDSA_ALGORITHMS.get(namedCurve)
  if (algorithms === undefined) throw new Error(`the curve ${namedCurve} is not supported`)
  return createVerificationKey(key, algorithms)
}

/** Why a key cannot be used. */
export interface UnusableKey {
  readonly unusable: string
}

/**
 * Converts a JWK to a verification key. Returns undefined if the JWK is not meant for verifying
 * signatures.
 */
export function parseJwk(jwk: JsonWebKey): VerificationKey | UnusableKey | undefined {
  const { kid, use, key_ops: operations } = jwk
  if (use !== undefined && use !== 'sig') return undefined
  if (Array.isArray(operations) && !operations.includes('verify')) return undefined
  const key = importJwk(jwk)
  if (key === undefined) return { unusable: 'malformed key or unsupported key type' }
  const lengthError = checkKeyLength(key)
  if (lengthError !== undefined) return { unusable: lengthError }
  const supportedAlgorithms = getKeyAlgorithms(key)
  if (supportedAlgorithms.length === 0)
    return { unusable: 'no supported algorithm for this key type' }
  const algorithms =
    typeof jwk['alg'] === 'string'
      ? supportedAlgorithms.filter(equalTo(jwk['alg']))
      : supportedAlgorithms
  if (algorithms.length === 0)
    return { unusable: 'the "alg" parameter does not match the key type' }
  return createVerificationKey(key, algorithms, typeof kid === 'string' ? kid : undefined)
}

function createVerificationKey(
  key: KeyObject,
  algorithms: readonly string[],
  id?: string,
): VerificationKey {
  return { key, id, algorithms, fingerprint: hashKey(key) }
}

/** Returns the internal fingerprint of a public or secret key. See `formatKeyFingerprint`. */
export function hashKey(key: KeyObject): string {
  const keyMaterial =
    key.type === 'secret' ? key.export() : key.export({ type: 'spki', format: 'der' })
  return hash('sha256', keyMaterial, 'base64')
}

function importJwk(jwk: JsonWebKey): KeyObject | undefined {
  try {
    if (jwk.kty !== 'oct') return createPublicKey({ key: jwk, format: 'jwk' })
    return jwk.k === undefined ? undefined : createSecretKey(Buffer.from(jwk.k, 'base64url'))
  } catch {
    return undefined
  }
}

/**
 * Returns an error message for a short RSA key or an empty secret, which the JWT library cannot
 * use. The minimum length of non-empty secrets is checked separately (`auth.min_key_bytes`).
 */
function checkKeyLength(key: KeyObject): string | undefined {
  const { symmetricKeySize, asymmetricKeyType, asymmetricKeyDetails } = key
  if (symmetricKeySize === 0) return 'the key is empty'
  const { modulusLength = 0 } = asymmetricKeyDetails ?? {}
  return asymmetricKeyType === 'rsa' && modulusLength < RSA_BITS_MIN
    ? `the RSA key has ${modulusLength} bits, but must have at least ${RSA_BITS_MIN}`
    : undefined
}

/** Returns the algorithms that a public, private or secret key supports, most common first. */
export function getKeyAlgorithms(key: KeyObject): readonly string[] {
  const { namedCurve } = key.asymmetricKeyDetails ?? {}
  switch (key.asymmetricKeyType) {
    case undefined:
      return HMAC_ALGORITHMS
    case 'rsa':
      return [...RSA_ALGORITHMS, ...RSA_PSS_ALGORITHMS]
    case 'ec':
      return ECDSA_ALGORITHMS.get(namedCurve) ?? []
    case 'ed25519':
      return ['EdDSA', 'Ed25519']
    default:
      return []
  }
}

/**
 * Splits PEM text into its public keys and certificates. CA certificates in a chain are dropped,
 * because they are not meant for verifying tokens.
 */
export function splitPublicPems(text: string): string[] {
  // Node would derive the public key, but a private key here is a misconfiguration worth reporting.
  if (text.includes('PRIVATE KEY')) throw new Error('it is a private key')
  const blocks = parsePemBlocks(text).filter(({ label }) => !label.endsWith('PARAMETERS'))
  if (blocks.length === 0) throw new Error('it is not a public key in PEM')
  if (blocks.length > KEYS_MAX) throw new Error(`it has more than ${KEYS_MAX} keys`)
  const parsedKeys = blocks.map(({ label, pem = '' }, index) => {
    try {
      const certificate = label.endsWith('CERTIFICATE') ? new X509Certificate(pem) : undefined
      return { pem, key: createPublicKey(pem), certificate }
    } catch (cause) {
      throw new Error(`key ${index + 1} is cut off or damaged`, { cause })
    }
  })
  const isCa = (key: KeyObject): boolean =>
    parsedKeys.some((other) => !other.key.equals(key) && other.certificate?.verify(key) === true)
  return parsedKeys.filter(({ key }) => !isCa(key)).map(({ pem }) => pem)
}

function equalTo(expected: string): (value: string) => boolean {
  return (value) => value === expected
}

/** An HMAC key must be at least as long as the hash output, 32 bytes for HS256 (RFC 7518 §3.2). */
export const HMAC_BYTES_MIN = 32

/**
 * Whether the key is an HMAC secret shorter than `byteLength`. Short secrets can be brute-forced to
 * forge tokens.
 */
export function isSecretShorterThan({ key }: VerificationKey, byteLength: number): boolean {
  return key.symmetricKeySize !== undefined && key.symmetricKeySize < byteLength
}

/** Formats a message fragment such as `has fewer than 32 bytes`. */
export function describeTooShort(byteLength: number): string {
  return `has fewer than ${byteLength} bytes`
}
