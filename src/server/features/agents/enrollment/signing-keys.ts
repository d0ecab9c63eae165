import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { DAY_MS } from '#std/duration.ts'
import { shapeValidator } from '#std/shape.ts'
import { defineRecordKind } from '../../../state/records/record-kind.ts'
import type { RecordStore } from '../../../state/records/record-store.ts'

/**
 * An HMAC key shared by all nodes, stored under a random ID. The record has no TTL, so the key is
 * still available after any length of cluster downtime.
 */
export const SIGNING_KEY = defineRecordKind({
  name: 'agent-signing-key',
  parse: shapeValidator({ secret: 'text', createdAtMs: 'integer' }),
  budget: 100,
  hasPrivateKeys: true,
})

/**
 * The delay before a new key is used for signing. This lets the key replicate to all nodes before
 * they have to verify its tokens.
 */
const PROPAGATION_DELAY_MS = 600_000

/** Signs strings with one key, using HMAC-SHA-256 encoded as base64url. */
export interface Signer {
  readonly id: string
  readonly sign: (text: string) => string
}

/**
 * The keys with which nodes sign challenges and the tokens of enrolled agents.
 *
 *     created ──10 min──▶ signs ──a day──▶ verifies only ──its last token expires──▶ deleted
 *
 * A key stops signing only when its successor takes over. So while records cannot be written, the
 * current key stays in use. If two nodes rotate at once, both new keys are valid. A key that an
 * operator has revoked signs nothing, and counts as missing for the rotation.
 */
export class SigningKeys {
  private readonly records: Pick<RecordStore, 'get' | 'list' | 'put' | 'delete'>
  private readonly isRevoked: (id: string) => boolean

  constructor(records: SigningKeys['records'], isRevoked: (id: string) => boolean = () => false) {
    this.records = records
    this.isRevoked = isRevoked
  }

  /**
   * Returns a signer for the newest key that has had time to reach all nodes. A cluster's first key
   * is used immediately. Returns undefined if there is no key yet; the first is created along with
   * the first join key.
   */
  getSigner(nowMs: number): Signer | undefined {
    const keys = this.listOldestFirst().filter(({ key }) => !this.isRevoked(key))
    const key =
      keys.findLast(({ value }) => value.createdAtMs + PROPAGATION_DELAY_MS <= nowMs) ?? keys[0]
    return key && { id: key.key, sign: (text) => hmac(key.value.secret, text) }
  }

  /** Returns whether the signature is valid, or undefined if this node has no key with that ID. */
  verify(id: string, text: string, signature: string): boolean | undefined {
    const key = this.records.get(SIGNING_KEY, id)
    if (key === undefined) return undefined
    const [expectedSignature, actualSignature] = [
      Buffer.from(hmac(key.value.secret, text)),
      Buffer.from(signature),
    ]
    return (
      expectedSignature.length === actualSignature.length &&
      timingSafeEqual(expectedSignature, actualSignature)
    )
  }

  /**
   * Creates a new key if there is no key or the newest is a day old. Deletes keys whose tokens have
   * all expired. Rejects if a write fails.
   */
  async rotate(nowMs: number, tokenLifetimeMs: number): Promise<void> {
    // Ignore keys that a skewed clock dated far in the future, since they would block rotation
    // until that date.
    const keys = this.listOldestFirst().filter(({ value }) => value.createdAtMs < nowMs + DAY_MS)
    const newestKey = keys.findLast(({ key }) => !this.isRevoked(key))
    if ((newestKey?.value.createdAtMs ?? Number.NEGATIVE_INFINITY) + DAY_MS <= nowMs) {
      const value = { secret: randomBytes(32).toString('base64url'), createdAtMs: nowMs }
      await this.records.put(SIGNING_KEY, randomBytes(8).toString('hex'), value)
    }
    // Keep the newest key created before this cutoff, and delete the older ones. That key has been
    // signing for more than a token lifetime (plus a margin), so all tokens from older keys have
    // expired.
    const cutoffMs = nowMs - 2 * PROPAGATION_DELAY_MS - tokenLifetimeMs
    const obsoleteKeys = keys.filter(({ value }) => value.createdAtMs <= cutoffMs).slice(0, -1)
    for (const { key } of obsoleteKeys) await this.records.delete(SIGNING_KEY, key)
  }

  private listOldestFirst() {
    const keys = this.records.list(SIGNING_KEY)
    return keys.toSorted((a, b) => a.value.createdAtMs - b.value.createdAtMs)
  }
}

function hmac(secret: string, text: string): string {
  return createHmac('sha256', secret).update(text).digest('base64url')
}
