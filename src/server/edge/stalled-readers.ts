import type { Socket } from 'node:net'
import type { Ticking } from '../../net/loop/coarse-timer.ts'
import { queuedBytesOf } from '../../net/socket/queued-bytes.ts'

/**
 * The connections whose clients are waiting for a response. Upgraded connections are excluded,
 * because their protocols detect dead clients themselves.
 */
export interface RespondingConnections {
  responding(): Iterable<Socket>
}

export interface StalledReadersOptions {
  readonly connections: RespondingConnections
  /** How long a client may go without reading while data is pending. 0 disables the limit. */
  readonly timeoutMs: number
  readonly exceeded: () => void
}

/** A socket's sent and queued byte counts, and when they last changed. */
interface Mark {
  readonly sentBytes: number
  readonly queuedBytes: number
  readonly sinceMs: number
}

/**
 * Closes connections whose clients do not read their pending response. All busy connections are
 * polled once a second, which avoids a timer per response.
 */
export class StalledReaders implements Ticking {
  private readonly connections: RespondingConnections
  private readonly exceeded: () => void
  private readonly marks = new WeakMap<Socket, Mark>()
  private timeoutMs: number

  constructor({ connections, timeoutMs, exceeded }: StalledReadersOptions) {
    this.connections = connections
    this.timeoutMs = timeoutMs
    this.exceeded = exceeded
  }

  configure(timeoutMs: number): void {
    this.timeoutMs = timeoutMs
  }

  tick(nowMs: number): void {
    if (this.timeoutMs === 0) return
    for (const socket of this.connections.responding()) {
      if (socket.writableLength === 0) this.marks.delete(socket)
      else if (nowMs - this.standsSince(socket, nowMs) >= this.timeoutMs) {
        this.exceeded()
        socket.destroy()
      }
    }
  }

  private standsSince(socket: Socket, nowMs: number): number {
    const sentBytes = socket.bytesWritten - socket.writableLength
    const queuedBytes = queuedBytesOf(socket)
    const before = this.marks.get(socket)
    if (before?.sentBytes === sentBytes && before.queuedBytes === queuedBytes) return before.sinceMs
    this.marks.set(socket, { sentBytes, queuedBytes, sinceMs: nowMs })
    return nowMs
  }
}
