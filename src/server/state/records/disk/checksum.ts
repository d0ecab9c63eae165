import { createHash } from 'node:crypto'
import { sha256 } from '../store/record.ts'

/**
 * Matches the checksum, which is the last property of a JSON object and covers all the text before
 * it. Files that early releases stored lack it.
 *
 *     {"atMs":1,"records":[],"checksum":"8c1f0e6d2b7a9354"}
 *     └────── covered ──────┘
 */
const SUFFIX_PATTERN = /^,"checksum":"([0-9a-f]{16})"}$/
const SUFFIX_LENGTH = ',"checksum":""}'.length + 16

/** Appends a checksum to a serialized, non-empty JSON object. */
export function withChecksum(json: string): string {
  return [...streamWithChecksum([json.slice(0, -1)])].join('')
}

/**
 * The streaming form of `withChecksum`. Takes chunks of a JSON object without its closing brace.
 */
export function* streamWithChecksum(chunks: Iterable<string>): Generator<string> {
  const hash = createHash('sha256')
  for (const chunk of chunks) {
    hash.update(chunk)
    yield chunk
  }
  yield `,"checksum":"${hash.digest().toString('hex', 0, 8)}"}`
}

/** Whether the text ends with a checksum that matches its contents. */
export function hasValidChecksum(text: string): boolean {
  const [, checksum] = SUFFIX_PATTERN.exec(text.slice(-SUFFIX_LENGTH)) ?? []
  return checksum === sha256(text.slice(0, -SUFFIX_LENGTH)).toString('hex', 0, 8)
}

export function endsWithChecksum(text: string): boolean {
  return SUFFIX_PATTERN.test(text.slice(-SUFFIX_LENGTH))
}
