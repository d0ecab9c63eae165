/** How a field of a message is read: a scalar, or the fields of another message. */
type FieldType =
  | 'string'
  | 'hex'
  | 'varint'
  | 'fixed32'
  | 'fixed64'
  | 'double'
  | (() => MessageSchema)

/** The fields of a message, by field number. A `[]` suffix marks a repeated field. */
export type MessageSchema = Readonly<Record<number, readonly [name: string, type: FieldType]>>

type Message = Record<string, unknown>

const WIRE_TYPES = { varint: 0, fixed64: 1, double: 1, bytes: 2, fixed32: 5 } as const

/** Reads a protobuf message. Throws when the message does not follow the schema. */
export function decodeMessage(bytes: Buffer, schema: MessageSchema): Message {
  const message: Message = {}
  let at = 0
  const varint = (): bigint => {
    let value = 0n
    for (let shift = 0n; ; shift += 7n) {
      const byte = bytes.readUInt8(at++)
      value |= BigInt(byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
  }
  while (at < bytes.length) {
    const tag = Number(varint())
    const field = schema[tag >>> 3]
    if (field === undefined) throw new Error(`no field has the number ${tag >>> 3}`)
    const [written, type] = field
    const isScalar = type !== 'string' && type !== 'hex' && typeof type === 'string'
    const expected = WIRE_TYPES[isScalar ? type : 'bytes']
    if ((tag & 7) !== expected) throw new Error(`${written} has the wire type ${tag & 7}`)
    let value: unknown
    if (type === 'varint') {
      value = Number(varint())
    } else if (isScalar) {
      const length = type === 'fixed32' ? 4 : 8
      if (type === 'double') value = bytes.readDoubleLE(at)
      else value = type === 'fixed32' ? bytes.readUInt32LE(at) : bytes.readBigUInt64LE(at)
      at += length
    } else {
      const length = Number(varint())
      const part = bytes.subarray(at, at + length)
      if (part.length < length) throw new Error(`${written} is cut off`)
      at += length
      if (typeof type === 'function') value = decodeMessage(part, type())
      else value = part.toString(type === 'hex' ? 'hex' : 'utf8')
    }
    const name = written.replace('[]', '')
    if (name === written) message[name] = value
    else message[name] = [...((message[name] as unknown[] | undefined) ?? []), value]
  }
  return message
}
