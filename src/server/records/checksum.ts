import { createHash } from 'node:crypto'
import { hashOf } from './record.ts'

/**
 * Matches the checksum, which is the last property of a JSON object and covers all the text before
 * it. Older releases ignore the property and do not write it.
 *
 *     {"atMs":1,"records":[],"checksum":"8c1f0e6d2b7a9354"}
 *     └────── covered ──────┘
 */
const ENDING = /^,"checksum":"([0-9a-f]{16})"}$/
const ENDING_LENGTH = ',"checksum":""}'.length + 16

/** Appends a checksum to a serialized, non-empty JSON object. */
export function withChecksum(json: string): string {
  return [...closedWithChecksum([json.slice(0, -1)])].join('')
}

/**
 * The streaming form of `withChecksum`. Takes chunks of a JSON object without its closing brace.
 */
export function* closedWithChecksum(covered: Iterable<string>): Generator<string> {
  const hash = createHash('sha256')
  for (const piece of covered) {
    hash.update(piece)
    yield piece
  }
  yield `,"checksum":"${hash.digest().toString('hex', 0, 8)}"}`
}

/** Whether the text ends with a checksum that matches its contents. */
export function hasRightChecksum(text: string): boolean {
  const [, checksum] = ENDING.exec(text.slice(-ENDING_LENGTH)) ?? []
  return checksum === hashOf(text.slice(0, -ENDING_LENGTH)).toString('hex', 0, 8)
}

export function endsWithChecksum(text: string): boolean {
  return ENDING.test(text.slice(-ENDING_LENGTH))
}
