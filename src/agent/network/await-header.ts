import { decodeNetworkHeader, type NetworkHeader } from '../../protocol/network-header.ts'
import { decodeLatin1 } from '../../net/http/latin1.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'

/**
 * Reads the header at the start of each stream of a network listener. `onHeader` must either end
 * the stream, or attach a handler and return it. The handler receives any bytes that followed the
 * header.
 */
export function awaitHeader(
  stream: Stream,
  begin: (header: NetworkHeader) => StreamHandler | undefined,
): void {
  let held: Uint8Array | undefined
  const refuse = (): void => stream.reset('the stream names no target')
  stream.attach({
    data: (bytes) => {
      held = held === undefined ? bytes : Buffer.concat([held, bytes])
      const progress = decodeNetworkHeader(held, decodeLatin1)
      if (progress.kind === 'violation') refuse()
      if (progress.kind !== 'header') return
      const { header, byteLength } = progress
      stream.consumed(byteLength)
      const handler = begin(header)
      if (held.length > byteLength) handler?.data(held.subarray(byteLength))
    },
    end: refuse,
    drain: () => {},
    reset: () => {},
  })
}
