import { brotliDecompressSync, constants, gunzipSync, inflateSync } from 'node:zlib'
import { type Fields, fieldValue } from '../../../http/fields.ts'
import type { CapturedBodyDocument } from './capture-operations.ts'

/** Bytes of each body that are kept, and shown. */
export const BODY_BYTES_MAX = 4_096

/** A body that becomes longer than this without its coding is shown as it was sent. */
const DECODED_BYTES_MAX = 256 * 1024

/** The end of the coding is missing where the body is longer than what is kept of it. */
const DECODERS: Readonly<Record<string, (bytes: Uint8Array) => Uint8Array>> = {
  gzip: (bytes) =>
    gunzipSync(bytes, {
      finishFlush: constants.Z_SYNC_FLUSH,
      maxOutputLength: DECODED_BYTES_MAX,
    }),
  deflate: (bytes) =>
    inflateSync(bytes, {
      finishFlush: constants.Z_SYNC_FLUSH,
      maxOutputLength: DECODED_BYTES_MAX,
    }),
  br: (bytes) =>
    brotliDecompressSync(bytes, {
      finishFlush: constants.BROTLI_OPERATION_FLUSH,
      maxOutputLength: DECODED_BYTES_MAX,
    }),
}

/** Control characters that texts do not have. */
// oxlint-disable-next-line no-control-regex -- they are what is looked for
const BINARY = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/

/** Keeps the beginning of a body. */
export class BodyExcerpt {
  private readonly pieces: Uint8Array[] = []
  private keptBytes = 0
  private isCut = false

  add(bytes: Uint8Array): void {
    const piece = bytes.subarray(0, BODY_BYTES_MAX - this.keptBytes)
    if (piece.length < bytes.length) this.isCut = true
    if (piece.length === 0) return
    this.keptBytes += piece.length
    // A copy: the buffer of the connection is used again.
    this.pieces.push(Buffer.from(piece))
  }

  /** The excerpt as the API shows it; `fields` name the coding. Undefined without a body. */
  shown(fields: Readonly<Fields>): CapturedBodyDocument | undefined {
    if (this.keptBytes === 0) return undefined
    const sent = Buffer.concat(this.pieces)
    const coding = fieldValue(fields, 'content-encoding')?.trim().toLowerCase() ?? ''
    const decoded = decode(sent, coding)
    const excerpt = decoded.subarray(0, BODY_BYTES_MAX)
    return {
      ...(textOf(excerpt) ?? { base64: Buffer.from(excerpt).toString('base64') }),
      truncated: this.isCut || excerpt.length < decoded.length,
    }
  }
}

function decode(bytes: Uint8Array, coding: string): Uint8Array {
  const decoder = Object.hasOwn(DECODERS, coding) ? DECODERS[coding] : undefined
  try {
    return decoder?.(bytes) ?? bytes
  } catch {
    // Malformed, or a small body that would become a large one.
    return bytes
  }
}

/** Undefined when the bytes are no text. */
function textOf(bytes: Uint8Array): { readonly text: string } | undefined {
  try {
    // As a stream: the last character may be cut.
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: true })
    return BINARY.test(text) ? undefined : { text }
  } catch {
    return undefined
  }
}
