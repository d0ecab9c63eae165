/**
 * The frames on a path. Each has a 1-byte type, a 3-byte big-endian length, and a body:
 *
 *     data      payload that is sent for the first time
 *     replay    payload that was already sent on an earlier path
 *     end       empty: no more payload follows. Like a TCP FIN, it occupies one offset.
 *     status    four 64-bit numbers (Status). The first frame on a resumed path.
 *     migrate   empty, from the agent: this path's tunnel is draining, so open another path
 *     ticket    from the agent, once, before all other frames: what the client needs to resume
 */
export const FrameType = { data: 0, replay: 1, end: 2, status: 3, migrate: 4, ticket: 5 } as const

export const HEADER_BYTES = 4
export const STATUS_BYTES = 32
/** The maximum body size of the frames that carry no payload. */
export const CONTROL_BYTES_MAX = 256

export interface Status {
  /** The offset up to which everything has arrived. */
  readonly received: number
  /** The flow-control limit: the offset up to which the peer may send. */
  readonly limit: number
  /** Incremented to request an immediate status from the peer. */
  readonly ping: number
  /** The latest `ping` received on this path. */
  readonly pong: number
}

/** Returns a frame header, followed by `spareBytes` of room for the body. */
export function encodeHeader(type: number, length: number, spareBytes = 0): Uint8Array {
  const bytes = new Uint8Array(HEADER_BYTES + spareBytes)
  bytes[0] = type
  bytes[1] = length >>> 16
  bytes[2] = length >>> 8
  bytes[3] = length
  return bytes
}

export function encodeFrame(type: number, body: Uint8Array): Uint8Array {
  const frame = encodeHeader(type, body.length, body.length)
  frame.set(body, HEADER_BYTES)
  return frame
}

export function encodeStatus({ received, limit, ping, pong }: Status): Uint8Array {
  const body = new Uint8Array(STATUS_BYTES)
  for (const [index, value] of [received, limit, ping, pong].entries()) {
    for (let at = 8 * index + 7, rest = value; rest > 0; at--, rest = Math.floor(rest / 256))
      body[at] = rest % 256
  }
  return encodeFrame(FrameType.status, body)
}

export function decodeStatus(body: readonly number[]): Status {
  const read = (at: number): number =>
    body.slice(at, at + 8).reduce((sum, byte) => sum * 256 + byte)
  return { received: read(0), limit: read(8), ping: read(16), pong: read(24) }
}
