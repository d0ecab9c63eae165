import { Socket } from 'node:net'
import { assert } from '../../std/assert.ts'
import type { Flushable, TurnFlush } from '../loop/turn-flush.ts'
import { inTurns, TurnShare } from '../loop/turn-share.ts'

/** The current user of a pooled socket. */
export interface PooledSocketHandler {
  /** Whose turn a new TLS connection waits for. Users without a client share one turn. */
  readonly client?: string
  /** Received bytes. They change after this returns. */
  received(chunk: Uint8Array): void
  /** The peer's FIN. */
  ended(): void
  /** The socket accepts bytes again. */
  drained(): void
  /** The socket has closed, with an error if it failed or could not be dialled. */
  lost(error: Error | undefined): void
}

type WriteCallback = (error?: Error | null) => void

/**
 * The number of bytes that may be written before the connection exists. With more, the writer has
 * to wait.
 */
const WAITING_BYTES_MAX = 64 * 1024

/**
 * A response is long from so many reads on. Each TLS record is a read, however small, so a service
 * that writes a few bytes at a time could fill whole turns of the event loop.
 */
const FREE_READS = 64

/**
 * A connection to a service. Bytes that are written while it is dialled are queued. The listeners
 * of its socket are set once; only its user changes.
 *
 *     dialling ──▶ connected ──▶ (in use ⇄ idle) ──▶ gone
 */
export class PooledSocket implements Flushable {
  /** Undefined until the connection exists. */
  socket: Socket | undefined
  private waiting: (Uint8Array | string)[] = []
  private waitingBytes = 0
  private cancelDial: (() => void) | undefined
  /** Dials again if the service closed the socket before anything was written to it. */
  private redial: (() => void) | undefined
  user: PooledSocketHandler | undefined
  /** Whether it has served a request before, so that the service may have closed it meanwhile. */
  reused = false
  idleSinceMs = 0
  /** The time after which it is not used again. */
  retireAtMs = Number.POSITIVE_INFINITY
  /** Called when the service closed it while it was idle. */
  closedIdle: (() => void) | undefined
  /** The number of bytes received since the socket was taken. */
  receivedBytes = 0
  /** Whether the service has ever sent a byte on it. */
  hasReceived = false
  /** The id of the only client connection that this one serves, because a user logged in on it. */
  boundTo: string | undefined
  /** A user logged in on it without a known client connection, so it serves no further request. */
  isSpent = false
  private readonly turn: TurnFlush
  private readonly share: TurnShare
  /** The reads that brought `receivedBytes`. */
  private readCount = 0
  private onData: (chunk: Buffer) => void = () => {}
  private error: Error | undefined
  private writeError: Error | undefined

  /** Long responses are read within `share`, which the sockets of a pool have together. */
  constructor(user: PooledSocketHandler | undefined, turn: TurnFlush, share = new TurnShare()) {
    this.share = share
    this.user = user
    this.turn = turn
  }

  /** Starts to dial. The result is reported after this returns. */
  dial(dial: (done: (outcome: Socket | Error) => void) => () => void): void {
    this.cancelDial = dial((outcome) => {
      this.cancelDial = undefined
      if (outcome instanceof Socket) this.connect(outcome)
      else this.lost(outcome)
    })
  }

  /** From now on the socket may have a user: no other client connection gets it. */
  bind(connectionId: string | undefined): void {
    if (connectionId === undefined) this.isSpent = true
    else this.boundTo = connectionId
  }

  /** Whether it can be written to. */
  get isUsable(): boolean {
    return this.socket?.writable === true
  }

  /** Whether a write has to wait for `drained`. */
  get needsDrain(): boolean {
    return this.socket?.writableNeedDrain === true || this.waitingBytes > WAITING_BYTES_MAX
  }

  pause(): void {
    this.socket?.pause()
  }

  resume(): void {
    this.socket?.resume()
  }

  /**
   * Writes at the end of the turn. A head and a body that were written together are sent together,
   * and a request right after another one finds the service still running.
   */
  write(bytes: Uint8Array | string): void {
    const socket = this.socket
    if (socket === undefined || this.redial !== undefined) {
      this.waiting.push(bytes)
      this.waitingBytes += bytes.length
      return
    }
    if (socket.writableCorked === 0) {
      socket.cork()
      this.turn.add(this)
    }
    socket.write(bytes, 'latin1')
  }

  flushTurn(): void {
    this.socket?.uncork()
  }

  /** Gives the socket to another owner, and removes all listeners. */
  detach(): Socket {
    const socket = this.socket
    assert(socket !== undefined, 'only a connected socket can be detached')
    this.user = undefined
    // Restores the socket's own methods, so that its new owner gets errors of writes.
    Reflect.deleteProperty(socket, '_write')
    Reflect.deleteProperty(socket, '_writev')
    this.unhear(socket)
    return socket
  }

  private unhear(socket: Socket): void {
    socket.off('data', this.onData)
    socket.off('end', this.onEnd)
    socket.off('drain', this.onDrain)
    socket.off('error', this.onError)
    socket.off('close', this.onClose)
  }

  /** Closes the connection, which is then not reused. */
  destroy(): void {
    this.user = undefined
    this.redial = undefined
    this.cancelDial?.()
    this.cancelDial = undefined
    this.waiting = []
    this.socket?.destroy()
  }

  /** Takes a socket that has connected. */
  connect(socket: Socket): void {
    this.socket = socket
    this.deferWriteErrors(socket)
    // Bytes for no user must close the socket at once, before another request takes it.
    const read = (chunk: Buffer): void => void this.read(chunk)
    const isFree = (): boolean =>
      this.user === undefined || this.receivedBytes === 0 || this.readCount < FREE_READS
    this.onData = inTurns(socket, this.share, read, isFree)
    socket.on('data', this.onData)
    socket.on('end', this.onEnd)
    socket.on('drain', this.onDrain)
    socket.on('error', this.onError)
    socket.on('close', this.onClose)
    this.sendWaiting(socket)
  }

  /** Continues on the connection of an idle socket, instead of the one that it has yet to dial. */
  takeOver(idle: PooledSocket): void {
    this.cancelDial?.()
    this.cancelDial = undefined
    this.reused = true
    this.hasReceived = idle.hasReceived
    this.idleSinceMs = idle.idleSinceMs
    this.retireAtMs = idle.retireAtMs
    idle.flushTurn()
    const socket = idle.detach()
    idle.socket = undefined
    this.connect(socket.resume())
  }

  private sendWaiting(socket: Socket): void {
    const hasHeld = this.waitingBytes > WAITING_BYTES_MAX
    this.waitingBytes = 0
    for (const bytes of this.waiting.splice(0)) this.write(bytes)
    if (hasHeld && !socket.writableNeedDrain) this.onDrain()
  }

  /**
   * Checks for the peer's FIN before the first write, for requests that must not be sent twice. A
   * FIN that has already arrived is reported before the second turn from now ends. Then `redial`
   * gets another socket, and the user does not notice.
   */
  lookBeforeWriting(redial: () => void): void {
    this.redial = redial
    setImmediate(() =>
      setImmediate(() => {
        if (this.redial !== redial) return
        this.redial = undefined
        if (this.socket !== undefined) this.sendWaiting(this.socket)
      }),
    )
  }

  /** The peer closed the socket before the first write. */
  private replace(redial: () => void): void {
    const { socket } = this
    if (socket !== undefined) {
      this.unhear(socket)
      socket.on('error', () => {})
      socket.destroy()
    }
    this.redial = undefined
    this.socket = undefined
    this.reused = false
    this.hasReceived = false
    this.error = undefined
    redial()
  }

  private lost(error: Error | undefined): void {
    const { user } = this
    this.user = undefined
    user?.lost(error)
  }

  /**
   * Ignores errors of writes until reading finds the end. A service may respond and close during an
   * upload. Node destroys a socket at the first failed write, and would lose the unread response.
   */
  private deferWriteErrors(socket: Socket): void {
    const write = socket._write.bind(socket)
    const writev = socket._writev?.bind(socket)
    const deferred = (done: WriteCallback) => (error?: Error | null) => {
      this.writeError ??= error ?? undefined
      done()
    }
    socket._write = (chunk, encoding, done) => write(chunk, encoding, deferred(done))
    if (writev !== undefined) socket._writev = (chunks, done) => writev(chunks, deferred(done))
  }

  // An idle socket that receives bytes or an end is closed.

  /** Processes received bytes. Returns whether the socket should read on. */
  read(chunk: Uint8Array): boolean {
    this.readCount = this.receivedBytes === 0 ? 1 : this.readCount + 1
    this.receivedBytes += chunk.length
    this.hasReceived = true
    if (this.redial !== undefined) this.replace(this.redial)
    else if (this.user === undefined) this.socket?.destroy()
    else this.user.received(chunk)
    return this.socket?.isPaused() === false
  }

  private readonly onEnd = (): void => {
    if (this.redial !== undefined) return this.replace(this.redial)
    if (this.user === undefined) this.closedIdle?.()
    if (this.user === undefined || this.writeError !== undefined) {
      this.socket?.destroy(this.writeError)
    } else {
      this.user.ended()
    }
  }

  private readonly onDrain = (): void => this.user?.drained()

  private readonly onError = (error: Error): void => {
    this.error = error
  }

  private readonly onClose = (): void => {
    if (this.redial !== undefined) this.replace(this.redial)
    else this.lost(this.error)
  }
}
