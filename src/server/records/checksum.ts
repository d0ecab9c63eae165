import { createHash } from 'node:crypto'
import { hashOf } from './record.ts'

/**
 * A checksum is the last member of a JSON object, and covers all text before it. Older releases
 * ignore the member, and write none.
 *
 *     {"atMs":1,"records":[],"checksum":"8c1f0e6d2b7a9354"}
 *     └────── covered ──────┘
 */
const ENDING = /^,"checksum":"([0-9a-f]{16})"}$/
const ENDING_LENGTH = ',"checksum":""}'.length + 16

/** Adds a checksum to the JSON of an object that has members. */
export function withChecksum(json: string): string {
  return [...closedWithChecksum([json.slice(0, -1)])].join('')
}

/** The same for pieces of such JSON that lack its last brace. */
export function* closedWithChecksum(covered: Iterable<string>): Generator<string> {
  const hash = createHash('sha256')
  for (const piece of covered) {
    hash.update(piece)
    yield piece
  }
  yield `,"checksum":"${hash.digest().toString('hex', 0, 8)}"}`
}

/** Whether the text ends as `withChecksum` ends it, and the checksum is right. */
export function hasRightChecksum(text: string): boolean {
  const [, checksum] = ENDING.exec(text.slice(-ENDING_LENGTH)) ?? []
  return checksum === hashOf(text.slice(0, -ENDING_LENGTH)).toString('hex', 0, 8)
}

export function endsWithChecksum(text: string): boolean {
  return ENDING.test(text.slice(-ENDING_LENGTH))
}
