/** The first bytes of a client (RFC 9113 §3.4). */
export const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')

const FRAME_HEAD_BYTES = 9

export const FrameType = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const

export const FrameFlag = { endStream: 1, ack: 1, endHeaders: 4 } as const

/** A name and a value, as latin1 text. */
export type Http2Field = readonly [name: string, value: string]

interface HeadFlags {
  /** No body follows. */
  readonly end?: boolean
  /** `continuation` frames with more fields follow. */
  readonly continues?: boolean
}

/** Frames as bytes, valid or not (RFC 9113 §6). */
export const frames = {
  head: (id: number, fields: readonly Http2Field[], { end, continues }: HeadFlags = {}) => {
    const flags = (end === true ? FrameFlag.endStream : 0) | endHeaders(continues)
    return frame(FrameType.headers, flags, id, fieldBlock(fields))
  },
  continuation: (id: number, fields: readonly Http2Field[], { continues }: HeadFlags = {}) =>
    frame(FrameType.continuation, endHeaders(continues), id, fieldBlock(fields)),
  data: (id: number, text: string, { end = false } = {}) =>
    frame(FrameType.data, end ? FrameFlag.endStream : 0, id, Buffer.from(text, 'latin1')),
  reset: (id: number, code: number) => frame(FrameType.reset, 0, id, uint32(code)),
  /** `id` depends on `parentId`. */
  priority: (id: number, parentId: number) =>
    frame(FrameType.priority, 0, id, Buffer.concat([uint32(parentId), Buffer.of(0)])),
  settings: (settings: readonly (readonly [id: number, value: number])[] = []) =>
    frame(FrameType.settings, 0, 0, Buffer.concat(settings.map(setting))),
  writeSettingsAck: () => frame(FrameType.settings, FrameFlag.ack, 0, Buffer.of()),
  ping: () => frame(FrameType.ping, 0, 0, Buffer.alloc(8)),
  goAway: (lastId: number, code: number) =>
    frame(FrameType.goAway, 0, 0, Buffer.concat([uint32(lastId), uint32(code)])),
  windowUpdate: (id: number, byteCount: number) =>
    frame(FrameType.windowUpdate, 0, id, uint32(byteCount)),
}

export interface ReceivedFrame {
  readonly type: number
  readonly flags: number
  /** The stream ID. */
  readonly id: number
  readonly payload: Buffer
}

/** Returns the first frame in `bytes` and the remaining bytes, or undefined if it is incomplete. */
export function readFrame(bytes: Buffer): { frame: ReceivedFrame; rest: Buffer } | undefined {
  if (bytes.length < FRAME_HEAD_BYTES) return undefined
  const end = FRAME_HEAD_BYTES + bytes.readUIntBE(0, 3)
  if (bytes.length < end) return undefined
  const [type, flags] = [bytes[3] as number, bytes[4] as number]
  const payload = bytes.subarray(FRAME_HEAD_BYTES, end)
  return { frame: { type, flags, id: bytes.readUInt32BE(5), payload }, rest: bytes.subarray(end) }
}

function endHeaders(continues = false): number {
  return continues ? 0 : FrameFlag.endHeaders
}

function frame(type: number, flags: number, id: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(FRAME_HEAD_BYTES)
  head.writeUIntBE(payload.length, 0, 3)
  head[3] = type
  head[4] = flags
  head.writeUInt32BE(id, 5)
  return Buffer.concat([head, payload])
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(value)
  return bytes
}

function setting([id, value]: readonly [number, number]): Buffer {
  return Buffer.concat([Buffer.of(0, id), uint32(value)])
}

/** Literal fields without a table and without Huffman coding (RFC 7541 §6.2.2). */
function fieldBlock(fields: readonly Http2Field[]): Buffer {
  const text = (value: string) => [length(value.length), Buffer.from(value, 'latin1')]
  return Buffer.concat(
    fields.flatMap(([name, value]) => [Buffer.of(0), ...text(name), ...text(value)]),
  )
}

/** Encodes a string length as an integer with a 7-bit prefix (RFC 7541 §5.1). */
function length(value: number): Buffer {
  if (value < 127) return Buffer.of(value)
  const bytes = [127]
  let rest = value - 127
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128)
  return Buffer.from([...bytes, rest])
}
