/** The spans that a collector rejected despite responding with a success status. */
export interface PartialSuccess {
  readonly rejectedSpans: number
  /** The reason for the rejection, or a warning if no spans were rejected. */
  readonly message: string
}

const WIRE_TYPE_VARINT = 0
const WIRE_TYPE_BYTES = 2
/** Sizes of the fixed-width protobuf wire types 1 and 5. */
const FIXED_BYTES_BY_WIRE_TYPE = new Map([
  [1, 8],
  [5, 4],
])

/**
 * Parses an OTLP `ExportTraceServiceResponse`. A body that cannot be parsed means that no spans
 * were rejected.
 *
 *     1: partial_success { 1: rejected_spans, 2: error_message }
 */
export function readPartialSuccess(body: Buffer): PartialSuccess {
  const partialSuccess = parseFields(body).get(1)
  const fields = typeof partialSuccess === 'object' ? parseFields(partialSuccess) : undefined
  const [rejectedSpans, message] = [fields?.get(1), fields?.get(2)]
  return {
    // Ignore a negative count, which a varint encodes as 2⁶³ or above.
    rejectedSpans: typeof rejectedSpans === 'number' && rejectedSpans < 2 ** 63 ? rejectedSpans : 0,
    message: typeof message === 'object' ? message.toString('utf8') : '',
  }
}

/**
 * Parses the varint and length-delimited fields of a protobuf message, stopping at the first
 * malformed field.
 */
function parseFields(message: Buffer): ReadonlyMap<number, number | Buffer> {
  const fields = new Map<number, number | Buffer>()
  let offset = 0
  const readVarint = (): number => {
    let value = 0
    for (let shift = 0; shift < 70 && offset < message.length; shift += 7) {
      const byte = message[offset++] as number
      value += (byte & 0x7f) * 2 ** shift
      if (byte < 0x80) return value
    }
    return Number.NaN
  }
  while (offset < message.length) {
    const tag = readVarint()
    const [field, type] = [Math.floor(tag / 8), tag % 8]
    const value =
      type === WIRE_TYPE_VARINT || type === WIRE_TYPE_BYTES
        ? readVarint()
        : (FIXED_BYTES_BY_WIRE_TYPE.get(type) ?? NaN)
    if (Number.isNaN(value) || (type !== WIRE_TYPE_VARINT && offset + value > message.length)) break
    if (type === WIRE_TYPE_VARINT) fields.set(field, value)
    if (type === WIRE_TYPE_BYTES) fields.set(field, message.subarray(offset, offset + value))
    if (type !== WIRE_TYPE_VARINT) offset += value
  }
  return fields
}
