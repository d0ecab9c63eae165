/**
 * How a block writes a field or a size update (RFC 7541 §6). The high bits of the first byte are a
 * pattern, and an integer starts in the others. A literal with index 0 spells its name out.
 *
 *     1xxxxxxx  index of a field                               §6.1    INDEXED
 *     01xxxxxx  index of a name, value; enters the table       §6.2.1  INCREMENTAL
 *     001xxxxx  new maximum size of the table                  §6.3    SIZE_UPDATE
 *     0001xxxx  index of a name, value; enters no hop's table  §6.2.3  NEVER_INDEXED
 *     0000xxxx  index of a name, value                         §6.2.2  NOT_INDEXED
 */
export interface Representation {
  readonly pattern: number
  /** The bits of the first byte that belong to the integer (§5.1). */
  readonly prefixMask: number
}

export const INDEXED: Representation = { pattern: 0x80, prefixMask: 0x7f }
export const INCREMENTAL: Representation = { pattern: 0x40, prefixMask: 0x3f }
export const SIZE_UPDATE: Representation = { pattern: 0x20, prefixMask: 0x1f }
export const NEVER_INDEXED: Representation = { pattern: 0x10, prefixMask: 0x0f }
export const NOT_INDEXED: Representation = { pattern: 0x00, prefixMask: 0x0f }

/** The length of a string starts in the same way (§5.2). */
export const HUFFMAN_STRING: Representation = { pattern: 0x80, prefixMask: 0x7f }
export const PLAIN_STRING: Representation = { pattern: 0x00, prefixMask: 0x7f }

export function startsAs(byte: number, { pattern, prefixMask }: Representation): boolean {
  return (byte & ~prefixMask) === pattern
}
