export const RECORD_TYPE = {
  a: 1,
  ns: 2,
  cname: 5,
  soa: 6,
  txt: 16,
  aaaa: 28,
  opt: 41,
  tsig: 250,
  ixfr: 251,
  axfr: 252,
  any: 255,
} as const
export const RECORD_CLASS = { internet: 1, none: 254, any: 255 } as const
export const OPCODE = { query: 0, update: 5 } as const

export const HEADER_BYTES = 12
const NAME_BYTES_MAX = 255
const LABEL_BYTES_MAX = 63

export interface DnsRecord {
  readonly name: string
  readonly type: number
  readonly class: number
  readonly ttl: number
  readonly data: Buffer
}

/** A parsed resource record, with the offsets at which the record and its data start. */
interface ParsedRecord extends DnsRecord {
  readonly start: number
  readonly dataStart: number
}

export interface DnsResponse {
  readonly bytes: Buffer
  readonly code: number
  /** The records of all sections, in order. Names are lowercase and end with a dot. */
  readonly records: readonly ParsedRecord[]
}

/**
 * Serializes either an SOA query for `name` (RFC 1035 §4.1) or an update of the zone `name` (RFC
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
  const header = writeUint16s(id, opcode << 11, 1, 0, updates.length, 0)
  const question = [writeName(name), writeUint16s(RECORD_TYPE.soa, RECORD_CLASS.internet)]
  return Buffer.concat([header, ...question, ...updates.map(writeRecord)])
}

/**
 * Serializes a resource record. A numeric `name` is a compression pointer to that offset in the
 * message (RFC 1035 §4.1.4).
 */
export function writeRecord(
  record: Omit<DnsRecord, 'name'> & { readonly name: string | number },
): Buffer {
  const { name, type, ttl, data } = record
  const fields = writeUint16s(type, record.class, ttl >>> 16, ttl & 0xffff, data.length)
  const ownerName = typeof name === 'number' ? writeUint16s(0xc000 | name) : writeName(name)
  return Buffer.concat([ownerName, fields, data])
}

/** Serializes a name in canonical form (lowercase, uncompressed). Throws if the name is invalid. */
export function writeName(name: string): Buffer {
  const labels = name === '.' ? [] : name.toLowerCase().replace(/\.$/, '').split('.')
  const encodedLabels = labels.map((label) => Buffer.from(label))
  const bytes = Buffer.concat([
    ...encodedLabels.flatMap((label) => [Buffer.of(label.length), label]),
    Buffer.of(0),
  ])
  const areLabelsValid = encodedLabels.every(
    ({ length }) => length > 0 && length <= LABEL_BYTES_MAX,
  )
  if (!areLabelsValid || bytes.length > NAME_BYTES_MAX)
    throw new Error(`${name} is not a valid DNS name`)
  return bytes
}

/** Writes 16-bit numbers in network byte order. */
export function writeUint16s(...values: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(2 * values.length)
  values.forEach((value, index) => bytes.writeUInt16BE(value & 0xffff, 2 * index))
  return bytes
}

/**
 * Parses a DNS response. Also used to read the resource records of a query. Throws a RangeError if
 * the message is malformed.
 */
export function readResponse(bytes: Buffer): DnsResponse {
  let offset = HEADER_BYTES
  for (let remaining = bytes.readUInt16BE(4); remaining > 0; remaining--)
    offset = readName(bytes, offset).end + 4
  const count = bytes.readUInt16BE(6) + bytes.readUInt16BE(8) + bytes.readUInt16BE(10)
  const records: ParsedRecord[] = []
  while (records.length < count) {
    const start = offset
    const { name, end } = readName(bytes, start)
    const dataStart = end + 10
    offset = dataStart + bytes.readUInt16BE(end + 8)
    const fields = { type: bytes.readUInt16BE(end), class: bytes.readUInt16BE(end + 2) }
    const data = bytes.subarray(dataStart, offset)
    records.push({ name, ...fields, ttl: bytes.readUInt32BE(end + 4), data, start, dataStart })
  }
  if (offset !== bytes.length)
    throw new RangeError('the DNS message length does not match its records')
  return { bytes, code: bytes.readUInt8(3) & 0x0f, records }
}

/**
 * Parses a possibly compressed name (RFC 1035 §4.1.4). `end` is the offset after the name. A dot
 * inside a label is escaped as `\046`, as in a zone file, so that one label cannot be mistaken for
 * two.
 */
export function readName(
  bytes: Buffer,
  start: number,
): { name: string; end: number; isCompressed: boolean } {
  let name = ''
  let size = 1
  let end: number | undefined
  // The step limit protects against compression pointer loops.
  for (let offset = start, steps = 0; steps < NAME_BYTES_MAX; steps++) {
    const length = bytes.readUInt8(offset)
    if (length === 0) {
      const isCompressed = end !== undefined
      return { name: name.toLowerCase() || '.', end: end ?? offset + 1, isCompressed }
    }
    if (length >= 0xc0) {
      end ??= offset + 2
      offset = bytes.readUInt16BE(offset) & 0x3fff
    } else {
      size += 1 + length
      if (length > LABEL_BYTES_MAX || size > NAME_BYTES_MAX) break
      const label = bytes.toString('latin1', offset + 1, offset + 1 + length)
      name += `${label.replaceAll('.', String.raw`\046`)}.`
      offset += 1 + length
    }
  }
  throw new RangeError('the DNS message contains a malformed name')
}
