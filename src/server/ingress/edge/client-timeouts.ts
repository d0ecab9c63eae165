import type { Socket } from 'node:net'
import type { CoarseTimer, Tickable } from '#io/net/loop/coarse-timer.ts'
import { getWriteQueueBytes } from '#io/net/socket/queued-bytes.ts'
import { toBodyRateLimits, SlowBodyMonitor, type SlowBodyLimit } from './slow-body-monitor.ts'

/** The `proxy.http` settings that limit how long a client may be inactive. */
export interface ClientTimeoutSettings {
  readonly readTimeoutMs: number
  readonly minBodyRate: number
  readonly writeTimeoutMs: number
  readonly halfCloseTimeoutMs: number
}

/**
 * Aborts requests whose client sends the body too slowly, does not read the response, or has
 * silently disconnected. All connections are polled once a second, which avoids a timer per
 * request.
 */
export class ClientTimeouts {
  readonly slowBodyMonitor: SlowBodyMonitor
  private readonly stalledReaderMonitor: StalledReaderMonitor
  private readonly halfCloseMonitor: HalfCloseMonitor
  private readonly stopCallbacks: readonly (() => void)[]

  constructor(
    settings: ClientTimeoutSettings,
    dependencies: {
      readonly connections: RespondingConnections
      readonly timer: CoarseTimer
      readonly onLimitExceeded: (limit: SlowBodyLimit | 'write_timeout') => void
    },
  ) {
    const { connections, timer, onLimitExceeded: onExceeded } = dependencies
    this.slowBodyMonitor = new SlowBodyMonitor({ ...toBodyRateLimits(settings), onExceeded })
    this.stalledReaderMonitor = new StalledReaderMonitor({
      connections,
      timeoutMs: settings.writeTimeoutMs,
      onExceeded: () => onExceeded('write_timeout'),
    })
    this.halfCloseMonitor = new HalfCloseMonitor(connections, settings.halfCloseTimeoutMs)
    const checkers = [this.slowBodyMonitor, this.stalledReaderMonitor, this.halfCloseMonitor]
    this.stopCallbacks = checkers.map((checker) => timer.add(checker))
  }

  configure(settings: ClientTimeoutSettings): void {
    this.slowBodyMonitor.configure(toBodyRateLimits(settings))
    this.stalledReaderMonitor.configure(settings.writeTimeoutMs)
    this.halfCloseMonitor.configure(settings.halfCloseTimeoutMs)
  }

  stop(): void {
    for (const stop of this.stopCallbacks) stop()
  }
}

/**
 * The connections whose clients are waiting for a response. Upgraded connections are excluded,
 * because their protocols detect dead clients themselves.
 */
interface RespondingConnections {
  respondingSockets(): Iterable<Socket>
}

interface StalledReaderMonitorOptions {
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

/** The number of bytes written to a half-closed client, and when that number last changed. */
interface WriteProgress {
  readonly writtenBytes: number
  readonly sinceMs: number
}

/**
 * Closes connections whose client half-closed after its request and then went away. A client that
 * still waits for its response (`nc -N`) sends the same FIN as one that closed the connection.
 * Before the response starts, a probe tells them apart (Http1ResponseWriter), but that does not
 * work mid-response or behind a proxy. The connection is therefore kept until nothing has been
 * written to it for the timeout.
 *
 * A TCP reset closes the connection sooner, but is only detected by a read or a write. The socket
 * is no longer read after the FIN, so the monitor makes an empty write once a second.
 */
export class HalfCloseMonitor implements Tickable {
  private readonly connections: RespondingConnections
  private readonly progress = new WeakMap<Socket, WriteProgress>()
  private timeoutMs: number

  /** `timeoutMs` is the maximum wait for the next response bytes. 0 disables the timeout. */
  constructor(connections: RespondingConnections, timeoutMs: number) {
    this.connections = connections
    this.timeoutMs = timeoutMs
  }

  configure(timeoutMs: number): void {
    this.timeoutMs = timeoutMs
  }

  tick(nowMs: number): void {
    for (const socket of this.connections.respondingSockets()) {
      const isHalfClosedAndFlushed = socket.readableEnded && socket.writableLength === 0
      if (!isHalfClosedAndFlushed || !socket.writable) continue
      if (this.hasTimedOut(socket, nowMs)) socket.destroy()
      else socket.write('')
    }
  }

  private hasTimedOut(socket: Socket, nowMs: number): boolean {
    const writtenBytes = socket.bytesWritten
    const previousProgress = this.progress.get(socket)
    if (previousProgress?.writtenBytes === writtenBytes) {
      return this.timeoutMs > 0 && nowMs - previousProgress.sinceMs >= this.timeoutMs
    }
    this.progress.set(socket, { writtenBytes, sinceMs: nowMs })
    return false
  }
}
