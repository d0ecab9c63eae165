import type { Transform } from 'node:stream'
import {
  brotliDecompressSync,
  constants,
  createBrotliDecompress,
  createUnzip,
  unzipSync,
  type ZlibOptions,
} from 'node:zlib'
import { headerListItems, type RawHeaders } from '#core/http/headers.ts'

/* Decodes recorded bodies for the agent's inspector and the server's request captures. */

/** The bytes of a body, or only its start. */
export interface RecordedBody {
  readonly bytes: Buffer
  readonly isTruncated: boolean
}

interface Codec {
  readonly createStream: (options: ZlibOptions) => Transform
  readonly decompressSync: (bytes: Buffer, options: ZlibOptions) => Buffer
  /** The flush mode that returns what it can of truncated input, instead of failing. */
  readonly finishFlush: number
}

/** Detects gzip or deflate from the data. */
const ZLIB: Codec = {
  createStream: createUnzip,
  decompressSync: unzipSync,
  finishFlush: constants.Z_SYNC_FLUSH,
}
const BROTLI: Codec = {
  createStream: createBrotliDecompress,
  decompressSync: brotliDecompressSync,
  finishFlush: constants.BROTLI_OPERATION_FLUSH,
}
const CODECS = new Map([
  ['gzip', ZLIB],
  ['x-gzip', ZLIB],
  ['deflate', ZLIB],
  ['br', BROTLI],
])

/** Returns the normalized `Content-Encoding`, or '' if the body is not encoded. */
export function getContentCoding(headers: Readonly<RawHeaders>): string {
  return headerListItems(headers, 'content-encoding')
    .filter((item) => item !== 'identity')
    .join(', ')
}

/** Decompresses a body, and stops after `bytesMax` bytes of output. */
export async function decompress(
  body: RecordedBody,
  coding: string,
  bytesMax: number,
): Promise<{ readonly bytes: Buffer; readonly isOverLimit: boolean } | 'unsupported' | 'invalid'> {
  const codec = CODECS.get(coding)
  if (codec === undefined) return 'unsupported'
  const stream = codec.createStream(getFlushOptions(codec, body)).end(body.bytes)
  const chunks: Buffer[] = []
  let byteCount = 0
  try {
    for await (const chunk of stream as AsyncIterable<Buffer>) {
      chunks.push(chunk)
      byteCount += chunk.length
      if (byteCount > bytesMax) return { bytes: Buffer.concat(chunks, bytesMax), isOverLimit: true }
    }
  } catch {
    return 'invalid'
  }
  return { bytes: Buffer.concat(chunks), isOverLimit: false }
}

/**
 * The blocking form of `decompress`, for small bodies. Returns undefined on failure, and also if
 * the output exceeds `bytesMax`, because Node's blocking API cannot return partial output.
 */
export function decompressSync(
  body: RecordedBody,
  coding: string,
  bytesMax: number,
): Buffer | undefined {
  const codec = CODECS.get(coding)
  if (codec === undefined) return undefined
  const options = { ...getFlushOptions(codec, body), maxOutputLength: bytesMax }
  try {
    return codec.decompressSync(body.bytes, options)
  } catch {
    return undefined
  }
}

function getFlushOptions({ finishFlush }: Codec, { isTruncated }: RecordedBody): ZlibOptions {
  return isTruncated ? { finishFlush } : {}
}

/** What counts as text. */
const TEXT_RULES = {
  /** Any UTF-8 without NUL, byte for byte. */
  // oxlint-disable-next-line no-control-regex -- the pattern is meant to match it
  exact: { binaryCharacters: /\x00/, keepsBom: true },
  /** UTF-8 without ASCII control characters other than tabs and line breaks. */
  // oxlint-disable-next-line no-control-regex -- the pattern is meant to match them
  printable: { binaryCharacters: /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/, keepsBom: false },
} as const

/** Returns a body as text, or else as base64. Truncated text may end within a character. */
export function toTextOrBase64(
  { bytes, isTruncated }: RecordedBody,
  rule: keyof typeof TEXT_RULES,
): { readonly text: string } | { readonly base64: string } {
  const { binaryCharacters, keepsBom } = TEXT_RULES[rule]
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: keepsBom })
  try {
    const text = decoder.decode(bytes, { stream: isTruncated })
    if (!binaryCharacters.test(text)) return { text }
  } catch {
    // The body is not UTF-8.
  }
  return { base64: bytes.toString('base64') }
}
