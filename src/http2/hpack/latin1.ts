/** Maximum arguments per `String.fromCharCode` call. Too many would overflow the stack. */
const BATCH_BYTES = 4_096

/** Decodes a byte range as latin1. */
export function latin1(bytes: Uint8Array, start: number, end: number): string {
  let text = ''
  for (let from = start; from < end; from += BATCH_BYTES) {
    const length = Math.min(BATCH_BYTES, end - from)
    // oxlint-disable-next-line unicorn/no-new-array -- the fastest way to an array of this length
    const codes = new Array<number>(length)
    for (let at = 0; at < length; at++) codes[at] = bytes[from + at] as number
    text += String.fromCharCode(...codes)
  }
  return text
}
