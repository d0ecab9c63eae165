import type { ServerHttp2Session } from 'node:http2'
import type { Socket } from 'node:net'
import { queuedBytesOf } from '../../../net/socket/queued-bytes.ts'

/**
 * - silent: the client did not acknowledge a PING, so it is gone
 * - ended: nghttp2 has refused a frame and ended the session
 * - flood: the client sends many frames that carry nothing
 */
export type SessionFault = 'silent' | 'ended' | 'flood'

/** Seconds without a byte of the client until it is sent a PING, and between later ones. */
const FIRST_PING_TICKS = 5
const PING_EVERY_TICKS = 60
/** Seconds that the client has for its acknowledgement, and the size of that. */
const PONG_TICKS = 10
const PONG_BYTES = 17

/**
 * Bytes per second that are neither heads nor bodies, and for how many ticks in a row. A client may
 * send as many more as it is sent, for WINDOW_UPDATEs; what it still sends of a body that was
 * refused arrives within moments.
 */
const OVERHEAD_BYTES_MAX = 1024 * 1024
const OVERHEAD_TICKS = 3

/**
 * Finds the faults of an HTTP/2 session that node:http2 does not report.
 *
 * nghttp2 ends a session because of a frame that is not allowed. In most cases node:http2 then
 * reads no more, reports nothing and leaves the socket open, even when the client has closed it.
 * Such a session writes no frame any more: a PING does not leave it.
 *
 * Ticks are counted instead of time: a process that was suspended has not heard its clients.
 */
export class SessionWatch {
  private readonly session: ServerHttp2Session
  private readonly socket: Socket
  private readBytes = 0
  private writtenBytes = 0
  private heldBytes = 0
  private usefulBytes = 0
  private overheadTicks = 0
  private quietTicks = 0
  /** Ticks since a PING; undefined while none is in flight. */
  private pingTicks: number | undefined
  private writtenBytesBeforePing = 0
  private hasPong = false

  constructor(session: ServerHttp2Session, socket: Socket) {
    this.session = session
    this.socket = socket
  }

  /** These bytes of a head or a body are no overhead. */
  useful(byteCount: number): void {
    this.usefulBytes += byteCount
  }

  /** Must be called once a second. `heldBytes` of bodies have arrived and wait for services. */
  tick(heldBytes: number): SessionFault | undefined {
    const { bytesRead, bytesWritten } = this.socket
    const newBytes = bytesRead - this.readBytes
    const overheadBytes = newBytes - this.usefulBytes - (heldBytes - this.heldBytes)
    const isQuiet = newBytes === 0 || (this.hasPong && newBytes === PONG_BYTES)
    const allowedBytes = OVERHEAD_BYTES_MAX + bytesWritten - this.writtenBytes
    this.readBytes = bytesRead
    this.writtenBytes = bytesWritten
    this.heldBytes = heldBytes
    this.usefulBytes = 0
    this.hasPong = false
    this.overheadTicks = overheadBytes > allowedBytes ? this.overheadTicks + 1 : 0
    if (isQuiet) return this.quiet()
    this.quietTicks = 0
    if (this.pingTicks !== undefined) this.pingTicks = 0
    return this.overheadTicks >= OVERHEAD_TICKS ? 'flood' : undefined
  }

  private quiet(): SessionFault | undefined {
    this.quietTicks += 1
    if (this.pingTicks === undefined) {
      if (this.quietTicks % PING_EVERY_TICKS === FIRST_PING_TICKS) this.ping()
      return undefined
    }
    this.pingTicks += 1
    // A client that reads slowly gets the PING later. `writeMs` limits how slowly it may read.
    if (queuedBytesOf(this.socket) > 0) return undefined
    if (this.socket.bytesWritten === this.writtenBytesBeforePing) return 'ended'
    return this.pingTicks >= PONG_TICKS ? 'silent' : undefined
  }

  private ping(): void {
    this.pingTicks = 0
    this.writtenBytesBeforePing = this.socket.bytesWritten
    this.session.ping((error) => {
      if (error !== null) return
      this.pingTicks = undefined
      this.hasPong = true
    })
  }
}
