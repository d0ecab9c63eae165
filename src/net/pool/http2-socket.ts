import type { Socket } from 'node:net'
import type { Connection, ConnectionHost } from '../../http2/connection.ts'
import type { Flushable, TurnFlush } from '../loop/turn-flush.ts'
import { inTurns, TurnShare } from '../loop/turn-share.ts'
import { SocketOutput } from '../socket/socket-output.ts'

/** How long the service has to read the remaining data and close its side. */
const LINGER_MS = 2_000

type Core = Pick<Connection<ConnectionHost>, 'receive' | 'setCongested' | 'lost'>

/**
 * Connects an HTTP/2 client to its socket. Frames are batched into one write per event-loop
 * iteration.
 */
export class Http2Socket implements Flushable {
  private readonly socket: Socket
  private readonly turn: TurnFlush
  private readonly output: SocketOutput
  private core: Core | undefined
  private isDue = false
  /** Why the socket failed. */
  error: Error | undefined

  constructor(socket: Socket, turn: TurnFlush) {
    this.socket = socket
    this.turn = turn
    this.output = new SocketOutput(socket, { congested: (is) => this.core?.setCongested(is) })
  }

  /** Starts reading. `afterRead` is called once each read's events have been dispatched. */
  start(core: Core, received?: () => void): void {
    this.core = core
    const read = (bytes: Buffer): void => {
      core.receive(bytes, performance.now())
      received?.()
    }
    this.socket
      .on('data', inTurns(this.socket, new TurnShare(), read))
      .on('error', (error) => (this.error = error))
      .on('end', () => core.lost())
      .on('close', () => core.lost())
  }

  write(bytes: Uint8Array): void {
    this.output.add(bytes)
    if (!this.isDue) this.turn.add(this)
    this.isDue = true
  }

  flushTurn(): void {
    this.isDue = false
    this.output.flush()
  }

  /** Flushes pending writes and closes the socket. */
  close(): void {
    const { socket } = this
    this.output.flush()
    if (socket.destroyed) return
    const linger = setTimeout(() => socket.destroy(), LINGER_MS).unref()
    socket.once('close', () => clearTimeout(linger))
    socket.unref().end()
  }
}
