import type { Socket } from 'node:net'
import type { CoarseTimer, Ticking } from '../../net/loop/coarse-timer.ts'
import { bodyPace, SlowBodies, type SlowBodyLimit } from './slow-bodies.ts'
import { StalledReaders, type RespondingConnections } from './stalled-readers.ts'

/** The settings in `proxy.http` that limit how long a client may do nothing. */
export interface ClientTimeoutSettings {
  readonly readTimeoutMs: number
  readonly minBodyRate: number
  readonly writeTimeoutMs: number
  readonly halfCloseTimeoutMs: number
}

/**
 * Ends requests whose client sends its body too slowly, does not read its response, or has closed
 * its connection unnoticed. All connections are checked once a second, so that a request costs no
 * timer.
 */
export class ClientTimeouts {
  readonly slowBodies: SlowBodies
  private readonly stalledReaders: StalledReaders
  private readonly halfClosed: HalfClosedClients
  private readonly stops: readonly (() => void)[]

  constructor(
    settings: ClientTimeoutSettings,
    parts: {
      readonly connections: RespondingConnections
      readonly timer: CoarseTimer
      readonly exceeded: (limit: SlowBodyLimit | 'write_timeout') => void
    },
  ) {
    const { connections, timer, exceeded } = parts
    this.slowBodies = new SlowBodies({ ...bodyPace(settings), exceeded })
    this.stalledReaders = new StalledReaders({
      connections,
      timeoutMs: settings.writeTimeoutMs,
      exceeded: () => exceeded('write_timeout'),
    })
    this.halfClosed = new HalfClosedClients(connections, settings.halfCloseTimeoutMs)
    const ticking = [this.slowBodies, this.stalledReaders, this.halfClosed]
    this.stops = ticking.map((each) => timer.add(each))
  }

  configure(settings: ClientTimeoutSettings): void {
    this.slowBodies.configure(bodyPace(settings))
    this.stalledReaders.configure(settings.writeTimeoutMs)
    this.halfClosed.configure(settings.halfCloseTimeoutMs)
  }

  stop(): void {
    for (const stop of this.stops) stop()
  }
}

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
