import { headerValue, type RawHeaders } from '#core/http/headers.ts'
import {
  decompress,
  getContentCoding,
  type RecordedBody,
  toTextOrBase64,
} from '#io/net/http/body-decoding.ts'
import type { BodyCopy } from './body-copy.ts'
import { decodeFormFields, type FormField } from './form-fields.ts'

const DECODED_BYTES_MAX = 1024 * 1024

/** A recorded body as the inspector shows it. It has `text` if it is UTF-8, or else `base64`. */
export interface BodyDocument {
  readonly text?: string
  readonly base64?: string
  /** The decoded fields, if the body is a form. */
  readonly fields?: readonly FormField[]
  readonly truncated: boolean
  /** Sentences that say how the content differs from the transferred body. */
  readonly notes: readonly string[]
}

interface Content extends RecordedBody {
  readonly notes: readonly string[]
}

/** Decodes a recorded body for display. Returns undefined for an empty body. */
export async function toBodyDocument(
  body: BodyCopy,
  headers: Readonly<RawHeaders>,
  isPending = false,
): Promise<BodyDocument | undefined> {
  if (body.byteCount === 0) return undefined
  const gaps: string[] = []
  if (body.isTruncated)
    gaps.push(`Only the first ${body.bytes.length} of ${body.byteCount} bytes were recorded.`)
  // The agent itself stops waiting for a body that it cannot keep.
  if (body.trailers === undefined && (isPending || !body.isTruncated))
    gaps.push(
      isPending
        ? 'The body is still arriving.'
        : 'The transfer stopped before the end of the body.',
    )
  const recorded = { bytes: body.bytes, isTruncated: gaps.length > 0, notes: gaps }
  const coding = getContentCoding(headers)
  const content = shorten(coding === '' ? recorded : await decompressWithNote(recorded, coding))
  const contentType = headerValue(headers, 'content-type') ?? ''
  const fields = decodeFormFields(Buffer.from(content.bytes), contentType)
  return {
    ...toTextOrBase64(content, 'exact'),
    ...(fields !== undefined && { fields }),
    truncated: content.isTruncated,
    notes: content.notes,
  }
}

/** Cuts a body that would be too slow to format and display. */
function shorten(content: Content): Content {
  if (content.bytes.length <= DECODED_BYTES_MAX) return content
  const notes = [...content.notes, 'Only the first 1 MiB is shown.']
  return { bytes: content.bytes.subarray(0, DECODED_BYTES_MAX), isTruncated: true, notes }
}

async function decompressWithNote(content: Content, coding: string): Promise<Content> {
  const withNote = (note: string): Content => ({ ...content, notes: [...content.notes, note] })
  const result = await decompress(content, coding, DECODED_BYTES_MAX)
  if (result === 'unsupported') return withNote('Not decoded: unsupported Content-Encoding.')
  if (result === 'invalid') return withNote(`Not decoded: invalid ${coding} data.`)
  const { bytes, isOverLimit } = result
  if (!isOverLimit) return { ...withNote(`Decoded from ${coding}.`), bytes }
  return { ...withNote(`Decoded from ${coding}, up to 1 MiB.`), bytes, isTruncated: true }
}
