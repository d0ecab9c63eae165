import type { Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import type { ProcessMemory } from '#io/memory/process-memory.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import { getUnderlyingSocket } from '#io/net/socket/underlying-socket.ts'

/** A connection gets this long for its handshake or its next request before it counts as idle. */
export const IDLE_MS_MIN = 5_000

/** The minimum interval between searches for idle connections, which visit every connection. */
const SCAN_INTERVAL_MS = 250

/** Closing more connections than arrive brings the memory back down. */
const CLOSED_PER_NEW_CONNECTION = 2

/** What a connection is being used for. */
export class ConnectionUse {
  hasTls = false
  isTunnel = false
  /** Whether a request on it has passed access control. */
  isAuthorized = false
  private requestCount = 0
  private lastUsedAtMs = performance.now()

  begin(): void {
    this.requestCount += 1
  }

  beginAuthorized(): void {
    this.isAuthorized = true
    this.begin()
  }

  end(): void {
    this.requestCount -= 1
    this.touch()
  }

  touch(): void {
    this.lastUsedAtMs = performance.now()
  }

  getIdleMs(nowMs: number): number {
    return this.isTunnel || this.requestCount > 0 ? 0 : nowMs - this.lastUsedAtMs
  }
}

/**
 * Charges a process's connections and tunnels to its memory. Near the limit, each new connection
 * replaces idle ones, and is refused if there are none. Gossip connections are not counted.
 */
export class ConnectionMemory {
  private readonly memory: ProcessMemory
  private readonly onExceeded: (address: string) => void
  /** By TCP socket. */
  private readonly uses = new Map<Socket, ConnectionUse>()
  /** The connections that were idle at `scannedAtMs`. The last one is closed first. */
  private idleSockets: Socket[] = []
  private scannedAtMs = Number.NEGATIVE_INFINITY

  constructor(memory: ProcessMemory, onExceeded: (address: string) => void) {
    this.memory = memory
    this.onExceeded = onExceeded
  }

  /**
   * Charges a new connection, or its TLS state before the handshake. Closes the connection and
   * returns false if it does not fit, unless it `isExempt`.
   */
  admit(socket: Socket, kind: 'connection' | 'tls', isExempt: boolean): boolean {
    const hasMadeRoom = this.memory.hasReached('closeIdle') && this.closeIdle(socket, kind)
    if (!hasMadeRoom && !isExempt && !this.memory.admitsConnection()) {
      this.close(socket)
      return false
    }
    const use = this.uses.get(socket) ?? this.add(socket)
    if (kind === 'connection') return true
    use.hasTls = true
    use.touch()
    this.memory.adjustCount('tls', 1)
    return true
  }

  /** Charges a connection that has become a tunnel. */
  addTunnel(socket: Socket): void {
    const use = this.getUse(socket)
    if (use === undefined) return
    use.isTunnel = true
    this.memory.adjustCount('tunnel', 1)
  }

  /** Takes a TCP or TLS socket. Returns undefined once it has closed. */
  getUse(socket: Socket): ConnectionUse | undefined {
    return this.uses.get(getUnderlyingSocket(socket as TLSSocket) ?? socket)
  }

  private add(socket: Socket): ConnectionUse {
    const use = new ConnectionUse()
    this.uses.set(socket, use)
    this.memory.adjustCount('connection', 1)
    socket.on('close', () => {
      this.uses.delete(socket)
      this.memory.adjustCount('connection', -1)
      if (use.hasTls) this.memory.adjustCount('tls', -1)
      if (use.isTunnel) this.memory.adjustCount('tunnel', -1)
    })
    return use
  }

  /** Returns whether it has freed as much as the new charge needs. */
  private closeIdle(newSocket: Socket, kind: 'connection' | 'tls'): boolean {
    const nowMs = performance.now()
    if (nowMs - this.scannedAtMs >= SCAN_INTERVAL_MS) this.findIdle(nowMs)
    let hasMadeRoom = false
    for (let count = 0; count < CLOSED_PER_NEW_CONNECTION && this.idleSockets.length > 0;) {
      const socket = this.idleSockets.pop() as Socket
      const use = this.uses.get(socket)
      if (socket === newSocket || use === undefined || use.getIdleMs(nowMs) < IDLE_MS_MIN) continue
      this.close(socket)
      hasMadeRoom ||= use.hasTls || kind === 'connection'
      count += 1
    }
    return hasMadeRoom
  }

  /** Unauthenticated connections go first, and among equals the one that was idle the longest. */
  private findIdle(nowMs: number): void {
    this.scannedAtMs = nowMs
    this.idleSockets = [...this.uses]
      .filter(([, use]) => use.getIdleMs(nowMs) >= IDLE_MS_MIN)
      .sort(
        ([, a], [, b]) =>
          Number(b.isAuthorized) - Number(a.isAuthorized) ||
          a.getIdleMs(nowMs) - b.getIdleMs(nowMs),
      )
      .map(([socket]) => socket)
  }

  private close(socket: Socket): void {
    this.onExceeded(peerAddress(socket))
    socket.destroy()
  }
}
