import { assert } from '#std/assert.ts'
import { formatFieldLines } from '../head/field-lines.ts'
import type { RawHeaders } from '../../http/headers.ts'

/**
 * The CRLF after a chunk's data (RFC 9112 §7.1). Framing is written separately to avoid a copy:
 *
 *     formatChunkSize(31)  31 bytes  CHUNK_TAIL   …   formatLastChunk([])
 *     1f CR LF             data      CR LF            0 CR LF CR LF
 */
export const CHUNK_TAIL = '\r\n'

/** Formats the size line that precedes a chunk's data. A size of 0 would terminate the body. */
export function formatChunkSize(byteLength: number): string {
  assert(Number.isSafeInteger(byteLength) && byteLength > 0, 'a chunk must not be empty')
  return `${byteLength.toString(16)}\r\n`
}

/** Formats the terminating zero-length chunk, followed by the trailers. */
export function formatLastChunk(trailers: Readonly<RawHeaders>): string {
  return `0\r\n${formatFieldLines(trailers)}\r\n`
}
