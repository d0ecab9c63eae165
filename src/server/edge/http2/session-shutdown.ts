import type { ServerHttp2Session } from 'node:http2'
import type { PacedSocket } from './paced-socket.ts'

/**
 * A GOAWAY with NO_ERROR and the highest stream id (RFC 9113 §6.8). nghttp2 would ignore all
 * requests that cross it, so it is written past node:http2, which writes whole frames only.
 */
const NOTICE = Buffer.of(0, 0, 8, 7, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0)

/**
 * - leaving: the client is asked to open another connection; its requests are served as before
 * - closing: requests in flight go on; later ones are refused, and clients may repeat them
 * - ended: the session is destroyed, or will be behind this read
 */
type State = 'open' | 'leaving' | 'closing' | 'ended'

/**
 * Ends an HTTP/2 session:
 *
 *     open ──leave()──▶ leaving ──close()──▶ closing ──no request in flight──▶ ended
 *     open ──close(), or the client's GOAWAY──▶ closing
 *     every state ──an error──▶ ended
 *
 * It replaces `close` and `destroy` of the session, which node:http2 calls in the middle of a read.
 * A new stream on a closed session makes Node 20 use freed memory, and one on a destroyed session
 * makes Node 22.24 abort. So a session is neither as long as it reads.
 */
export class SessionShutdown {
  private readonly session: ServerHttp2Session
  private readonly socket: PacedSocket
  private readonly closeSession: () => void
  private state: State = 'open'
  private requestCount = 0
  private hasServed = false

  constructor(session: ServerHttp2Session, socket: PacedSocket) {
    this.session = session
    this.socket = socket
    this.closeSession = session.close.bind(session)
    const destroy = session.destroy.bind(session)
    session.close = () => void setImmediate(() => this.close())
    session.destroy = (...reason) => {
      if (this.isEnded) return
      this.state = 'ended'
      socket.stopReading()
      process.nextTick(destroy, ...reason)
    }
  }

  get takesRequests(): boolean {
    return this.state === 'open' || this.state === 'leaving'
  }

  get isEnded(): boolean {
    return this.state === 'ended' || this.session.destroyed
  }

  /** A new connection is told behind its first request: else its client would only dial again. */
  leave(): void {
    if (this.state !== 'open') return
    this.state = 'leaving'
    if (this.hasServed) this.sendNotice()
  }

  close(): void {
    if (!this.takesRequests || this.isEnded) return
    this.state = 'closing'
    this.session.goaway()
    this.endIfIdle()
  }

  requestBegan(): void {
    if (this.state === 'leaving' && !this.hasServed) this.sendNotice()
    this.hasServed = true
    this.requestCount += 1
  }

  requestEnded(): void {
    this.requestCount -= 1
    if (this.state === 'closing') this.endIfIdle()
  }

  private sendNotice(): void {
    if (this.socket.writable) this.socket.write(NOTICE)
  }

  /** node:http2 sends its last frames, and keeps the socket until the client has read them. */
  private endIfIdle(): void {
    if (this.requestCount > 0) return
    this.socket.stopReading()
    this.closeSession()
  }
}
