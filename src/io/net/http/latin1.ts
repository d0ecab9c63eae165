/**
 * The native methods behind `toString('latin1')` and `write(…, 'latin1')`. They are undocumented
 * but exist in every Node release, accept any Uint8Array, and cost half as much as those wrappers.
 */
const { latin1Slice, latin1Write } = Buffer.prototype as {
  latin1Slice: (this: Uint8Array, start: number, end: number) => string
  latin1Write: (this: Uint8Array, text: string, offset: number, length: number) => number
}

/** Decodes bytes as latin1, the encoding used for HTTP heads (RFC 9112 §2.2). */
export function decodeLatin1(bytes: Uint8Array, start: number, end: number): string {
  return latin1Slice.call(bytes, start, end)
}

export function encodeLatin1(text: string): Buffer {
  const bytes = Buffer.allocUnsafe(text.length)
  writeLatin1(bytes, text, 0)
  return bytes
}

/** Writes text into `target`, which must have room for it. */
export function writeLatin1(target: Uint8Array, text: string, offset: number): void {
  latin1Write.call(target, text, offset, text.length)
}

/** Decodes a header value that holds UTF-8. Header values arrive as latin1. */
export function decodeUtf8Header(value: string): string {
  return /[\x80-\xff]/.test(value) ? Buffer.from(value, 'latin1').toString('utf8') : value
}
