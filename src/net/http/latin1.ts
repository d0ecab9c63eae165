/** Decodes bytes as latin1, the encoding used for HTTP heads (RFC 9112 §2.2). */
export function decodeLatin1(bytes: Uint8Array, start: number, end: number): string {
  return asBuffer(bytes).toString('latin1', start, end)
}

export function encodeLatin1(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

/** Wraps bytes in a Buffer without copying. Data from sockets already is a Buffer. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
