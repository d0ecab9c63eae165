import { CHUNK_TAIL, formatChunkSize, formatLastChunk } from '#core/http1/body/chunked-encoder.ts'
import { formatFieldLines } from '#core/http1/head/field-lines.ts'
import type { RawHeaders } from '#core/http/headers.ts'
import { encodeLatin1 } from './latin1.ts'

/** Chunks up to this size are copied into one buffer with their framing, to save two writes. */
const COALESCE_BYTES_MAX = 16 * 1024

const CHUNK_TAIL_BYTES = encodeLatin1(CHUNK_TAIL)

/** Encodes body data as a chunk (RFC 9112 §7.1). The returned buffers must be sent in order. */
export function encodeChunk(bytes: Uint8Array): Uint8Array[] {
  const parts = [encodeLatin1(formatChunkSize(bytes.length)), bytes, CHUNK_TAIL_BYTES]
  return bytes.length <= COALESCE_BYTES_MAX ? [Buffer.concat(parts)] : parts
}

/** Encodes the end of a chunked body. */
export function encodeLastChunk(trailers: RawHeaders): Buffer {
  return encodeLatin1(formatLastChunk(trailers))
}

/** Encodes a trailer section that follows a Content-Length body. */
export function encodeTrailers(trailers: RawHeaders): Buffer {
  return encodeLatin1(`${formatFieldLines(trailers)}\r\n`)
}
