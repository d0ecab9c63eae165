/** A field in the static or the dynamic table. */
export interface Entry {
  readonly name: string
  readonly value: string
  /** Its size in a table (RFC 7541 §4.1), and in a list of fields (RFC 9113 §6.5.2). */
  readonly bytes: number
}

/** What a field counts beyond its name and its value. */
export const ENTRY_OVERHEAD_BYTES = 32

export function entryOf(name: string, value: string): Entry {
  return { name, value, bytes: name.length + value.length + ENTRY_OVERHEAD_BYTES }
}
