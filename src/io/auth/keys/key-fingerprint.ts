import { pbkdf2Sync } from 'node:crypto'

const FINGERPRINT_BYTES = 8

/** Makes a guess several times as costly as checking it against a token's signature. */
const ITERATIONS = 16

/**
 * Converts the internal fingerprint of a key (`Grant.keyFingerprint`) to the form that operators
 * see and type: 16 hexadecimal digits. The result is the same in all releases.
 *
 * The internal fingerprint must never be shown. For an HMAC key, it is the plain SHA-256 hash of
 * the secret, which public tables of password hashes can reverse.
 */
export function formatKeyFingerprint(internalFingerprint: string): string {
  const salt = 'piko key fingerprint'
  const bytes = pbkdf2Sync(internalFingerprint, salt, ITERATIONS, FINGERPRINT_BYTES, 'sha256')
  return bytes.toString('hex')
}

/** Whether the text has the form of a result of `formatKeyFingerprint`. */
export function isKeyFingerprint(text: string): boolean {
  return /^[\da-f]{16}$/.test(text)
}
