/** Converts bytes to text with one character each, as HTTP heads are read (RFC 9112 §2.2). */
export function decodeLatin1(bytes: Uint8Array, start: number, end: number): string {
  return asBuffer(bytes).toString('latin1', start, end)
}

export function encodeLatin1(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

/** A Buffer over the bytes, for its native methods. Sockets provide Buffers already. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
