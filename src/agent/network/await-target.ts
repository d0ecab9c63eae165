import { decodeTargetHeader, type TargetHeader } from '../../announcement/target-header.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'

/**
 * Reads the header that begins each stream of a network listener. `begin` attaches the handler of
 * the connection and returns it; it then gets the bytes that came after the header.
 */
export function awaitTarget(stream: Stream, begin: (header: TargetHeader) => StreamHandler): void {
  let held = Buffer.alloc(0)
  const refuse = (): void => stream.reset('the stream names no target')
  stream.attach({
    data: (bytes) => {
      held = Buffer.concat([held, bytes])
      const progress = decodeTargetHeader(held)
      if (progress.kind === 'violation') refuse()
      if (progress.kind !== 'header') return
      const { header, byteLength } = progress
      stream.consumed(byteLength)
      const connection = begin(header)
      if (held.length > byteLength) connection.data(held.subarray(byteLength))
    },
    end: refuse,
    drain: () => {},
    reset: () => {},
  })
}
