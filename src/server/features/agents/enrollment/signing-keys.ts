import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { DAY_MS } from '../../../../std/duration.ts'
import { shaped } from '../../../../std/shape.ts'
import { defineRecordKind } from '../../../records/record-kind.ts'
import type { RecordStore } from '../../../records/record-store.ts'

/**
 * An HMAC key that all nodes share, by a random id. The record never expires, so a cluster that was
 * stopped for any length of time still has a key for its agents.
 */
export const SIGNING_KEY = defineRecordKind({
  name: 'agent-signing-key',
  parse: shaped({ secret: 'text', createdAtMs: 'integer' }),
  budget: 100,
  hasPrivateKeys: true,
})

/** How long a new key waits before it signs, so that it reaches all nodes before its tokens do. */
const PUBLISH_MS = 600_000

/** Signs text with one key: HMAC-SHA-256, in base64url. */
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
 * current key stays in use. If two nodes rotate at once, both new keys are valid.
 */
export class SigningKeys {
  private readonly records: Pick<RecordStore, 'get' | 'list' | 'put' | 'delete'>

  constructor(records: SigningKeys['records']) {
    this.records = records
  }

  /**
   * The newest key that has had time to reach all nodes. The first key of a cluster signs at once.
   * Undefined while there is no key: the first one is created with the first join key.
   */
  signer(nowMs: number): Signer | undefined {
    const keys = this.byAge()
    const key = keys.findLast(({ value }) => value.createdAtMs + PUBLISH_MS <= nowMs) ?? keys[0]
    return key && { id: key.key, sign: (text) => hmac(key.value.secret, text) }
  }

  /** Whether the signature is right; undefined if this node has no key with the id. */
  verify(id: string, text: string, signature: string): boolean | undefined {
    const key = this.records.get(SIGNING_KEY, id)
    if (key === undefined) return undefined
    const [right, given] = [Buffer.from(hmac(key.value.secret, text)), Buffer.from(signature)]
    return right.length === given.length && timingSafeEqual(right, given)
  }

  /**
   * Creates a key if the newest is a day old or there is none, and deletes the keys whose tokens
   * have all expired. Rejects like `RecordStore.put`.
   */
  async rotate(nowMs: number, tokenLifetimeMs: number): Promise<void> {
    // A key that a fast clock has dated ahead must not hold up the rotation until that date.
    const keys = this.byAge().filter(({ value }) => value.createdAtMs < nowMs + DAY_MS)
    if ((keys.at(-1)?.value.createdAtMs ?? Number.NEGATIVE_INFINITY) + DAY_MS <= nowMs) {
      const value = { secret: randomBytes(32).toString('base64url'), createdAtMs: nowMs }
      await this.records.put(SIGNING_KEY, randomBytes(8).toString('hex'), value)
    }
    // A key from before this time took over more than a token's lifetime ago, with PUBLISH_MS to
    // spare. So the keys that are older than it have no valid tokens.
    const settledMs = nowMs - 2 * PUBLISH_MS - tokenLifetimeMs
    const outdated = keys.filter(({ value }) => value.createdAtMs <= settledMs).slice(0, -1)
    for (const { key } of outdated) await this.records.delete(SIGNING_KEY, key)
  }

  private byAge() {
    const keys = this.records.list(SIGNING_KEY)
    return keys.toSorted((a, b) => a.value.createdAtMs - b.value.createdAtMs)
  }
}

function hmac(secret: string, text: string): string {
  return createHmac('sha256', secret).update(text).digest('base64url')
}
