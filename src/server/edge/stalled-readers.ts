import type { Socket } from 'node:net'
import type { Tickable } from '../../net/loop/coarse-timer.ts'
import { getWriteQueueBytes } from '../../net/socket/queued-bytes.ts'

/**
 * The connections whose clients are waiting for a response. Upgraded connections are excluded,
 * because their protocols detect dead clients themselves.
 */
export interface RespondingConnections {
  respondingSockets(): Iterable<Socket>
}

export interface StalledReaderMonitorOptions {
  readonly connections: RespondingConnections
  /** How long a client may go without reading while data is pending. 0 disables the limit. */
  readonly timeoutMs: number
  readonly onExceeded: () => void
}

/** A socket's sent and queued byte counts, and when they last changed. */
interface SendProgress {
  readonly sentBytes: number
  readonly queuedBytes: number
  readonly sinceMs: number
}

/**
 * Closes connections whose clients do not read their pending response. All busy connections are
 * polled once a second, which avoids a timer per response.
 */
export class StalledReaderMonitor implements Tickable {
  private readonly connections: RespondingConnections
  private readonly onExceeded: () => void
  private readonly progress = new WeakMap<Socket, SendProgress>()
  private timeoutMs: number

  constructor({ connections, timeoutMs, onExceeded }: StalledReaderMonitorOptions) {
    this.connections = connections
    this.timeoutMs = timeoutMs
    this.onExceeded = onExceeded
  }

  configure(timeoutMs: number): void {
    this.timeoutMs = timeoutMs
  }

  tick(nowMs: number): void {
    if (this.timeoutMs === 0) return
    for (const socket of this.connections.respondingSockets()) {
      if (socket.writableLength === 0) this.progress.delete(socket)
      else if (nowMs - this.getStalledSinceMs(socket, nowMs) >= this.timeoutMs) {
        this.onExceeded()
        socket.destroy()
      }
    }
  }

  private getStalledSinceMs(socket: Socket, nowMs: number): number {
    const sentBytes = socket.bytesWritten - socket.writableLength
    const queuedBytes = getWriteQueueBytes(socket)
    const previousProgress = this.progress.get(socket)
    if (previousProgress?.sentBytes === sentBytes && previousProgress.queuedBytes === queuedBytes)
      return previousProgress.sinceMs
    this.progress.set(socket, { sentBytes, queuedBytes, sinceMs: nowMs })
    return nowMs
  }
}
