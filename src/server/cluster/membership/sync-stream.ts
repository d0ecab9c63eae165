import type { Socket } from 'node:net'

const LENGTH_BYTES = 4
/** The idle timeout and the overall timeout of a sync. */
const IDLE_TIMEOUT_MS = 10_000
const TOTAL_TIMEOUT_MS = 60_000

/** Connection and byte counters for gossip syncs, exported as metrics. */
export class SyncCounters {
  connectionsIn = 0
  connectionsOut = 0
  bytesIn = 0
  bytesOut = 0
}

interface SyncStreamOptions {
  /** The first message to send. Set only on the side that opened the connection. */
  readonly firstMessage?: Uint8Array | undefined
  /** The largest message that the peer may send. */
  readonly bytesMax: number
  /** Handles a message and returns the reply, or undefined to close the stream. */
  readonly receive: (message: Uint8Array) => Uint8Array | undefined
  readonly counters: SyncCounters
}

/**
 * Runs a gossip sync over a stream. The two nodes take turns sending one message, each with a
 * 4-byte length prefix, until one of them has no reply. The connection is closed if the peer
 * violates this protocol or times out.
 */
export function runSync(socket: Socket, options: SyncStreamOptions): void {
  const { firstMessage, bytesMax, receive, counters } = options
  let receiveBuffer = Buffer.alloc(LENGTH_BYTES)
  let bufferedBytes = 0
  let isLengthKnown = false
  const expectBytes = (byteCount: number): void => {
    receiveBuffer = Buffer.allocUnsafe(byteCount)
    bufferedBytes = 0
  }
  const bufferChunk = (chunk: Buffer): Buffer => {
    const count = chunk.copy(receiveBuffer, bufferedBytes)
    bufferedBytes += count
    return chunk.subarray(count)
  }
  const totalTimer = setTimeout(() => socket.destroy(), TOTAL_TIMEOUT_MS)
  socket.once('close', () => clearTimeout(totalTimer))
  socket.setTimeout(IDLE_TIMEOUT_MS, () => socket.destroy())
  socket.on('end', () => socket.end())
  const send = (message: Uint8Array): void => {
    const length = Buffer.alloc(LENGTH_BYTES)
    length.writeUInt32BE(message.length)
    counters.bytesOut += LENGTH_BYTES + message.length
    socket.write(length)
    socket.write(message)
  }
  const readLength = (): boolean => {
    const length = receiveBuffer.readUInt32BE(0)
    isLengthKnown = length > 0 && length <= bytesMax
    if (isLengthKnown) expectBytes(length)
    return isLengthKnown
  }
  const handleMessage = (): void => {
    const reply = receive(receiveBuffer)
    isLengthKnown = false
    expectBytes(LENGTH_BYTES)
    if (reply === undefined) socket.end()
    else send(reply)
  }
  socket.on('data', (chunk: Buffer) => {
    counters.bytesIn += chunk.length
    let rest = bufferChunk(chunk)
    if (!isLengthKnown && bufferedBytes === LENGTH_BYTES) {
      if (readLength()) rest = bufferChunk(rest)
      else socket.destroy()
    }
    // The peer must wait for the reply before it sends another message.
    if (rest.length > 0) socket.destroy()
    else if (isLengthKnown && bufferedBytes === receiveBuffer.length) handleMessage()
  })
  if (firstMessage === undefined) counters.connectionsIn += 1
  else {
    counters.connectionsOut += 1
    send(firstMessage)
  }
  socket.resume()
}
