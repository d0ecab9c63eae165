import { createCipheriv, createDecipheriv, createHmac, hkdfSync, randomBytes } from 'node:crypto'

const KEY_BYTES = 32
const SALT_BYTES = 16
const TAG_BYTES = 16
const CIPHER = 'aes-256-gcm'

/** Each value is encrypted with a unique key, so a fixed nonce is safe. */
const NONCE = Buffer.alloc(12)

/**
 * Authenticated encryption for cookies and tickets that browsers store, which keeps the nodes
 * stateless.
 *
 *     base64url( salt (16) │ JSON encrypted with AES-256-GCM │ tag (16) )
 *
 * A value can only be decrypted with the purpose and site ID that it was encrypted with. With
 * random nonces, one key can safely encrypt only a limited number of values (NIST SP 800-38D §8.3),
 * and any client could make a node exceed that number. Each value therefore gets its own key,
 * derived from a random salt.
 */
export class LoginCipher<Value> {
  private readonly keys: readonly Buffer[]

  /** Encrypts with the first of `secrets`, and decrypts with any of them. */
  constructor(secrets: readonly string[], purpose: readonly string[]) {
    const info = createHmac('sha256', 'piko login').update(JSON.stringify(purpose)).digest()
    this.keys = secrets.map((secret) =>
      Buffer.from(hkdfSync('sha256', secret, 'piko login', info, KEY_BYTES)),
    )
  }

  encrypt(value: Value, siteId: string): string {
    const salt = randomBytes(SALT_BYTES)
    const cipher = createCipheriv(CIPHER, deriveKey(this.keys[0] as Buffer, salt, siteId), NONCE)
    const ciphertext = [cipher.update(JSON.stringify(value)), cipher.final()]
    return Buffer.concat([salt, ...ciphertext, cipher.getAuthTag()]).toString('base64url')
  }

  /**
   * Decrypts a value. Returns undefined if it was tampered with or was encrypted for a different
   * site ID.
   */
  decrypt(text: string, siteId: string): Value | undefined {
    const bytes = Buffer.from(text, 'base64url')
    if (bytes.length <= SALT_BYTES + TAG_BYTES || bytes.toString('base64url') !== text) {
      return undefined
    }
    const salt = bytes.subarray(0, SALT_BYTES)
    for (const key of this.keys) {
      const decipher = createDecipheriv(CIPHER, deriveKey(key, salt, siteId), NONCE)
      decipher.setAuthTag(bytes.subarray(-TAG_BYTES))
      const json = decipher.update(bytes.subarray(SALT_BYTES, -TAG_BYTES))
      try {
        decipher.final()
        return JSON.parse(json.toString()) as Value
      } catch {
        // Try the next key.
      }
    }
    return undefined
  }
}

function deriveKey(key: Buffer, salt: Buffer, siteId: string): Buffer {
  return createHmac('sha256', key).update(salt).update(siteId).digest()
}
