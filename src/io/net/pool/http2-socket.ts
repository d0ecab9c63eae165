import type { Socket } from 'node:net'
import type { Connection, ConnectionOwner } from '#core/http2/connection.ts'
import type { Flushable, BatchFlusher } from '../loop/batch-flusher.ts'
import { readWithQuota, LoopQuota } from '../loop/loop-quota.ts'
import { SocketOutput } from '../socket/socket-output.ts'

/** How long the service has to read the remaining data and close its side. */
const LINGER_MS = 2_000

type Http2Protocol = Pick<
  Connection<ConnectionOwner>,
  'receive' | 'setCongested' | 'onTransportClosed'
>

/**
 * Connects an HTTP/2 client to its socket. Frames are batched into one write per event-loop
 * iteration.
 */
export class Http2Socket implements Flushable {
  private readonly socket: Socket
  private readonly flusher: BatchFlusher
  private readonly output: SocketOutput
  private protocol: Http2Protocol | undefined
  private isFlushScheduled = false
  /** The socket's error, if it has failed. */
  error: Error | undefined

  constructor(socket: Socket, flusher: BatchFlusher) {
    this.socket = socket
    this.flusher = flusher
    this.output = new SocketOutput(socket, {
      onCongestionChange: (isCongested) => this.protocol?.setCongested(isCongested),
    })
  }

  /** Starts reading. `afterRead` is called once each read's events have been dispatched. */
  start(protocol: Http2Protocol, afterRead?: () => void, quota = new LoopQuota()): void {
    this.protocol = protocol
    const read = (bytes: Buffer): void => {
      protocol.receive(bytes, performance.now())
      afterRead?.()
    }
    this.socket
      .on('data', readWithQuota(this.socket, quota, read))
      .on('error', (error) => (this.error = error))
      .on('end', () => protocol.onTransportClosed())
      .on('close', () => protocol.onTransportClosed())
  }

  write(bytes: Uint8Array): void {
    this.output.add(bytes)
    if (!this.isFlushScheduled) this.flusher.add(this)
    this.isFlushScheduled = true
  }

  flushWrites(): void {
    this.isFlushScheduled = false
    this.output.flush()
  }

  /** Flushes pending writes and closes the socket. */
  close(): void {
    const { socket } = this
    this.output.flush()
    if (socket.destroyed) return
    const lingerTimer = setTimeout(() => socket.destroy(), LINGER_MS).unref()
    socket.once('close', () => clearTimeout(lingerTimer))
    socket.unref().end()
  }
}
