import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto'

const NONCE_BYTES = 12
const TAG_BYTES = 16

/** Generates a random hex-encoded key for a single export. */
export function generateExportKey(): string {
  return randomBytes(32).toString('hex')
}

/**
 * Encrypts records that contain private keys, for export through the admin API. Returns the nonce,
 * the AES-256-GCM ciphertext and the tag, concatenated and base64-encoded.
 */
export function encryptRecords(records: readonly object[], key: string): string {
  const nonce = randomBytes(NONCE_BYTES)
  const cipher = createCipheriv('aes-256-gcm', Buffer.from(key, 'hex'), nonce)
  const segments = [
    nonce,
    cipher.update(JSON.stringify(records)),
    cipher.final(),
    cipher.getAuthTag(),
  ]
  return Buffer.concat(segments).toString('base64')
}

/**
 * Decrypts the result of `encryptRecords`. Throws if the key is wrong or the data was tampered
 * with.
 */
export function decryptRecords(encrypted: string, key: string): object[] {
  const bytes = Buffer.from(encrypted, 'base64')
  const nonce = bytes.subarray(0, NONCE_BYTES)
  const decipher = createDecipheriv('aes-256-gcm', Buffer.from(key, 'hex'), nonce)
  decipher.setAuthTag(bytes.subarray(-TAG_BYTES))
  const segments = [decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]
  return JSON.parse(Buffer.concat(segments).toString()) as object[]
}
