/** Maximum arguments per `String.fromCharCode` call. Too many would overflow the stack. */
const BATCH_BYTES = 4_096

/** Decodes a byte range as latin1. */
export function decodeLatin1(bytes: Uint8Array, start: number, end: number): string {
  let text = ''
  for (let batchStart = start; batchStart < end; batchStart += BATCH_BYTES) {
    const length = Math.min(BATCH_BYTES, end - batchStart)
    // oxlint-disable-next-line unicorn/no-new-array -- the fastest way to an array of this length
    const charCodes = new Array<number>(length)
    for (let offset = 0; offset < length; offset++)
      charCodes[offset] = bytes[batchStart + offset] as number
    text += String.fromCharCode(...charCodes)
  }
  return text
}
