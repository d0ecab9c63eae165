/** Maximum length of a reset's reason string. Longer strings are truncated. */
export const RESET_TEXT_LENGTH_MAX = 255

/** Encodes the payload of an RST data frame: the ResetReason byte, then a Latin-1 reason string. */
export function encodeReset(reason: number, text: string): Uint8Array {
  const bytes = new Uint8Array(1 + Math.min(text.length, RESET_TEXT_LENGTH_MAX))
  bytes[0] = reason
  for (let i = 1; i < bytes.length; i++) bytes[i] = text.charCodeAt(i - 1)
  return bytes
}

/** Collects the payload of an RST data frame, which may arrive in chunks. */
export class ResetTextReader<Target> {
  /** The stream to reset once the payload is complete. */
  readonly target: Target
  reason: number | undefined
  text = ''

  constructor(target: Target) {
    this.target = target
  }

  push(payload: Uint8Array): void {
    for (const byte of payload) {
      if (this.reason === undefined) this.reason = byte
      else if (this.text.length < RESET_TEXT_LENGTH_MAX) this.text += toPrintable(byte)
    }
  }
}

/** Replaces control characters with spaces, because the string is logged. */
function toPrintable(byte: number): string {
  const isControl = byte < 0x20 || (byte >= 0x7f && byte < 0xa0)
  return isControl ? ' ' : String.fromCharCode(byte)
}
