import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { shaped } from '../../../../std/shape.ts'
import { defineRecordKind } from '../../../records/record-kind.ts'
import type { RecordStore } from '../../../records/record-store.ts'

/** A secret of all nodes, under a random id. It has no end: agents return after any absence. */
export const SIGNING_KEY = defineRecordKind({
  name: 'agent-signing-key',
  parse: shaped({ secret: 'text', createdAtMs: 'integer' }),
  budget: 100,
  hasPrivateKeys: true,
})

const ROTATE_MS = 86_400_000
/** Every node has a new key by then, so the tokens of that key are valid everywhere. */
const PUBLISH_MS = 600_000

/** Signs with one key (HMAC-SHA-256), in base64url. */
export interface Signer {
  readonly id: string
  readonly sign: (text: string) => string
}

/**
 * The keys with which nodes sign challenges and the tokens of enrolled agents.
 *
 *     made ──10 min──▶ signs ──a day──▶ verifies only ──its last token ends──▶ deleted
 *
 * While no record can be written, the newest key goes on signing.
 */
export class SigningKeys {
  private readonly records: Pick<RecordStore, 'get' | 'list' | 'put' | 'delete'>

  constructor(records: SigningKeys['records']) {
    this.records = records
  }

  /** Undefined in a cluster that never had a join key. */
  signer(nowMs: number): Signer | undefined {
    const keys = this.byAge()
    const key = keys.findLast(({ value }) => value.createdAtMs + PUBLISH_MS <= nowMs) ?? keys[0]
    return key && { id: key.key, sign: (text) => hmac(key.value.secret, text) }
  }

  /** Undefined when this node has no key with the id. */
  verify(id: string, text: string, signature: string): boolean | undefined {
    const key = this.records.get(SIGNING_KEY, id)
    if (key === undefined) return undefined
    const [right, given] = [Buffer.from(hmac(key.value.secret, text)), Buffer.from(signature)]
    return right.length === given.length && timingSafeEqual(right, given)
  }

  /** Makes the first key or the next one, and deletes those without tokens. Rejects like `put`. */
  async rotate(nowMs: number, tokenLifetimeMs: number): Promise<void> {
    const keys = this.byAge()
    if ((keys.at(-1)?.value.createdAtMs ?? Number.NEGATIVE_INFINITY) + ROTATE_MS <= nowMs) {
      const value = { secret: randomBytes(32).toString('base64url'), createdAtMs: nowMs }
      await this.records.put(SIGNING_KEY, randomBytes(8).toString('hex'), value)
    }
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
