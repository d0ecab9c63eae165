import type { Socket } from 'node:net'
import type { Ticking } from '../../net/loop/coarse-timer.ts'
import type { RespondingConnections } from './stalled-readers.ts'

/** The number of bytes written to a half-closed client, and since when it has not changed. */
interface Mark {
  readonly writtenBytes: number
  readonly sinceMs: number
}

/**
 * Ends connections of clients that ended their side after a request and are gone. A client that
 * waits for its response (`nc -N`) and a client that closed its connection send the same FIN.
 * Before the response a probe tells them apart (Http1ResponseWriter), but not within one or after
 * a proxy: so the connection is kept until nothing was written to it for the timeout.
 *
 * A reset ends it earlier. Such a socket is not read any more, and only a read or a write reports
 * a reset: so an empty write is made once a second.
 */
export class HalfClosedClients implements Ticking {
  private readonly connections: RespondingConnections
  private readonly marks = new WeakMap<Socket, Mark>()
  private timeoutMs: number

  /** `timeoutMs` is the longest wait for the next bytes of a response; 0 is for ever. */
  constructor(connections: RespondingConnections, timeoutMs: number) {
    this.connections = connections
    this.timeoutMs = timeoutMs
  }

  configure(timeoutMs: number): void {
    this.timeoutMs = timeoutMs
  }

  tick(nowMs: number): void {
    for (const socket of this.connections.responding()) {
      const isWaiting = socket.readableEnded && socket.writableLength === 0
      if (!isWaiting || !socket.writable) continue
      if (this.isGone(socket, nowMs)) socket.destroy()
      else socket.write('')
    }
  }

  private isGone(socket: Socket, nowMs: number): boolean {
    const writtenBytes = socket.bytesWritten
    const mark = this.marks.get(socket)
    if (mark?.writtenBytes === writtenBytes) {
      return this.timeoutMs > 0 && nowMs - mark.sinceMs >= this.timeoutMs
    }
    this.marks.set(socket, { writtenBytes, sinceMs: nowMs })
    return false
  }
}
