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
  const covered = json.slice(0, -1)
  return `${covered},"checksum":"${checksumOf(covered)}"}`
}

/** Whether the text ends as `withChecksum` ends it, and the checksum is right. */
export function hasRightChecksum(text: string): boolean {
  const [, checksum] = ENDING.exec(text.slice(-ENDING_LENGTH)) ?? []
  return checksum === checksumOf(text.slice(0, -ENDING_LENGTH))
}

export function endsWithChecksum(text: string): boolean {
  return ENDING.test(text.slice(-ENDING_LENGTH))
}

function checksumOf(text: string): string {
  return hashOf(text).toString('hex', 0, 8)
}
