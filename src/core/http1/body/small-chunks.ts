import { CR, LF } from '../../http/characters.ts'

const CRLF_BYTES = 2
const SIZE_DIGITS_MAX = 2

/** The concatenated data of several chunks, and the index after the last one. */
export interface CoalescedChunks {
  readonly data: Uint8Array
  readonly end: number
}

/**
 * Coalesces a run of complete chunks of up to 255 bytes each, beginning with the size line at
 * `start`. One read can contain ten thousand such chunks, and each would otherwise cost a frame or
 * a write on every later hop. Anything else ends the run and is left to the decoder, which also
 * detects malformed input.
 */
export function coalesceSmallChunks(bytes: Uint8Array, start: number): CoalescedChunks | undefined {
  let end = start
  let length = 0
  for (let size = smallChunkSizeAt(bytes, end); size > 0; size = smallChunkSizeAt(bytes, end)) {
    length += size
    end = findDataStart(bytes, end) + size + CRLF_BYTES
  }
  if (length === 0) return undefined
  const data = new Uint8Array(length)
  for (let offset = start, to = 0; offset < end; offset += CRLF_BYTES) {
    const copyEnd = to + smallChunkSizeAt(bytes, offset)
    offset = findDataStart(bytes, offset)
    while (to < copyEnd) data[to++] = bytes[offset++] as number
  }
  return { data, end }
}

/** Returns the size of the complete small chunk at `start`, or 0 if there is none. */
function smallChunkSizeAt(bytes: Uint8Array, start: number): number {
  let size = 0
  let offset = start
  for (; offset < start + SIZE_DIGITS_MAX && bytes[offset] !== CR; offset++) {
    const digit = hexValue(bytes[offset] ?? 0)
    if (digit === -1) return 0
    size = 16 * size + digit
  }
  return isLineEnd(bytes, offset) && isLineEnd(bytes, offset + CRLF_BYTES + size) ? size : 0
}

function findDataStart(bytes: Uint8Array, start: number): number {
  return start + (bytes[start + 1] === CR ? 1 : SIZE_DIGITS_MAX) + CRLF_BYTES
}

function isLineEnd(bytes: Uint8Array, offset: number): boolean {
  return bytes[offset] === CR && bytes[offset + 1] === LF
}

function hexValue(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30
  const lowerCaseCode = code | 0x20
  return lowerCaseCode >= 0x61 && lowerCaseCode <= 0x66 ? lowerCaseCode - 0x61 + 10 : -1
}
