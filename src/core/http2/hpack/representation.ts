/**
 * The wire representation of a field or table size update (RFC 7541 §6). The high bits of the first
 * byte are a fixed pattern, and the remaining bits start an integer. In a literal, name index 0
 * means that the name follows as a string.
 *
 *     1xxxxxxx  field index                                §6.1    INDEXED
 *     01xxxxxx  name index, value; added to the table      §6.2.1  INCREMENTAL_INDEXING
 *     001xxxxx  new maximum table size                     §6.3    SIZE_UPDATE
 *     0001xxxx  name index, value; no hop may index it     §6.2.3  NEVER_INDEXED
 *     0000xxxx  name index, value; not added to the table  §6.2.2  NOT_INDEXED
 */
export interface Representation {
  readonly pattern: number
  /** The bits of the first byte that belong to the integer (§5.1). */
  readonly prefixMask: number
}

export const INDEXED: Representation = { pattern: 0x80, prefixMask: 0x7f }
export const INCREMENTAL_INDEXING: Representation = { pattern: 0x40, prefixMask: 0x3f }
export const SIZE_UPDATE: Representation = { pattern: 0x20, prefixMask: 0x1f }
export const NEVER_INDEXED: Representation = { pattern: 0x10, prefixMask: 0x0f }
export const NOT_INDEXED: Representation = { pattern: 0x00, prefixMask: 0x0f }

/** String lengths use the same pattern-and-prefix encoding (§5.2). */
export const HUFFMAN_STRING: Representation = { pattern: 0x80, prefixMask: 0x7f }
export const PLAIN_STRING: Representation = { pattern: 0x00, prefixMask: 0x7f }

export function matchesRepresentation(
  byte: number,
  { pattern, prefixMask }: Representation,
): boolean {
  return (byte & ~prefixMask) === pattern
}
