import { type TableEntry, createEntry } from './entry.ts'
import { STATIC_TABLE } from './static-table.ts'

const FIRST_DYNAMIC_INDEX = STATIC_TABLE.length + 1

/**
 * The static and dynamic tables, combined into one index space (RFC 7541 §2.3, §4).
 *
 *     1 … 61    62 … 61 + count
 *     static    newest … oldest → evicted
 */
export class HeaderTable {
  /** Ring buffer of dynamic entries, starting at `#oldest`. Its length is a power of two. */
  #ring: (TableEntry | undefined)[] = emptyRing(8)
  #oldest = 0
  #count = 0
  /** The size of all dynamic entries, at most `#bytesMax`. */
  #bytes = 0
  #bytesMax: number

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytesMax(): number {
    return this.#bytesMax
  }

  at(index: number): TableEntry | undefined {
    if (index < FIRST_DYNAMIC_INDEX) return index === 0 ? undefined : STATIC_TABLE[index - 1]
    const dynamicIndex = index - FIRST_DYNAMIC_INDEX
    return dynamicIndex < this.#count ? this.#dynamic(dynamicIndex) : undefined
  }

  /** The index of a dynamic entry with this name and value, or 0. */
  indexOfField(name: string, value: string): number {
    const { bytes } = createEntry(name, value)
    for (let dynamicIndex = 0; dynamicIndex < this.#count; dynamicIndex++) {
      const entry = this.#dynamic(dynamicIndex)
      if (entry.bytes === bytes && entry.value === value && entry.name === name) {
        return FIRST_DYNAMIC_INDEX + dynamicIndex
      }
    }
    return 0
  }

  /** The index of a dynamic entry with this name, or 0. */
  indexOfName(name: string): number {
    for (let dynamicIndex = 0; dynamicIndex < this.#count; dynamicIndex++) {
      if (this.#dynamic(dynamicIndex).name === name) return FIRST_DYNAMIC_INDEX + dynamicIndex
    }
    return 0
  }

  /** Sets the maximum table size, evicting entries as needed (RFC 7541 §4.3). */
  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax
    this.#evictDownTo(bytesMax)
  }

  /**
   * Adds an entry. An entry larger than the table empties the table, which is not an error (RFC
   * 7541 §4.4).
   */
  add(entry: TableEntry): void {
    this.#evictDownTo(this.#bytesMax - entry.bytes)
    if (entry.bytes > this.#bytesMax) return
    if (this.#count === this.#ring.length) this.#grow()
    this.#ring[(this.#oldest + this.#count) & (this.#ring.length - 1)] = entry
    this.#count++
    this.#bytes += entry.bytes
  }

  clear(): void {
    this.#evictDownTo(0)
  }

  /** Returns a dynamic table entry by age, where 0 is the newest. */
  #dynamic(dynamicIndex: number): TableEntry {
    return this.#ring[
      (this.#oldest + this.#count - 1 - dynamicIndex) & (this.#ring.length - 1)
    ] as TableEntry
  }

  #evictDownTo(bytes: number): void {
    while (this.#count > 0 && this.#bytes > bytes) {
      this.#bytes -= (this.#ring[this.#oldest] as TableEntry).bytes
      this.#ring[this.#oldest] = undefined
      this.#oldest = (this.#oldest + 1) & (this.#ring.length - 1)
      this.#count--
    }
  }

  #grow(): void {
    const ring = this.#ring
    this.#ring = ring
      .slice(this.#oldest)
      .concat(ring.slice(0, this.#oldest), emptyRing(ring.length))
    this.#oldest = 0
  }
}

function emptyRing(length: number): (TableEntry | undefined)[] {
  return Array.from<TableEntry | undefined>({ length })
}
