import { createCipheriv, createDecipheriv, createHmac, hkdfSync, randomBytes } from 'node:crypto'

const KEY_BYTES = 32
const SALT_BYTES = 16
const TAG_BYTES = 16
const CIPHER = 'aes-256-gcm'

/** Each value has a key of its own, so the nonce can be fixed. */
const NONCE = Buffer.alloc(12)

/**
 * Encrypts values that browsers hold for the cluster, so that no node keeps state.
 *
 *     base64url( salt (16) │ JSON, by AES-256-GCM │ tag (16) )
 *
 * A value opens only with the purpose and the place that it was sealed for. Anyone can make a node
 * seal values without end, more than random nonces allow under one key (NIST SP 800-38D §8.3):
 * hence the salt, from which the key of a value follows.
 */
export class Seal<Value> {
  private readonly keys: readonly Buffer[]

  /** It seals with the first of `secrets`, and opens with any. */
  constructor(secrets: readonly string[], purpose: readonly string[]) {
    const info = createHmac('sha256', 'piko login').update(JSON.stringify(purpose)).digest()
    this.keys = secrets.map((secret) =>
      Buffer.from(hkdfSync('sha256', secret, 'piko login', info, KEY_BYTES)),
    )
  }

  close(value: Value, place: string): string {
    const salt = randomBytes(SALT_BYTES)
    const cipher = createCipheriv(CIPHER, keyOf(this.keys[0] as Buffer, salt, place), NONCE)
    const encrypted = [cipher.update(JSON.stringify(value)), cipher.final()]
    return Buffer.concat([salt, ...encrypted, cipher.getAuthTag()]).toString('base64url')
  }

  /** Undefined for every text that `close` did not return for this place. */
  open(text: string, place: string): Value | undefined {
    const bytes = Buffer.from(text, 'base64url')
    if (bytes.length <= SALT_BYTES + TAG_BYTES || bytes.toString('base64url') !== text) {
      return undefined
    }
    const salt = bytes.subarray(0, SALT_BYTES)
    for (const key of this.keys) {
      const decipher = createDecipheriv(CIPHER, keyOf(key, salt, place), NONCE)
      decipher.setAuthTag(bytes.subarray(-TAG_BYTES))
      const json = decipher.update(bytes.subarray(SALT_BYTES, -TAG_BYTES))
      try {
        decipher.final()
        return JSON.parse(json.toString()) as Value
      } catch {
        // Another key may fit.
      }
    }
    return undefined
  }
}

function keyOf(key: Buffer, salt: Buffer, place: string): Buffer {
  return createHmac('sha256', key).update(salt).update(place).digest()
}
