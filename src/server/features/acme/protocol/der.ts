/** The tags of X.690 that certificates use. */
export const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const

/** One value in DER (X.690 §8.1): tag, length, content. The content has less than 64 KiB. */
export function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const long = length < 256 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.of(tag, ...(length < 128 ? [length] : long)), content])
}

export function sequence(...parts: readonly Uint8Array[]): Buffer {
  return der(TAG.sequence, ...parts)
}

export interface DerValue {
  readonly tag: number
  readonly content: Buffer
}

/** The values that follow each other in `bytes`, up to the first one that is malformed. */
export function readDer(bytes: Buffer | undefined): DerValue[] {
  const values: DerValue[] = []
  for (let rest = bytes ?? Buffer.of(); rest.length >= 2;) {
    const first = rest.readUInt8(1)
    const lengthBytes = first < 128 ? 0 : first - 128
    const start = 2 + lengthBytes
    if (first === 128 || lengthBytes > 3 || start > rest.length) break
    const end = start + (lengthBytes === 0 ? first : rest.readUIntBE(2, lengthBytes))
    if (end > rest.length) break
    values.push({ tag: rest.readUInt8(0), content: rest.subarray(start, end) })
    rest = rest.subarray(end)
  }
  return values
}
