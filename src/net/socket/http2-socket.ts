import type { Socket } from 'node:net'
import type { Connection, ConnectionHost } from '../../http2/connection.ts'
import type { Flushable, TurnFlush } from '../loop/turn-flush.ts'

/** With this many bytes that the socket has not taken, bodies wait. */
const CONGESTED_BYTES = 256 * 1024

/** How long a peer has to take the last bytes and to close its side. */
const LINGER_MS = 2_000

type Core = Pick<Connection<ConnectionHost>, 'receive' | 'setCongested' | 'lost'>

/** The socket of an HTTP/2 connection. The frames of one turn leave in one write. */
export class Http2Socket implements Flushable {
  private readonly socket: Socket
  private readonly turn: TurnFlush
  private core: Core | undefined
  private pieces: Uint8Array[] = []
  private pieceBytes = 0
  private isCongested = false
  /** Why the socket failed. */
  error: Error | undefined

  constructor(socket: Socket, turn: TurnFlush) {
    this.socket = socket
    this.turn = turn
  }

  /** Begins to read. `received` is called behind the events of each read. */
  start(core: Core, received?: () => void): void {
    this.core = core
    this.socket
      .on('data', (bytes: Buffer) => {
        core.receive(bytes, performance.now())
        received?.()
      })
      .on('error', (error) => (this.error = error))
      .on('end', () => core.lost())
      .on('close', () => core.lost())
  }

  write(bytes: Uint8Array): void {
    if (this.pieces.push(bytes) === 1) this.turn.add(this)
    this.pieceBytes += bytes.length
    if (this.isCongested || !this.isFull) return
    this.isCongested = true
    this.core?.setCongested(true)
  }

  flushTurn(): void {
    const { pieces, pieceBytes, socket } = this
    if (pieces.length === 0) return
    this.pieces = []
    this.pieceBytes = 0
    if (!socket.writable) return
    socket.write(Buffer.concat(pieces, pieceBytes), this.isCongested ? this.written : undefined)
  }

  /** Sends what was written, and closes. */
  close(): void {
    const { socket } = this
    this.flushTurn()
    if (socket.destroyed) return
    const linger = setTimeout(() => socket.destroy(), LINGER_MS).unref()
    socket.once('close', () => clearTimeout(linger))
    socket.unref().end()
  }

  private get isFull(): boolean {
    return this.pieceBytes + this.socket.writableLength >= CONGESTED_BYTES
  }

  private readonly written = (): void => {
    this.isCongested = this.isFull
    this.core?.setCongested(this.isCongested)
  }
}
