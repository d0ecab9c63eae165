import { truncate } from '#std/truncate.ts'
import type { Stream } from '#core/yamux/stream.ts'

/** The maximum length of an OpenID Connect subject. A longer name is cut and ends with `…`. */
const NAME_LENGTH_MAX = 255
const LENGTH_BYTES = 2

/** A UTF-16 code unit takes at most three bytes in UTF-8. */
export const CALLER_HEADER_BYTES_MAX = LENGTH_BYTES + 3 * (NAME_LENGTH_MAX + 1)

/**
 * Encodes a verified caller's name as UTF-8 after a 16-bit length. The header's presence is
 * signalled where clients cannot write: by a SYN flag on tunnels, and by the preamble on relays.
 */
export function encodeCallerHeader(caller: string): Uint8Array {
  const bytes = Buffer.from(`\0\0${truncate(caller, NAME_LENGTH_MAX)}`)
  bytes.writeUInt16BE(bytes.length - LENGTH_BYTES)
  return bytes
}

export function decodeCallerHeader(
  bytes: Uint8Array,
): { readonly caller: string; readonly byteLength: number } | 'more' | 'violation' {
  const byteLength = LENGTH_BYTES + (bytes[0] ?? 0) * 256 + (bytes[1] ?? 0)
  if (byteLength > CALLER_HEADER_BYTES_MAX) return 'violation'
  if (bytes.length < byteLength) return 'more'
  const name = Buffer.from(bytes.buffer, bytes.byteOffset + LENGTH_BYTES, byteLength - LENGTH_BYTES)
  return { caller: name.toString(), byteLength }
}

/**
 * Reads the stream's caller header, if it has one, into `stream.verifiedCaller`. Then calls
 * `onRead`, which must attach the handler for the rest of the stream.
 */
export function readCallerHeader(stream: Stream, onRead: () => void): void {
  if (stream.hasCallerHeader !== true) return onRead()
  let buffered: Uint8Array | undefined
  const data = (bytes: Uint8Array): void => {
    buffered = buffered === undefined ? bytes : Buffer.concat([buffered, bytes])
    const result = decodeCallerHeader(buffered)
    if (result === 'more') return
    if (result === 'violation') return stream.reset('invalid caller header')
    stream.verifiedCaller = result.caller
    onRead()
    if (buffered.length > result.byteLength)
      stream.redeliver?.(buffered.subarray(result.byteLength))
    // Last, because returning credit can deliver further bytes.
    stream.consumed(result.byteLength)
  }
  stream.attach({ data, end: () => stream.reset(), drain: () => {}, reset: () => {} })
}
