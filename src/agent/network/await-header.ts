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
  onHeader: (header: NetworkHeader) => StreamHandler | undefined,
): void {
  let bufferedBytes: Uint8Array | undefined
  const resetStream = (): void => stream.reset('the stream header has no valid target')
  stream.attach({
    data: (bytes) => {
      bufferedBytes = bufferedBytes === undefined ? bytes : Buffer.concat([bufferedBytes, bytes])
      const result = decodeNetworkHeader(bufferedBytes, decodeLatin1)
      if (result.kind === 'violation') resetStream()
      if (result.kind !== 'header') return
      const { header, byteLength } = result
      stream.consumed(byteLength)
      const handler = onHeader(header)
      if (bufferedBytes.length > byteLength) handler?.data(bufferedBytes.subarray(byteLength))
    },
    end: resetStream,
    drain: () => {},
    reset: () => {},
  })
}
