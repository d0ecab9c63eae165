import type { Server, Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'
import type { Bans } from './bans.ts'
import type { DescriptorReserve } from './descriptor-reserve.ts'
import type { NetworkSet } from './network-set.ts'
import { MOVED, whenGone } from '../socket/moved-connection.ts'
import { peerAddress } from '../socket/peer-address.ts'
import type { YoungGenerationGc } from '../loop/young-generation-gc.ts'
import { SilentConnections } from './first-byte-wait.ts'
import { PerTurnQueue } from './per-turn-queue.ts'

/**
 * The garbage attributed to each accepted connection. A connection uses about half this much
 * JavaScript heap, most of which is garbage immediately. Counting it makes a connection flood
 * trigger short GCs early, instead of one long GC that delays requests.
 */
const CONNECTION_BYTES = 65_536

/** The limits that can cause a connection to be refused. Used as a metric label. */
export type ConnectionLimit =
  | 'max_connections'
  | 'max_connections_per_address'
  | 'flood_ban'
  | 'open_files'

export interface ConnectionLimitsOptions {
  /** Maximum open connections; 0 means unlimited. */
  readonly max: number
  /** Reserves the process's last file descriptors for other ports. */
  readonly reserve?: DescriptorReserve | undefined
  /** Maximum open connections per client IP; 0 means unlimited. */
  readonly maxPerAddress: number
  /**
   * IPs exempt from the per-IP limit and from bans, such as load balancers and private networks.
   */
  readonly exempt: NetworkSet
  readonly bans?: Bans
  /** Notified of the garbage that each connection creates. */
  readonly youngGc?: YoungGenerationGc
  readonly exceeded: (limit: ConnectionLimit, address: string) => void
}

/** Takes over a connection that has not been read from. Must call `onClose` when it closes. */
export type HandOver = (socket: Socket, ended: () => void) => void

/** The per-port settings and callbacks that ConnectionLimits needs. */
export interface LimitedPort {
  /** If set, admitted connections are passed to another process instead of the server. */
  readonly handOver?: HandOver | undefined

  /** The raw response for connections over the per-IP limit. Not sent on TLS ports. */
  readonly refusal: string
  /** The timeout for the first byte of a new connection; 0 disables it. */
  readonly silenceMs: () => number
  /**
   * Called when the first-byte timeout expires. The connection is closed without a response,
   * because clients often open spare connections.
   */
  readonly wasSilent: (address: string) => void
  /**
   * Reads the real client address from a load balancer's PROXY protocol header, or closes the
   * connection. `next` is told whether the socket's peer address was replaced.
   */
  readonly introduce?: Introduction | undefined
}

type BarePort = Pick<LimitedPort, 'handOver' | 'introduce'>

export type Introduction = (socket: Socket, next: (isProxied: boolean) => void) => void

/** Limits a port's connections, both in total and per client IP. */
export class ConnectionLimits {
  private readonly options: ConnectionLimitsOptions
  private max: number
  private maxPerAddress: number
  /** The server, which itself drops connections above `max` right after accepting them. */
  private server: Server | undefined
  private silent: SilentConnections | undefined
  private readonly countByAddress = new Map<string, number>()
  private openCount = 0
  /** Open connections that were moved to another port. The server still counts them. */
  private movedCount = 0
  private emptySinceMs = performance.now()
  private emptied: (() => void) | undefined

  constructor(options: ConnectionLimitsOptions) {
    this.options = options
    this.max = options.max
    this.maxPerAddress = options.maxPerAddress
  }

  /** Applies new limits. Existing connections are unaffected. */
  configure({ max, maxPerAddress }: Pick<ConnectionLimitsOptions, 'max' | 'maxPerAddress'>): void {
    this.max = max
    this.maxPerAddress = maxPerAddress
    this.limitServer()
  }

  /** When the port last had an open connection, or when it was created if it never had one. */
  get lastUsedMs(): number {
    return this.openCount > 0 ? performance.now() : this.emptySinceMs
  }

  /** Resolves once the port has no open connections. */
  async untilEmpty(): Promise<void> {
    if (this.openCount === 0) return
    await new Promise<void>((resolve) => {
      this.emptied = resolve
    })
  }

  /**
   * Wraps the server's current `connection` listeners. They then receive only connections that are
   * within the limits and have sent their first byte, a few per event-loop iteration. A connection
   * over a limit is closed without reading from it.
   */
  limit(server: Server, port: LimitedPort): void {
    const { exceeded } = this.options
    if (port.handOver !== undefined) return this.handOver(server, port.refusal, port.handOver)
    this.server = server
    this.limitServer()
    server.on('drop', (dropped) => exceeded('max_connections', dropped?.remoteAddress ?? ''))
    const refusal = server instanceof TlsServer ? '' : port.refusal
    const readers = server.rawListeners('connection')
    const read = (socket: Socket): void => {
      for (const reader of readers) reader.call(server, socket)
    }
    const accepted = new PerTurnQueue((socket: Socket) => {
      socket.off('error', destroyIt)
      if (!socket.destroyed) read(socket)
    })
    const introduce = port.introduce ?? ((_socket, next) => next(false))
    const spoke = (socket: Socket): void =>
      introduce(socket, (isProxied) => {
        if (!isProxied || this.isWithinLimits(socket, refusal)) accepted.enqueue(socket)
      })
    const silent = new SilentConnections({
      silenceMs: port.silenceMs,
      spoke,
      expired: (socket) => port.wasSilent(peerAddress(socket)),
    })
    this.silent = silent
    server.removeAllListeners('connection')
    server.on('connection', (socket: Socket) => {
      if (this.options.reserve?.isTakenBy(socket) === true) return this.closeForReserve(socket)
      this.track(socket)
      socket.once(MOVED, () => this.moved(socket))
      if (!this.isWithinLimits(socket, refusal)) return
      this.options.youngGc?.add(CONNECTION_BYTES)
      // A waiting socket may fail before anything else has added an error listener.
      socket.on('error', destroyIt)
      silent.add(socket)
    })
  }

  /** Applies the limits on a port whose connections are passed, unread, to another process. */
  private handOver(server: Server, refusal: string, handOver: HandOver): void {
    Object.assign(server, { pauseOnConnect: true })
    server.removeAllListeners('connection')
    server.on('connection', (socket: Socket): void => {
      socket.on('error', destroyIt)
      if (this.admit(socket, server instanceof TlsServer ? '' : refusal)) give(socket, handOver)
    })
  }

  /**
   * Applies the limits to a raw TCP connection on an additional port, where the client may wait for
   * the server to speak first. Calls `next` if this process should serve the connection.
   */
  acceptBare(socket: Socket, { handOver, introduce }: BarePort, next: () => void): void {
    if (this.options.reserve?.isTakenBy(socket) === true) return this.closeForReserve(socket)
    socket.on('error', destroyIt)
    if (!this.admit(socket, '')) return
    if (handOver !== undefined) return give(socket, handOver)
    this.options.youngGc?.add(CONNECTION_BYTES)
    if (introduce === undefined) return next()
    introduce(socket, (isProxied) => {
      if (!isProxied || this.isWithinLimits(socket, '')) next()
    })
  }

  /**
   * Applies all limits to a connection that the server has not limited itself. Returns false if it
   * was refused or tarpitted.
   */
  admit(socket: Socket, refusal: string): boolean {
    if (this.max > 0 && this.openCount >= this.max) {
      this.options.exceeded('max_connections', peerAddress(socket))
      socket.destroy()
      return false
    }
    this.track(socket)
    return this.isWithinLimits(socket, refusal)
  }

  /** Closes connections that have not sent anything yet. Call when the port shuts down. */
  close(): void {
    this.silent?.close()
  }

  private track(socket: Socket): void {
    this.openCount += 1
    whenGone(socket, () => {
      this.openCount -= 1
      this.emptySinceMs = performance.now()
      if (this.openCount === 0) this.emptied?.()
    })
  }

  private moved(socket: Socket): void {
    this.movedCount += 1
    this.limitServer()
    socket.once('close', () => {
      this.movedCount -= 1
      this.limitServer()
    })
  }

  /** Sets `maxConnections`, so Node drops excess connections before creating a Socket for them. */
  private limitServer(): void {
    if (this.server === undefined) return
    const maxConnections = this.max === 0 ? undefined : this.max + this.movedCount
    Object.assign(this.server, { maxConnections })
  }

  /** Closes a connection that was given one of the reserved file descriptors. */
  private closeForReserve(socket: Socket): void {
    this.options.exceeded('open_files', peerAddress(socket))
    socket.on('error', destroyIt)
    socket.destroy()
  }

  private isWithinLimits(socket: Socket, refusal: string): boolean {
    const address = peerAddress(socket)
    if (address === '' || this.options.exempt.includes(address)) return true
    const { bans, exceeded } = this.options
    const { maxPerAddress } = this
    const count = this.countByAddress.get(address) ?? 0
    if (maxPerAddress > 0 && count >= maxPerAddress) {
      this.refuse(socket, address, refusal)
      return false
    }
    this.countByAddress.set(address, count + 1)
    whenGone(socket, () => this.closed(address))
    if (bans?.holds(socket, address) !== true) return true
    exceeded('flood_ban', address)
    return false
  }

  private refuse(socket: Socket, address: string, refusal: string): void {
    this.options.exceeded('max_connections_per_address', address)
    socket.on('error', () => socket.destroy())
    if (refusal === '') socket.destroy()
    else socket.end(refusal, () => socket.destroy())
  }

  private closed(address: string): void {
    const count = (this.countByAddress.get(address) ?? 0) - 1
    if (count > 0) this.countByAddress.set(address, count)
    else this.countByAddress.delete(address)
  }
}

/**
 * Passes a socket to another process. The connection outlives the local descriptor, so the `close`
 * listeners run only when that process reports the close.
 */
function give(socket: Socket, handOver: HandOver): void {
  const watchers = socket.rawListeners('close')
  socket.removeAllListeners('close')
  handOver(socket, () => watchers.forEach((watcher) => void watcher.call(socket)))
}

function destroyIt(this: Socket): void {
  this.destroy()
}
