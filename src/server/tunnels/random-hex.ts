import { randomFillSync } from 'node:crypto'
import { assert } from '#std/assert.ts'

/** Random bytes are fetched in bulk, because a call into OpenSSL costs far more than the bytes. */
const pool = Buffer.alloc(4_096)
let usedBytes = pool.length

/** Returns `byteCount` cryptographically secure random bytes in hexadecimal. */
export function randomHex(byteCount: number): string {
  assert(byteCount <= pool.length, 'byteCount must not exceed the pool size')
  if (usedBytes + byteCount > pool.length) {
    randomFillSync(pool)
    usedBytes = 0
  }
  usedBytes += byteCount
  return pool.toString('hex', usedBytes - byteCount, usedBytes)
}
