import { BlockReader } from './block-reader.ts'
import { type Entry, ENTRY_OVERHEAD_BYTES, entryOf } from './entry.ts'
import { HeaderTable } from './header-table.ts'
import { INCREMENTAL, INDEXED, NOT_INDEXED, SIZE_UPDATE } from './representation.ts'

export type Decoded =
  /** Names and values in turn, as latin1, in the order of the block. Nothing is validated. */
  | { kind: 'fields'; fields: string[] }
  /** The list exceeds a limit. The table is in step, so the connection can go on. */
  | { kind: 'too-large' }
  /** A COMPRESSION_ERROR (RFC 9113 §4.3). The table is lost, so every later block is broken too. */
  | { kind: 'broken'; reason: string }

export interface ListLimits {
  /** Names and values, and 32 bytes for each field (RFC 9113 §6.5.2). */
  readonly listBytesMax: number
  readonly fieldsMax: number
}

/**
 * Decodes the header blocks that one peer sends, whole and in their order (RFC 7541 §3). The cost
 * is linear in the block: a field from a table shares its strings, and beyond a limit only the
 * strings that enter the table are built.
 */
export class HeaderDecoder {
  readonly #tableBytesMax: number
  readonly #table: HeaderTable
  #error: string | undefined

  /**
   * `tableBytesMax` is our SETTINGS_HEADER_TABLE_SIZE, and holds from the first block. A peer may
   * use 4,096 bytes until it has read that setting, so a connection cannot start with less.
   */
  constructor(tableBytesMax: number) {
    this.#tableBytesMax = tableBytesMax
    this.#table = new HeaderTable(tableBytesMax)
  }

  decode(block: Uint8Array, limits: ListLimits): Decoded {
    if (this.#error !== undefined) return { kind: 'broken', reason: this.#error }
    const reader = new BlockReader(block)
    while (reader.isAt(SIZE_UPDATE)) this.#readSizeUpdate(reader)
    const fields = this.#readList(reader, limits)
    this.#error = reader.error
    if (this.#error !== undefined) return { kind: 'broken', reason: this.#error }
    return fields === undefined ? { kind: 'too-large' } : { kind: 'fields', fields }
  }

  /** §6.3 */
  #readSizeUpdate(reader: BlockReader): void {
    const bytes = reader.integer(SIZE_UPDATE)
    if (bytes <= this.#tableBytesMax) this.#table.resize(bytes)
    else reader.fail(`a table size of ${bytes} exceeds the limit of ${this.#tableBytesMax}`)
  }

  /** Reads to the end of the block. A list beyond a limit gives `undefined`. */
  #readList(reader: BlockReader, { listBytesMax, fieldsMax }: ListLimits): string[] | undefined {
    const fields: string[] = []
    let roomBytes = listBytesMax
    while (!reader.isAtEnd) {
      if (fields.length >= fieldsMax * 2) roomBytes = 0
      const field = this.#readField(reader, roomBytes)
      if (field === undefined || field.bytes > roomBytes) {
        while (!reader.isAtEnd) this.#readField(reader, 0)
        return undefined
      }
      roomBytes -= field.bytes
      fields.push(field.name, field.value)
    }
    return fields
  }

  /** §3.2. A literal that fits neither in `roomBytes` nor in the table gives `undefined`. */
  #readField(reader: BlockReader, roomBytes: number): Entry | undefined {
    if (reader.isAt(INDEXED)) return this.#lookUp(reader, reader.integer(INDEXED))
    if (reader.isAt(INCREMENTAL)) {
      const bytesMax = Math.max(roomBytes, this.#table.bytesMax)
      const field = this.#readLiteral(reader, reader.integer(INCREMENTAL), bytesMax)
      if (field === undefined) this.#table.clear()
      else this.#table.add(field)
      return field
    }
    if (reader.isAt(SIZE_UPDATE)) {
      reader.fail('a table size update follows a field')
      return undefined
    }
    // NEVER_INDEXED has the same prefix.
    return this.#readLiteral(reader, reader.integer(NOT_INDEXED), roomBytes)
  }

  /** §6.2. A field of more than `bytesMax` is skipped. */
  #readLiteral(reader: BlockReader, nameIndex: number, bytesMax: number): Entry | undefined {
    const textBytesMax = bytesMax - ENTRY_OVERHEAD_BYTES
    const name =
      nameIndex === 0 ? reader.string(textBytesMax) : this.#lookUp(reader, nameIndex)?.name
    const value = reader.string(name === undefined ? -1 : textBytesMax - name.length)
    return name === undefined || value === undefined ? undefined : entryOf(name, value)
  }

  /** §2.3.3 */
  #lookUp(reader: BlockReader, index: number): Entry | undefined {
    const entry = this.#table.at(index)
    if (entry === undefined) reader.fail(`no table has index ${index}`)
    return entry
  }
}
