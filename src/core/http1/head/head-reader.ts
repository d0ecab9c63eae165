import { assert } from '#std/assert.ts'
import { CR, LF } from '../../http/characters.ts'
import { GrowableBuffer } from './growable-buffer.ts'
import { HttpViolation } from './violation.ts'

/** Decodes bytes as latin1, one character per byte. Callers inject Buffer's native decoder. */
export type DecodeLatin1 = (bytes: Uint8Array, start: number, end: number) => string

export interface CompleteHead {
  readonly kind: 'head'
  /** The lines with their CRLFs, excluding the terminating empty line. */
  readonly text: string
  /** Begins with the bytes of `text`. Valid until the next `push`. */
  readonly bytes: Uint8Array
  /** The data after the head. */
  readonly rest: Uint8Array
}

export type HeadProgress =
  | { readonly kind: 'more' }
  | CompleteHead
  | { readonly kind: 'violation'; readonly violation: HttpViolation }

const EMPTY = new Uint8Array(0)
const NEEDS_MORE_DATA: HeadProgress = { kind: 'more' }

/**
 * Finds the end of a message head across chunks. Nearly all heads arrive in a single chunk and are
 * decoded in place. Only a split head is buffered.
 *
 *              ┌──── more ◀──┐
 *     push ──▶ ┤             └─ incomplete, and below the size limit
 *              ├──▶ head        empty line found; call reset() before the next head
 *              └──▶ violation   size limit exceeded, or a bare LF; terminal
 */
export class HeadReader {
  private readonly headBytesMax: number
  private readonly decodeLatin1: DecodeLatin1
  private readonly partialLine = new GrowableBuffer()
  private readonly allowsBareLineFeeds: boolean
  private ended = false
  /** Whether any head so far contained a bare LF. */
  hadBareLineFeed = false

  /**
   * `headBytesMax` includes the terminating empty line. With `allowsBareLineFeeds`, lines may end
   * with a bare LF and are returned unmodified. The returned text may then include body bytes, so
   * the caller must split it at the first empty line.
   */
  constructor(headBytesMax: number, decodeLatin1: DecodeLatin1, allowsBareLineFeeds = false) {
    this.allowsBareLineFeeds = allowsBareLineFeeds
    this.headBytesMax = headBytesMax
    this.decodeLatin1 = decodeLatin1
  }

  push(chunk: Uint8Array): HeadProgress {
    assert(!this.ended, 'reset() must be called before reading another head')
    const previousLength = this.partialLine.length
    if (previousLength === 0) {
      const end = findHeadEnd(chunk, 0, Math.min(chunk.length, this.headBytesMax))
      if (end !== -1)
        return this.completeHead(chunk, end - 2, end === chunk.length ? EMPTY : chunk.subarray(end))
    }
    this.partialLine.append(chunk, 0, Math.min(chunk.length, this.headBytesMax - previousLength))
    // The empty line may begin in the last three bytes of the previous chunk.
    const from = Math.max(0, previousLength - 3)
    const end = findHeadEnd(this.partialLine.buffer, from, this.partialLine.length)
    if (end !== -1)
      return this.completeHead(
        this.partialLine.buffer,
        end - 2,
        chunk.subarray(end - previousLength),
      )
    return this.handleIncomplete(chunk, previousLength)
  }

  /** Prepares for the next head, for example after a 1xx response. */
  reset(): void {
    this.partialLine.clear()
    this.ended = false
  }

  /** Decodes a complete head. `end` is the index of the empty line that terminates it. */
  private completeHead(bytes: Uint8Array, end: number, rest: Uint8Array): HeadProgress {
    const text = this.decodeLatin1(bytes, 0, end)
    this.ended = true
    this.partialLine.clear()
    return { kind: 'head', text, bytes, rest }
  }

  private handleIncomplete(chunk: Uint8Array, previousLength: number): HeadProgress {
    const { buffer, length } = this.partialLine
    if (this.allowsBareLineFeeds) {
      // The terminator may begin in the last two bytes of the previous chunk.
      const lastIndex = findFinalHeaderLineFeed(
        buffer.subarray(0, length),
        Math.max(0, previousLength - 2),
      )
      if (lastIndex !== -1) {
        this.hadBareLineFeed = true
        const end = lastIndex + (buffer[lastIndex + 1] === CR ? 3 : 2)
        return this.completeHead(buffer, lastIndex + 1, chunk.subarray(end - previousLength))
      }
    } else if (hasBareLineFeed(buffer.subarray(0, length), previousLength)) {
      // Reject now, or a peer that uses bare LFs would hang until it times out.
      return this.reject(new HttpViolation('bare-line-feed'))
    }
    if (this.partialLine.length < this.headBytesMax) return NEEDS_MORE_DATA
    return this.reject(new HttpViolation('head-too-large'))
  }

  private reject(violation: HttpViolation): HeadProgress {
    this.ended = true
    this.partialLine.clear()
    return { kind: 'violation', violation }
  }
}

/**
 * Returns the index after the first CR LF CR LF in [from, to), or -1. Uses Boyer-Moore: it inspects
 * the byte where the sequence could end, and skips as far as that byte allows:
 *
 *     another byte   not part of the sequence     skip 4
 *     LF             may be the second byte       skip 2
 *     CR             may be the third byte        skip 1
 */
function findHeadEnd(bytes: Uint8Array, from: number, to: number): number {
  let offset = from + 3
  while (offset < to) {
    const byte = bytes[offset]
    if (byte === LF) {
      if (endsHead(bytes, offset)) return offset + 1
      offset += 2
    } else {
      offset += byte === CR ? 1 : 4
    }
  }
  return -1
}

function endsHead(bytes: Uint8Array, offset: number): boolean {
  return bytes[offset - 1] === CR && bytes[offset - 2] === LF && bytes[offset - 3] === CR
}

function hasBareLineFeed(bytes: Uint8Array, from: number): boolean {
  for (
    let offset = bytes.indexOf(LF, from);
    offset !== -1;
    offset = bytes.indexOf(LF, offset + 1)
  ) {
    if (bytes[offset - 1] !== CR) return true
  }
  return false
}

/** Returns the index of the LF just before the first empty line (LF or CRLF), or -1. */
function findFinalHeaderLineFeed(bytes: Uint8Array, from: number): number {
  for (
    let offset = bytes.indexOf(LF, from);
    offset !== -1;
    offset = bytes.indexOf(LF, offset + 1)
  ) {
    if (bytes[bytes[offset + 1] === CR ? offset + 2 : offset + 1] === LF) return offset
  }
  return -1
}
