import { Socket } from 'node:net'
import { assert } from '#std/assert.ts'
import type { Flushable, BatchFlusher } from '../loop/batch-flusher.ts'
import { readWithQuota, LoopQuota } from '../loop/loop-quota.ts'
import { detectResets } from '../socket/detect-resets.ts'
import { deferWriteErrors, takeUnreadChunks } from '../socket/read-before-error.ts'

/** The current user of a pooled socket. */
export interface PooledSocketHandler {
  /**
   * The client's key in the fair queue for TLS handshakes. All handlers without a key share one
   * queue.
   */
  readonly client?: string
  /** The key in the connection limit's fair queue, which separates a load balancer's clients. */
  readonly forwardedClient?: string
  /** Data was received. The buffer is reused after this call returns. */
  onData(chunk: Uint8Array): void
  /** The peer sent FIN. */
  ended(): void
  /** The socket can accept writes again. */
  drained(): void
  /** The socket closed. `error` is set if it failed or could not be dialled. */
  onLost(error: Error | undefined): void
}

/** How many bytes may be queued before the connection is established. More causes backpressure. */
const PENDING_BYTES_MAX = 64 * 1024

/**
 * After this many reads, a response gets only limited time in each event-loop iteration. Each TLS
 * record is one read, however small, so a service that writes a few bytes at a time could otherwise
 * monopolize the event loop.
 */
const QUOTA_EXEMPT_READS = 64

/** A response that exceeds this size is worth a larger receive buffer. */
const ENLARGE_AFTER_BYTES = 8 * 1024

/** What stays with a connection when another pooled socket takes it over. */
export interface ConnectionLink {
  /** Receives the connection's `onread` calls, whose callback cannot be replaced. */
  owner: PooledSocket
  /** Whether the connection has a small receive buffer, or will get one. */
  hasSmallBuffer: boolean
  /** Returns whether the small buffer was enlarged. Set once the socket has connected. */
  tryEnlarge?: () => boolean
}

/**
 * A pooled connection to a service. Writes are queued while it is being dialled. Socket listeners
 * are attached once; only the user changes between requests.
 *
 *     dialling ──▶ connected ──▶ (in use ⇄ idle) ──▶ closed
 */
export class PooledSocket implements Flushable {
  /** The underlying socket. Undefined until the dial completes. */
  socket: Socket | undefined
  link: ConnectionLink = { owner: this, hasSmallBuffer: false }
  private pendingWrites: (Uint8Array | string)[] = []
  private pendingBytes = 0
  /**
   * A request head that waits for the flush. Corking is slower, and needed only if a body follows.
   */
  private heldHead: string | undefined
  private cancelDial: (() => void) | undefined
  /** Replaces the socket if the service turns out to have closed it before the first write. */
  private redial: (() => void) | undefined
  private isEnding = false
  user: PooledSocketHandler | undefined
  /** Whether the dial still waits at the connection limit, or for a handshake slot. */
  isQueued = false
  /**
   * Whether the socket has served a request before. If so, a failure may only mean that the
   * service's keep-alive timeout has expired.
   */
  isReused = false
  /**
   * Which released connections the socket may take over while its dial waits. A request that is not
   * safe to retry needs one that is `checked` before the first write.
   */
  reuse: 'any' | 'checked' | 'none' = 'none'
  /** When the socket was last released, or else dialled. */
  idleSinceMs = 0
  /** The socket is not reused after this time. */
  retireAtMs = Number.POSITIVE_INFINITY
  /** Called if the service closes the socket while it is idle. */
  onIdleClose: (() => void) | undefined
  /** Bytes received since the socket was last taken from the pool. */
  receivedBytes = 0
  /** Whether the service has ever sent data on this socket. */
  hasReceivedData = false
  /**
   * The ID of the client connection that this socket is pinned to, after NTLM or Negotiate
   * authentication.
   */
  pinnedConnectionId: string | undefined
  /**
   * Whether the socket must not be reused, because NTLM or Negotiate authenticated it for an
   * unknown client connection.
   */
  isUnreusable = false
  private readonly flusher: BatchFlusher
  private readonly quota: LoopQuota
  /** The number of reads since the socket was last taken from the pool. */
  private readCount = 0
  private onData: (chunk: Buffer) => void = () => {}
  private error: Error | undefined

  /** `quota` limits the event-loop time of long responses, and is shared by the pool's sockets. */
  constructor(
    user: PooledSocketHandler | undefined,
    flusher: BatchFlusher,
    quota = new LoopQuota(),
  ) {
    this.quota = quota
    this.user = user
    this.flusher = flusher
  }

  /** Starts dialling. The result is always reported asynchronously. */
  dial(dial: (done: (outcome: Socket | Error) => void) => () => void): void {
    this.isQueued = true
    this.cancelDial = dial((outcome) => {
      this.cancelDial = undefined
      if (outcome instanceof Socket) this.connect(outcome)
      else this.onLost(outcome)
    })
  }

  /**
   * Pins the socket to one client connection, because the service may now treat every request on
   * the socket as coming from that client's user.
   */
  pinTo(connectionId: string | undefined): void {
    if (connectionId === undefined) this.isUnreusable = true
    else this.pinnedConnectionId = connectionId
  }

  /** Whether the socket is writable. */
  get isUsable(): boolean {
    return this.socket?.writable === true
  }

  /** Whether the writer must wait for `drained`. */
  get needsDrain(): boolean {
    return this.socket?.writableNeedDrain === true || this.pendingBytes > PENDING_BYTES_MAX
  }

  /** The flushed bytes that the kernel has not accepted yet. */
  get unsentBytes(): number {
    return this.pendingBytes + (this.socket?.writableLength ?? 0)
  }

  pause(): void {
    this.socket?.pause()
  }

  resume(): void {
    if (this.socket?.readableFlowing !== true) this.socket?.resume()
  }

  /**
   * Queues a write until the end of the event-loop iteration. Headers and body are thus sent
   * together, and consecutive requests reach the service in one batch.
   */
  write(bytes: Uint8Array | string): void {
    const socket = this.socket
    if (socket === undefined || this.redial !== undefined) {
      this.pendingWrites.push(bytes)
      this.pendingBytes += bytes.length
      return
    }
    if (socket.writableCorked === 0) {
      const { heldHead } = this
      if (heldHead === undefined) this.flusher.add(this)
      if (heldHead === undefined && typeof bytes === 'string') {
        this.heldHead = bytes
        return
      }
      socket.cork()
      this.writeHeldHead()
    }
    socket.write(bytes, 'latin1')
  }

  /** Sends FIN after all writes, including those that wait for the connection. */
  end(): void {
    this.isEnding = true
    this.flushWrites()
    if (this.redial === undefined) this.socket?.end()
  }

  flushWrites(): void {
    if (this.heldHead === undefined) this.socket?.uncork()
    else this.writeHeldHead()
  }

  private writeHeldHead(): void {
    const { heldHead, socket } = this
    this.heldHead = undefined
    if (heldHead !== undefined && socket?.writable === true) socket.write(heldHead, 'latin1')
  }

  /** Removes all listeners and returns the socket, for another owner to use. */
  detach(): Socket {
    const socket = this.socket
    assert(socket !== undefined, 'only a connected socket can be detached')
    this.user = undefined
    this.writeHeldHead()
    this.removeListeners(socket)
    return socket
  }

  private removeListeners(socket: Socket): void {
    socket.off('data', this.onData)
    socket.off('end', this.onEnd)
    socket.off('drain', this.onDrain)
    socket.off('error', this.onError)
    socket.off('close', this.onClose)
  }

  /** Closes the connection instead of returning it to the pool. */
  destroy(): void {
    this.user = undefined
    this.redial = undefined
    this.cancelDial?.()
    this.cancelDial = undefined
    this.pendingWrites = []
    this.socket?.destroy()
  }

  /** Adopts a connected socket. */
  connect(socket: Socket): void {
    this.socket = socket
    this.isQueued = false
    detectResets(socket)
    deferWriteErrors(socket)
    // Reads on an idle socket are never throttled: unexpected data must close the socket before
    // another request can take it.
    const read = (chunk: Buffer): void => void this.read(chunk)
    const isExemptFromQuota = (): boolean =>
      this.user === undefined || this.receivedBytes === 0 || this.readCount < QUOTA_EXEMPT_READS
    this.onData = readWithQuota(socket, this.quota, read, isExemptFromQuota)
    socket.on('data', this.onData)
    socket.on('end', this.onEnd)
    socket.on('drain', this.onDrain)
    socket.on('error', this.onError)
    socket.on('close', this.onClose)
    this.flushPending(socket)
  }

  /** Cancels the pending dial and takes over the connection of an idle socket instead. */
  takeOver(idleSocket: PooledSocket): void {
    this.cancelDial?.()
    this.cancelDial = undefined
    this.isReused = true
    this.hasReceivedData = idleSocket.hasReceivedData
    this.idleSinceMs = idleSocket.idleSinceMs
    this.retireAtMs = idleSocket.retireAtMs
    this.link = idleSocket.link
    this.link.owner = this
    idleSocket.flushWrites()
    const socket = idleSocket.detach()
    idleSocket.socket = undefined
    this.connect(socket.resume())
  }

  private flushPending(socket: Socket): void {
    const hadBackpressure = this.pendingBytes > PENDING_BYTES_MAX
    this.pendingBytes = 0
    for (const bytes of this.pendingWrites.splice(0)) this.write(bytes)
    if (this.isEnding) this.end()
    if (hadBackpressure && !socket.writableNeedDrain) this.onDrain()
  }

  /**
   * Delays the first write to detect a stale keep-alive connection. Used for requests that are not
   * safe to retry. A FIN that has already arrived is noticed within two event-loop iterations, and
   * `redial` then opens a replacement socket.
   */
  checkAliveBeforeWrite(redial: () => void): void {
    this.redial = redial
    setImmediate(() =>
      setImmediate(() => {
        if (this.redial !== redial) return
        this.redial = undefined
        if (this.socket !== undefined) this.flushPending(this.socket)
      }),
    )
  }

  /** Replaces a socket that the peer closed before the first write. */
  private replaceSocket(redial: () => void): void {
    const { socket } = this
    if (socket !== undefined) {
      this.removeListeners(socket)
      socket.on('error', () => {})
      socket.destroy()
    }
    this.redial = undefined
    this.socket = undefined
    this.heldHead = undefined
    this.isReused = false
    this.hasReceivedData = false
    this.error = undefined
    redial()
  }

  private onLost(error: Error | undefined): void {
    const { user } = this
    this.user = undefined
    user?.onLost(error)
  }

  // An idle socket is closed if it receives data or a FIN.

  /** Handles received data. Returns whether the socket should keep reading. */
  read(chunk: Uint8Array): boolean {
    this.readCount = this.receivedBytes === 0 ? 1 : this.readCount + 1
    this.receivedBytes += chunk.length
    this.hasReceivedData = true
    if (this.redial !== undefined) this.replaceSocket(this.redial)
    else if (this.user === undefined) this.socket?.destroy()
    else this.user.onData(chunk)
    if (this.link.hasSmallBuffer && this.receivedBytes > ENLARGE_AFTER_BYTES) this.enlargeBuffer()
    return this.socket?.isPaused() === false
  }

  private enlargeBuffer(): void {
    const { link, socket } = this
    if (socket?.destroyed === false && link.tryEnlarge?.() === true) link.hasSmallBuffer = false
  }

  private readonly onEnd = (): void => {
    if (this.redial !== undefined) return this.replaceSocket(this.redial)
    if (this.user !== undefined) return this.user.ended()
    this.onIdleClose?.()
    this.socket?.destroy()
  }

  private readonly onDrain = (): void => this.user?.drained()

  private readonly onError = (error: Error): void => {
    this.error = error
    const { socket, user } = this
    if (socket === undefined || user === undefined || this.redial !== undefined) return
    for (const chunk of takeUnreadChunks(socket)) if (this.user === user) this.read(chunk)
  }

  private readonly onClose = (): void => {
    if (this.redial !== undefined) this.replaceSocket(this.redial)
    else this.onLost(this.error)
  }
}
