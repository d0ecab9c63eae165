export const TYPE = { cname: 5, soa: 6, txt: 16, tsig: 250 } as const
export const CLASS = { internet: 1, none: 254, any: 255 } as const
export const OPCODE = { query: 0, update: 5 } as const

const HEADER_BYTES = 12
const NAME_BYTES_MAX = 255
const LABEL_BYTES_MAX = 63

export interface DnsRecord {
  readonly name: string
  readonly type: number
  readonly class: number
  readonly ttl: number
  readonly data: Buffer
}

/** A record of a response, with the offsets of itself and of its data. */
interface ReadRecord extends DnsRecord {
  readonly start: number
  readonly dataStart: number
}

export interface DnsResponse {
  readonly bytes: Buffer
  readonly code: number
  /** The records of all sections, in order. Names are in lower case and end with a dot. */
  readonly records: readonly ReadRecord[]
}

/**
 * Writes a query for the SOA record of `name` (RFC 1035 §4.1), or an update of the zone `name` (RFC
 * 2136 §2). Both have the same layout:
 *
 *     header │ question, or zone │ no prerequisites │ updates
 */
export function writeMessage(message: {
  readonly id: number
  readonly opcode: number
  readonly name: string
  readonly updates: readonly DnsRecord[]
}): Buffer {
  const { id, opcode, name, updates } = message
  const header = words(id, opcode << 11, 1, 0, updates.length, 0)
  const question = [writeName(name), words(TYPE.soa, CLASS.internet)]
  return Buffer.concat([header, ...question, ...updates.map(writeRecord)])
}

export function writeRecord(record: DnsRecord): Buffer {
  const { name, type, ttl, data } = record
  const fields = words(type, record.class, ttl >>> 16, ttl & 0xffff, data.length)
  return Buffer.concat([writeName(name), fields, data])
}

/** Writes a name in canonical form: lower case, not compressed. Throws for an invalid name. */
export function writeName(name: string): Buffer {
  const labels = name === '.' ? [] : name.toLowerCase().replace(/\.$/, '').split('.')
  const parts = labels.map((label) => Buffer.from(label))
  const bytes = Buffer.concat([...parts.flatMap((it) => [Buffer.of(it.length), it]), Buffer.of(0)])
  const fits = parts.every(({ length }) => length > 0 && length <= LABEL_BYTES_MAX)
  if (!fits || bytes.length > NAME_BYTES_MAX) throw new Error(`${name} is not a DNS name`)
  return bytes
}

/** Writes 16-bit numbers in network byte order. */
export function words(...values: readonly number[]): Buffer {
  return Buffer.from(values.flatMap((value) => [value >> 8, value & 0xff]))
}

/** Throws a RangeError if the message is malformed. */
export function readResponse(bytes: Buffer): DnsResponse {
  let offset = HEADER_BYTES
  for (let left = bytes.readUInt16BE(4); left > 0; left--) offset = readName(bytes, offset).end + 4
  const count = bytes.readUInt16BE(6) + bytes.readUInt16BE(8) + bytes.readUInt16BE(10)
  const records: ReadRecord[] = []
  while (records.length < count) {
    const start = offset
    const { name, end } = readName(bytes, start)
    const dataStart = end + 10
    offset = dataStart + bytes.readUInt16BE(end + 8)
    const fields = { type: bytes.readUInt16BE(end), class: bytes.readUInt16BE(end + 2) }
    const data = bytes.subarray(dataStart, offset)
    records.push({ name, ...fields, ttl: bytes.readUInt32BE(end + 4), data, start, dataStart })
  }
  if (offset !== bytes.length) throw new RangeError('the message has a wrong length')
  return { bytes, code: bytes.readUInt8(3) & 0x0f, records }
}

/** Reads a name that may be compressed (RFC 1035 §4.1.4). `end` is the offset after it. */
export function readName(bytes: Buffer, start: number): { name: string; end: number } {
  let name = ''
  let end: number | undefined
  // The bound on steps ends a loop of pointers.
  for (let offset = start, steps = 0; steps < NAME_BYTES_MAX; steps++) {
    const length = bytes.readUInt8(offset)
    if (length === 0) return { name: name.toLowerCase() || '.', end: end ?? offset + 1 }
    if (length >= 0xc0) {
      end ??= offset + 2
      offset = bytes.readUInt16BE(offset) & 0x3fff
    } else {
      if (length > LABEL_BYTES_MAX || name.length + length + 2 > NAME_BYTES_MAX) break
      name += `${bytes.toString('latin1', offset + 1, offset + 1 + length)}.`
      offset += 1 + length
    }
  }
  throw new RangeError('the message has a malformed name')
}
