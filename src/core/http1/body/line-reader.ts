import { CR, LF } from '../../http/characters.ts'
import type { DecodeLatin1 } from '../head/head-reader.ts'
import { GrowableBuffer } from '../head/growable-buffer.ts'

export type LineProgress =
  | { readonly kind: 'more' }
  /** `text` is the line without its CRLF. `end` is the index after the CRLF in the chunk. */
  | { readonly kind: 'line'; readonly text: string; readonly end: number }
  | { readonly kind: 'too-long' }
  | { readonly kind: 'bare-line-feed' }

const NEEDS_MORE_DATA: LineProgress = { kind: 'more' }
const TOO_LONG: LineProgress = { kind: 'too-long' }
const BARE_LINE_FEED: LineProgress = { kind: 'bare-line-feed' }

/** Reads the framing lines of a chunked body, returning each one as soon as its LF arrives. */
export class LineReader {
  private readonly decodeLatin1: DecodeLatin1
  private readonly partialLine = new GrowableBuffer()

  constructor(decodeLatin1: DecodeLatin1) {
    this.decodeLatin1 = decodeLatin1
  }

  /**
   * Reads a line of at most `bytesMax` bytes plus CRLF, beginning at `start`. A result of 'more'
   * means that the rest of the chunk was consumed.
   */
  read(chunk: Uint8Array, start: number, bytesMax: number): LineProgress {
    const limit = start + bytesMax + 2 - this.partialLine.length
    const lineFeed = findLineFeed(chunk, start, Math.min(chunk.length, limit))
    if (lineFeed === -1) {
      if (chunk.length >= limit) return TOO_LONG
      this.partialLine.append(chunk, start, chunk.length)
      return NEEDS_MORE_DATA
    }
    const previousByte =
      lineFeed > start ? chunk[lineFeed - 1] : this.partialLine.buffer[this.partialLine.length - 1]
    if (previousByte !== CR) return BARE_LINE_FEED
    return { kind: 'line', text: this.decodeLine(chunk, start, lineFeed + 1), end: lineFeed + 1 }
  }

  private decodeLine(chunk: Uint8Array, start: number, end: number): string {
    if (this.partialLine.length === 0) return this.decodeLatin1(chunk, start, end - 2)
    this.partialLine.append(chunk, start, end)
    const text = this.decodeLatin1(this.partialLine.buffer, 0, this.partialLine.length - 2)
    this.partialLine.clear()
    return text
  }
}

/**
 * Returns the index of the first LF in [from, to), or -1. `indexOf` has no end bound, and these
 * lines are short, so a loop is used.
 */
function findLineFeed(bytes: Uint8Array, from: number, to: number): number {
  for (let offset = from; offset < to; offset += 1) {
    if (bytes[offset] === LF) return offset
  }
  return -1
}
