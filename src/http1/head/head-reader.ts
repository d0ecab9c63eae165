import { assert } from '../../std/assert.ts'
import { CR, LF } from '../../http/characters.ts'
import { GrowableBuffer } from './growable-buffer.ts'
import { HttpViolation } from './violation.ts'

/** Decodes bytes as latin1, one character per byte. Callers inject Buffer's native decoder. */
export type DecodeLatin1 = (bytes: Uint8Array, start: number, end: number) => string

export type HeadProgress =
  | { readonly kind: 'more' }
  /**
   * `text` holds the lines with their CRLFs, excluding the terminating empty line. `rest` is the
   * data after the head.
   */
  | { readonly kind: 'head'; readonly text: string; readonly rest: Uint8Array }
  | { readonly kind: 'violation'; readonly violation: HttpViolation }

const MORE: HeadProgress = { kind: 'more' }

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
  private readonly pending = new GrowableBuffer()
  private readonly allowsBareLineFeeds: boolean
  private ended = false
  /** Whether any head so far contained a bare LF. */
  hadBareLineFeed = false

  /**
   * `headBytesMax` includes the terminating empty line. With `allowsBareLineFeeds`, lines may end
   * with a bare LF and are returned unmodified. The returned text may then extend past the end of
   * the head, which is its first empty line.
   */
  constructor(headBytesMax: number, decodeLatin1: DecodeLatin1, allowsBareLineFeeds = false) {
    this.allowsBareLineFeeds = allowsBareLineFeeds
    this.headBytesMax = headBytesMax
    this.decodeLatin1 = decodeLatin1
  }

  push(chunk: Uint8Array): HeadProgress {
    assert(!this.ended, 'reset() must be called before reading another head')
    const previousLength = this.pending.length
    if (previousLength === 0) {
      const end = findHeadEnd(chunk, 0, Math.min(chunk.length, this.headBytesMax))
      if (end !== -1) return this.completeHead(chunk, end - 2, chunk.subarray(end))
    }
    this.pending.append(chunk, 0, Math.min(chunk.length, this.headBytesMax - previousLength))
    // The empty line may begin in the last three bytes of the previous chunk.
    const from = Math.max(0, previousLength - 3)
    const end = findHeadEnd(this.pending.buffer, from, this.pending.length)
    if (end !== -1)
      return this.completeHead(this.pending.buffer, end - 2, chunk.subarray(end - previousLength))
    return this.handleIncomplete(chunk, previousLength)
  }

  /** Prepares for the next head, for example after a 1xx response. */
  reset(): void {
    this.pending.clear()
    this.ended = false
  }

  /** Decodes a complete head. `end` is the index of the empty line that terminates it. */
  private completeHead(bytes: Uint8Array, end: number, rest: Uint8Array): HeadProgress {
    const text = this.decodeLatin1(bytes, 0, end)
    this.ended = true
    this.pending.clear()
    return { kind: 'head', text, rest }
  }

  private handleIncomplete(chunk: Uint8Array, previousLength: number): HeadProgress {
    const { buffer, length } = this.pending
    if (this.allowsBareLineFeeds) {
      // The terminator may begin in the last two bytes of the previous chunk.
      const last = findFinalHeaderLineFeed(
        buffer.subarray(0, length),
        Math.max(0, previousLength - 2),
      )
      if (last !== -1) {
        this.hadBareLineFeed = true
        const end = last + (buffer[last + 1] === CR ? 3 : 2)
        return this.completeHead(buffer, last + 1, chunk.subarray(end - previousLength))
      }
    } else if (hasBareLineFeed(buffer.subarray(0, length), previousLength)) {
      // Reject now, or a peer that uses bare LFs would hang until it times out.
      return this.reject(new HttpViolation('bare-line-feed'))
    }
    if (this.pending.length < this.headBytesMax) return MORE
    return this.reject(new HttpViolation('head-too-large'))
  }

  private reject(violation: HttpViolation): HeadProgress {
    this.ended = true
    this.pending.clear()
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
  let at = from + 3
  while (at < to) {
    const byte = bytes[at]
    if (byte === LF) {
      if (endsHead(bytes, at)) return at + 1
      at += 2
    } else {
      at += byte === CR ? 1 : 4
    }
  }
  return -1
}

function endsHead(bytes: Uint8Array, at: number): boolean {
  return bytes[at - 1] === CR && bytes[at - 2] === LF && bytes[at - 3] === CR
}

function hasBareLineFeed(bytes: Uint8Array, from: number): boolean {
  for (let at = bytes.indexOf(LF, from); at !== -1; at = bytes.indexOf(LF, at + 1)) {
    if (bytes[at - 1] !== CR) return true
  }
  return false
}

/** Returns the index of the LF just before the first empty line (LF or CRLF), or -1. */
function findFinalHeaderLineFeed(bytes: Uint8Array, from: number): number {
  for (let at = bytes.indexOf(LF, from); at !== -1; at = bytes.indexOf(LF, at + 1)) {
    if (bytes[bytes[at + 1] === CR ? at + 2 : at + 1] === LF) return at
  }
  return -1
}
