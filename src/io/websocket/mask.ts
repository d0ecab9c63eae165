import { getRandomValues } from 'node:crypto'
import { endianness } from 'node:os'
import { createSimdMask } from './mask-simd.ts'

/**
 * Shorter arrays are masked byte by byte, since creating a 32-bit view costs more than it saves.
 */
const WORD_MASK_BYTES_MIN = 32

/** Below this length, copying to and from WebAssembly memory costs more than SIMD saves. */
const SIMD_MASK_BYTES_MIN = 1_024

const maskSimd = createSimdMask()

const IS_LITTLE_ENDIAN = endianness() === 'LE'

/**
 * Masks or unmasks `bytes` in place (RFC 6455 §5.3). Returns the rotated mask for the following
 * bytes, so that a payload can be processed in chunks. `mask` is the masking key as a big-endian
 * integer, so its most significant byte applies to the first byte:
 *
 *     bytes     b0 │ b1 b2 b3 b4 │ b5 b6 b7 b8 │ b9 b10
 *     mask      m0 │ m1 m2 m3 m0 │ m1 m2 m3 m0 │ m1 m2      → m3 m0 m1 m2
 *           up to a word   32 bits at once        the rest
 */
export function applyMask(bytes: Uint8Array, mask: number): number {
  const { length } = bytes
  if (length < WORD_MASK_BYTES_MIN) {
    maskBytes(bytes, 0, length, mask)
  } else if (length >= SIMD_MASK_BYTES_MIN && maskSimd !== undefined) {
    maskSimd(bytes, mask)
  } else {
    const alignedOffset = -bytes.byteOffset & 3
    const wordCount = (length - alignedOffset) >>> 2
    const alignedMask = rotate(mask, alignedOffset)
    maskBytes(bytes, 0, alignedOffset, mask)
    maskWords(
      new Int32Array(bytes.buffer, bytes.byteOffset + alignedOffset, wordCount),
      alignedMask,
    )
    maskBytes(bytes, alignedOffset + wordCount * 4, length, alignedMask)
  }
  return rotate(mask, length)
}

function maskBytes(target: Uint8Array, start: number, end: number, mask: number): void {
  const bytes = target
  let rotatedMask = mask
  for (let i = start; i < end; i++) {
    bytes[i] = (bytes[i] as number) ^ (rotatedMask >>> 24)
    rotatedMask = (rotatedMask << 8) | (rotatedMask >>> 24)
  }
}

/** Masks 32-bit words in place. The loop is unrolled eight times, which doubles its speed. */
function maskWords(target: Int32Array, mask: number): void {
  const words = target
  const word = IS_LITTLE_ENDIAN ? swapBytes(mask) : mask
  const unrolledEnd = words.length & ~7
  let i = 0
  for (; i < unrolledEnd; i += 8) {
    words[i] = (words[i] as number) ^ word
    words[i + 1] = (words[i + 1] as number) ^ word
    words[i + 2] = (words[i + 2] as number) ^ word
    words[i + 3] = (words[i + 3] as number) ^ word
    words[i + 4] = (words[i + 4] as number) ^ word
    words[i + 5] = (words[i + 5] as number) ^ word
    words[i + 6] = (words[i + 6] as number) ^ word
    words[i + 7] = (words[i + 7] as number) ^ word
  }
  for (; i < words.length; i++) words[i] = (words[i] as number) ^ word
}

/** Rotates the mask to account for `byteCount` processed bytes. */
function rotate(mask: number, byteCount: number): number {
  const bits = (byteCount & 3) * 8
  return bits === 0 ? mask : ((mask << bits) | (mask >>> (32 - bits))) >>> 0
}

function swapBytes(word: number): number {
  return (word << 24) | ((word & 0xff_00) << 8) | ((word >>> 8) & 0xff_00) | (word >>> 24)
}

const KEY_BATCH_SIZE = 64

/**
 * Generates unpredictable masking keys (RFC 6455 §10.3) in batches, because each call to the RNG
 * costs 1 µs or more.
 */
export class MaskKeys {
  private readonly keys = new Uint32Array(KEY_BATCH_SIZE)
  private usedCount = KEY_BATCH_SIZE

  next(): number {
    if (this.usedCount === KEY_BATCH_SIZE) {
      getRandomValues(this.keys)
      this.usedCount = 0
    }
    const key = this.keys[this.usedCount] as number
    this.usedCount += 1
    return key
  }
}
