import { assert } from '../../std/assert.ts'
import { formatFieldLines } from '../head/field-lines.ts'
import type { Fields } from '../../http/fields.ts'

/**
 * Chunked framing around the data, which is not copied (RFC 9112 §7.1):
 *
 *     chunkLead(31)  31 bytes  CHUNK_TAIL   …   lastChunk([])
 *     1f CR LF       data      CR LF            0 CR LF CR LF
 */
export const CHUNK_TAIL = '\r\n'

/** The size line before a chunk's data. A size of 0 would end the body. */
export function chunkLead(byteLength: number): string {
  assert(Number.isSafeInteger(byteLength) && byteLength > 0, 'a chunk has bytes')
  return `${byteLength.toString(16)}\r\n`
}

/** The end of the body, with its trailers. */
export function lastChunk(trailers: Readonly<Fields>): string {
  return `0\r\n${formatFieldLines(trailers)}\r\n`
}
