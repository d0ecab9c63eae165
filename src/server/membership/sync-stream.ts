import type { Socket } from 'node:net'

const LENGTH_BYTES = 4
/** The idle timeout and the overall timeout of a sync. */
const IDLE_MS = 10_000
const TOTAL_MS = 60_000

/** Connection and byte counters for gossip syncs, exported as metrics. */
export class SyncTally {
  connectionsIn = 0
  connectionsOut = 0
  bytesIn = 0
  bytesOut = 0
}

interface SyncStreamOptions {
  /** The first message to send. Set only on the side that opened the connection. */
  readonly first?: Uint8Array | undefined
  /** The largest message that the peer may send. */
  readonly bytesMax: number
  /** Handles a message and returns the reply, or undefined to close the stream. */
  readonly receive: (message: Uint8Array) => Uint8Array | undefined
  readonly tally: SyncTally
}

/**
 * Runs a gossip sync over a stream. The two nodes take turns sending one message, each with a
 * 4-byte length prefix, until one of them has no reply. The connection is closed if the peer
 * violates this protocol or times out.
 */
export function runSync(socket: Socket, options: SyncStreamOptions): void {
  const { first, bytesMax, receive, tally } = options
  let incoming = Buffer.alloc(LENGTH_BYTES)
  let held = 0
  let isLengthKnown = false
  const expect = (byteCount: number): void => {
    incoming = Buffer.allocUnsafe(byteCount)
    held = 0
  }
  const take = (chunk: Buffer): Buffer => {
    const count = chunk.copy(incoming, held)
    held += count
    return chunk.subarray(count)
  }
  const total = setTimeout(() => socket.destroy(), TOTAL_MS)
  socket.once('close', () => clearTimeout(total))
  socket.setTimeout(IDLE_MS, () => socket.destroy())
  socket.on('end', () => socket.end())
  const send = (message: Uint8Array): void => {
    const length = Buffer.alloc(LENGTH_BYTES)
    length.writeUInt32BE(message.length)
    tally.bytesOut += LENGTH_BYTES + message.length
    socket.write(length)
    socket.write(message)
  }
  const takeLength = (): boolean => {
    const length = incoming.readUInt32BE(0)
    isLengthKnown = length > 0 && length <= bytesMax
    if (isLengthKnown) expect(length)
    return isLengthKnown
  }
  const takeMessage = (): void => {
    const reply = receive(incoming)
    isLengthKnown = false
    expect(LENGTH_BYTES)
    if (reply === undefined) socket.end()
    else send(reply)
  }
  socket.on('data', (chunk: Buffer) => {
    tally.bytesIn += chunk.length
    let rest = take(chunk)
    if (!isLengthKnown && held === LENGTH_BYTES) {
      if (takeLength()) rest = take(rest)
      else socket.destroy()
    }
    // The peer must wait for the reply before it sends another message.
    if (rest.length > 0) socket.destroy()
    else if (isLengthKnown && held === incoming.length) takeMessage()
  })
  if (first === undefined) tally.connectionsIn += 1
  else {
    tally.connectionsOut += 1
    send(first)
  }
  socket.resume()
}
