import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { Flushable, TurnFlush } from '../../../net/loop/turn-flush.ts'
import { FrameQueue, type FrameQueueHandler } from './frame-queue.ts'

/** Other clients wait for at most so many requests of one connection. */
const GROUPS_PER_TURN_MAX = 32

export interface PacedSocketHandler extends FrameQueueHandler {
  /** Bytes have arrived, and so many new streams wait now. */
  queued(streamCount: number): void
}

type Done = (error?: Error | null) => void

/**
 * A client's socket as node:http2 sees it: a few groups of frames arrive per turn. On the socket
 * itself node:http2 would read thousands of requests at once, while all other clients wait.
 *
 * A connection begins with one request per turn, which is what one of HTTP/1.1 gets.
 */
export class PacedSocket extends Duplex implements Flushable {
  private readonly socket: Socket
  private readonly turn: TurnFlush
  private readonly handler: PacedSocketHandler
  private readonly queue: FrameQueue
  private groupsPerTurn = 1
  private isDue = false
  private isStopped = false
  private writeDone: Done | undefined

  constructor(socket: Socket, turn: TurnFlush, handler: PacedSocketHandler) {
    super()
    this.socket = socket
    this.turn = turn
    this.handler = handler
    this.queue = new FrameQueue(handler)
    socket.on('data', (chunk: Buffer) => this.received(chunk)).resume()
    socket.once('close', () => this.socketClosed())
    // node:http2 pauses while one of its writes is in flight.
    this.on('resume', () => this.passSoon())
  }

  /** Whether the client has reset a stream that node:http2 has just opened. */
  isCancelled(streamId: number): boolean {
    return this.queue.isCancelled(streamId)
  }

  /** One more request may pass per turn. */
  speedUp(): void {
    this.groupsPerTurn = Math.min(this.groupsPerTurn + 1, GROUPS_PER_TURN_MAX)
  }

  /** One request less may pass per turn. */
  slowDown(): void {
    this.groupsPerTurn = Math.max(this.groupsPerTurn - 1, 1)
  }

  /** node:http2 gets no more bytes, not even those that wait in this stream. It may still write. */
  stopReading(): void {
    this.isStopped = true
    this.removeAllListeners('data')
    this.socket.pause()
  }

  private received(chunk: Buffer): void {
    if (this.isStopped) return
    this.queue.push(chunk)
    this.handler.queued(this.queue.streamCount)
    if (this.queue.isFull) this.socket.pause()
    this.passSoon()
  }

  private passSoon(): void {
    if (this.isDue || this.queue.isEmpty) return
    this.isDue = true
    this.turn.add(this)
  }

  flushTurn(): void {
    this.isDue = false
    if (this.isStopped || this.isPaused()) return
    for (const piece of this.queue.take(this.groupsPerTurn)) this.push(piece)
    if (!this.queue.isFull) this.socket.resume()
    this.passSoon()
  }

  /**
   * Every write succeeds, and this stream lasts until node:http2 has ended it. A session that loses
   * its socket during a write keeps the streams of that write beyond its own end.
   */
  private socketClosed(): void {
    if (this.writableFinished) this.destroy()
    else this.once('finish', () => this.destroy())
    this.written()
  }

  private readonly written = (): void => {
    const done = this.writeDone
    this.writeDone = undefined
    done?.()
  }

  override _read(): void {}

  override _writev(pieces: readonly { chunk: Buffer }[], done: Done): void {
    const last = pieces.at(-1)
    this.writeDone = done
    this.socket.cork()
    for (const piece of pieces) {
      this.socket.write(piece.chunk, piece === last ? this.written : undefined)
    }
    this.socket.uncork()
  }

  override _final(done: Done): void {
    this.writeDone = done
    this.socket.end(this.written)
  }

  override _destroy(error: Error | null, done: Done): void {
    this.socket.destroy()
    done(error)
  }
}
