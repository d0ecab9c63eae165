/** A field in the static or the dynamic table. */
export interface TableEntry {
  readonly name: string
  readonly value: string
  /** The field's size as counted in a table (RFC 7541 §4.1) or header list (RFC 9113 §6.5.2). */
  readonly bytes: number
}

/** Per-field overhead, added to the length of the name and value. */
export const ENTRY_OVERHEAD_BYTES = 32

export function createEntry(name: string, value: string): TableEntry {
  return { name, value, bytes: name.length + value.length + ENTRY_OVERHEAD_BYTES }
}
