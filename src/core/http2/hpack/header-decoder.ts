import { BlockReader } from './block-reader.ts'
import { type TableEntry, ENTRY_OVERHEAD_BYTES, createEntry } from './entry.ts'
import { HeaderTable } from './header-table.ts'
import { INCREMENTAL_INDEXING, INDEXED, NOT_INDEXED, SIZE_UPDATE } from './representation.ts'

export type DecodeResult =
  /** Alternating names and values as latin1, in block order. They are not validated. */
  | { kind: 'fields'; fields: string[] }
  /**
   * The header list exceeds a limit. The HPACK table is still in sync, so the connection remains
   * usable.
   */
  | { kind: 'too-large' }
  /** A COMPRESSION_ERROR (RFC 9113 §4.3). The table is corrupt, so all later blocks fail too. */
  | { kind: 'broken'; reason: string }

export interface HeaderListLimits {
  /** Maximum total size of names and values, plus 32 bytes per field (RFC 9113 §6.5.2). */
  readonly listBytesMax: number
  readonly fieldsMax: number
}

/**
 * Decodes one peer's header blocks, which must be complete and in order (RFC 7541 §3). The cost is
 * linear in the block size: indexed fields share the table's strings, and once a limit is exceeded,
 * only strings that enter the table are allocated.
 */
export class HeaderDecoder {
  readonly #tableBytesMax: number
  readonly #table: HeaderTable
  #error: string | undefined

  /**
   * `tableBytesMax` is our SETTINGS_HEADER_TABLE_SIZE and applies from the first block. On a real
   * connection it must be at least 4,096, the default size that the peer uses until our SETTINGS
   * arrive.
   */
  constructor(tableBytesMax: number) {
    this.#tableBytesMax = tableBytesMax
    this.#table = new HeaderTable(tableBytesMax)
  }

  decode(block: Uint8Array, limits: HeaderListLimits): DecodeResult {
    if (this.#error !== undefined) return { kind: 'broken', reason: this.#error }
    const reader = new BlockReader(block)
    while (reader.isNextRepresentation(SIZE_UPDATE)) this.#readSizeUpdate(reader)
    const fields = this.#readList(reader, limits)
    this.#error = reader.error
    if (this.#error !== undefined) return { kind: 'broken', reason: this.#error }
    return fields === undefined ? { kind: 'too-large' } : { kind: 'fields', fields }
  }

  /** Reads a dynamic table size update (RFC 7541 §6.3). */
  #readSizeUpdate(reader: BlockReader): void {
    const bytes = reader.integer(SIZE_UPDATE)
    if (bytes <= this.#tableBytesMax) this.#table.resize(bytes)
    else reader.fail(`a table size of ${bytes} exceeds the limit of ${this.#tableBytesMax}`)
  }

  /** Reads to the end of the block. Returns undefined if the list exceeds a limit. */
  #readList(
    reader: BlockReader,
    { listBytesMax, fieldsMax }: HeaderListLimits,
  ): string[] | undefined {
    const fields: string[] = []
    let remainingBytes = listBytesMax
    while (!reader.isAtEnd) {
      if (fields.length >= fieldsMax * 2) remainingBytes = 0
      const field = this.#readField(reader, remainingBytes)
      if (field === undefined || field.bytes > remainingBytes) {
        while (!reader.isAtEnd) this.#readField(reader, 0)
        return undefined
      }
      remainingBytes -= field.bytes
      fields.push(field.name, field.value)
    }
    return fields
  }

  /**
   * Reads a field (§3.2). Skips a literal and returns undefined if the literal exceeds
   * `remainingBytes` and will not be stored in the dynamic table.
   */
  #readField(reader: BlockReader, remainingBytes: number): TableEntry | undefined {
    if (reader.isNextRepresentation(INDEXED)) return this.#lookUp(reader, reader.integer(INDEXED))
    if (reader.isNextRepresentation(INCREMENTAL_INDEXING)) {
      const bytesMax = Math.max(remainingBytes, this.#table.bytesMax)
      const field = this.#readLiteral(reader, reader.integer(INCREMENTAL_INDEXING), bytesMax)
      if (field === undefined) this.#table.clear()
      else this.#table.add(field)
      return field
    }
    if (reader.isNextRepresentation(SIZE_UPDATE)) {
      reader.fail('a table size update must precede all header fields')
      return undefined
    }
    // This also handles NEVER_INDEXED literals, which have the same prefix length.
    return this.#readLiteral(reader, reader.integer(NOT_INDEXED), remainingBytes)
  }

  /** Reads a literal field (§6.2), skipping it if it is larger than `bytesMax`. */
  #readLiteral(reader: BlockReader, nameIndex: number, bytesMax: number): TableEntry | undefined {
    const textBytesMax = bytesMax - ENTRY_OVERHEAD_BYTES
    const name =
      nameIndex === 0 ? reader.readString(textBytesMax) : this.#lookUp(reader, nameIndex)?.name
    const value = reader.readString(name === undefined ? -1 : textBytesMax - name.length)
    return name === undefined || value === undefined ? undefined : createEntry(name, value)
  }

  /** Looks up an index in the static and dynamic tables (RFC 7541 §2.3.3). */
  #lookUp(reader: BlockReader, index: number): TableEntry | undefined {
    const entry = this.#table.at(index)
    if (entry === undefined) reader.fail(`invalid HPACK table index ${index}`)
    return entry
  }
}
