import { assert } from '#std/assert.ts'
import { BlockWriter, INTEGER_BYTES_MAX } from './block-writer.ts'
import { ENTRY_OVERHEAD_BYTES, createEntry } from './entry.ts'
import { HeaderTable } from './header-table.ts'
import { chooseIndexing } from './indexing.ts'
import {
  INCREMENTAL_INDEXING,
  INDEXED,
  NEVER_INDEXED,
  NOT_INDEXED,
  SIZE_UPDATE,
} from './representation.ts'
import { findStaticIndex } from './static-table.ts'

/** The initial table size (RFC 9113 §6.5.2). The encoder's table never grows beyond it. */
const TABLE_BYTES_MAX = 4_096

/**
 * The largest fraction of the dynamic table that one header may use. A larger entry would evict
 * almost all others.
 */
const ENTRY_FRACTION_MAX = 0.75

/**
 * Encodes the header blocks for one peer (RFC 7541). Each block changes the table, so the peer must
 * receive every block, in the order of the calls.
 */
export class HeaderEncoder {
  readonly #table = new HeaderTable(TABLE_BYTES_MAX)
  /** The table size that takes effect with the next block. */
  #nextBytes = TABLE_BYTES_MAX
  /** The smallest table size set since the last header block, or TABLE_BYTES_MAX. */
  #smallestBytes = TABLE_BYTES_MAX

  /**
   * Applies the peer's SETTINGS_HEADER_TABLE_SIZE. Call for each value, before acknowledging it.
   */
  setTableBytesMax(bytes: number): void {
    assert(Number.isInteger(bytes) && bytes >= 0, 'the table size must be a non-negative integer')
    this.#nextBytes = Math.min(bytes, TABLE_BYTES_MAX)
    this.#smallestBytes = Math.min(this.#smallestBytes, this.#nextBytes)
  }

  /** Encodes a header block. `fields` holds alternating lowercase names and values, as latin1. */
  encode(fields: readonly string[]): Uint8Array {
    assert(fields.length % 2 === 0, 'each header name must be followed by a value')
    const writer = new BlockWriter(blockBytesMax(fields))
    this.#writeSizeUpdates(writer)
    for (let offset = 0; offset < fields.length; offset += 2) {
      this.#writeField(writer, fields[offset] as string, fields[offset + 1] as string)
    }
    return writer.finish()
  }

  /**
   * Writes pending table size updates: the smallest size since the last block, then the final size
   * (RFC 7541 §4.2).
   */
  #writeSizeUpdates(writer: BlockWriter): void {
    if (this.#smallestBytes < this.#nextBytes) this.#resize(writer, this.#smallestBytes)
    if (this.#nextBytes !== this.#table.bytesMax) this.#resize(writer, this.#nextBytes)
    this.#smallestBytes = TABLE_BYTES_MAX
  }

  #resize(writer: BlockWriter, bytes: number): void {
    writer.integer(SIZE_UPDATE, bytes)
    this.#table.resize(bytes)
  }

  /** Writes one header as an index or a literal (RFC 7541 §6.1, §6.2). */
  #writeField(writer: BlockWriter, name: string, value: string): void {
    const { staticIndex, literal } = chooseIndexing(name, value)
    let index = 0
    if (staticIndex !== 0 && literal !== NEVER_INDEXED) index = findStaticIndex(staticIndex, value)
    if (index === 0 && literal === INCREMENTAL_INDEXING)
      index = this.#table.indexOfField(name, value)
    if (index !== 0) {
      writer.integer(INDEXED, index)
      return
    }
    const bytes = name.length + value.length + ENTRY_OVERHEAD_BYTES
    const fitsInTable = bytes <= this.#table.bytesMax * ENTRY_FRACTION_MAX
    const representation = literal === INCREMENTAL_INDEXING && !fitsInTable ? NOT_INDEXED : literal
    const nameIndex = staticIndex === 0 ? this.#table.indexOfName(name) : staticIndex
    writer.integer(representation, nameIndex)
    if (nameIndex === 0) writer.writeString(name)
    // Skip Huffman coding for credentials. They are long, random and sent with every request, so
    // compressing them is expensive and saves little.
    if (representation === NEVER_INDEXED) writer.writePlainString(value)
    else writer.writeString(value)
    if (representation !== INCREMENTAL_INDEXING) return
    this.#table.add(
      createEntry(this.#table.at(nameIndex)?.name ?? copyString(name), copyString(value)),
    )
  }
}

/**
 * An upper bound on the encoded size: two size updates, plus each string with its length and index.
 */
function blockBytesMax(fields: readonly string[]): number {
  let bytes = 2 * INTEGER_BYTES_MAX
  for (const text of fields) bytes += text.length + 2 * INTEGER_BYTES_MAX
  return bytes
}

/** Copies a string. A slice of a head would keep the whole head from being garbage-collected. */
function copyString(text: string): string {
  const charCodes: number[] = []
  for (let offset = 0; offset < text.length; offset++) charCodes.push(text.charCodeAt(offset))
  return String.fromCharCode(...charCodes)
}
