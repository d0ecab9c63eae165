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
 * The garbage that an accepted connection counts for. It uses about half as much JavaScript heap,
 * most of which becomes garbage at once. Counting it makes a flood of connections trigger short
 * collections early, before one long collection delays requests.
 */
const CONNECTION_BYTES = 65_536

/** The limits that can refuse a connection; the label of the metric. */
export type ConnectionLimit =
  | 'max_connections'
  | 'max_connections_per_address'
  | 'flood_ban'
  | 'open_files'

export interface ConnectionLimitsOptions {
  /** Open connections; 0 is no limit. */
  readonly max: number
  /** Keeps the last descriptors of the process for other ports. */
  readonly reserve?: DescriptorReserve | undefined
  /** Open connections from one address; 0 is no limit. */
  readonly maxPerAddress: number
  /** Addresses without a limit per address and without bans: load balancers, private networks. */
  readonly exempt: NetworkSet
  readonly bans?: Bans
  /** Is told of the garbage that each connection leaves. */
  readonly youngGc?: YoungGenerationGc
  readonly exceeded: (limit: ConnectionLimit, address: string) => void
}

/** Takes a connection that nothing was read from. `ended` is to be called at its end. */
export type HandOver = (socket: Socket, ended: () => void) => void

/** The limits' view of the port. */
export interface LimitedPort {
  /** Takes the connections within the limits in place of the server, for another process. */
  readonly handOver?: HandOver | undefined

  /** The response to a connection above the limit per address; not sent on a TLS port. */
  readonly refusal: string
  /** How long a new connection may send nothing, in milliseconds; 0 is no limit. */
  readonly silenceMs: () => number
  /**
   * A connection sent nothing in time and is closed without a response: clients open spare
   * connections.
   */
  readonly wasSilent: (address: string) => void
  /**
   * Learns from the first bytes who the client is, if a load balancer connected for it, or closes
   * the connection. `next` gets whether the address of the socket is another one now.
   */
  readonly introduce?: Introduction | undefined
}

type BarePort = Pick<LimitedPort, 'handOver' | 'introduce'>

export type Introduction = (socket: Socket, next: (isProxied: boolean) => void) => void

/** Limits the connections of one port, in total and per address. */
export class ConnectionLimits {
  private readonly options: ConnectionLimitsOptions
  private max: number
  private maxPerAddress: number
  /** The server, whose operating system closes the connections above `max`. */
  private server: Server | undefined
  private silent: SilentConnections | undefined
  private readonly countByAddress = new Map<string, number>()
  private openCount = 0
  /** Open connections that another port serves. The server still counts them. */
  private movedCount = 0
  private emptySinceMs = performance.now()
  private emptied: (() => void) | undefined

  constructor(options: ConnectionLimitsOptions) {
    this.options = options
    this.max = options.max
    this.maxPerAddress = options.maxPerAddress
  }

  /** Takes changed limits. Open connections stay. */
  configure({ max, maxPerAddress }: Pick<ConnectionLimitsOptions, 'max' | 'maxPerAddress'>): void {
    this.max = max
    this.maxPerAddress = maxPerAddress
    this.limitServer()
  }

  /** When the port had a connection last. A new port counts as just used. */
  get lastUsedMs(): number {
    return this.openCount > 0 ? performance.now() : this.emptySinceMs
  }

  /** Resolves when the port has no connection. */
  async untilEmpty(): Promise<void> {
    if (this.openCount === 0) return
    await new Promise<void>((resolve) => {
      this.emptied = resolve
    })
  }

  /**
   * Puts itself before the server's present `connection` listeners: they receive only connections
   * within the limits that have sent a first byte, a few per turn of the event loop. A connection
   * above a limit is closed before any of its bytes is read.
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
      this.count(socket)
      socket.once(MOVED, () => this.moved(socket))
      if (!this.isWithinLimits(socket, refusal)) return
      this.options.youngGc?.add(CONNECTION_BYTES)
      // The socket may fail while it waits and has no other error listener.
      socket.on('error', destroyIt)
      silent.add(socket)
    })
  }

  /** Limits a port whose connections go to another process before anything is read from them. */
  private handOver(server: Server, refusal: string, handOver: HandOver): void {
    Object.assign(server, { pauseOnConnect: true })
    server.removeAllListeners('connection')
    server.on('connection', (socket: Socket): void => {
      socket.on('error', destroyIt)
      if (this.admit(socket, server instanceof TlsServer ? '' : refusal)) give(socket, handOver)
    })
  }

  /**
   * Limits a connection of a further port, whose client speaks no HTTP and may wait for its server
   * to speak first. `next` is called if this process serves it.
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

  /** Counts a connection that the server has not limited. False: it is refused or held. */
  admit(socket: Socket, refusal: string): boolean {
    if (this.max > 0 && this.openCount >= this.max) {
      this.options.exceeded('max_connections', peerAddress(socket))
      socket.destroy()
      return false
    }
    this.count(socket)
    return this.isWithinLimits(socket, refusal)
  }

  /** The port closes: connections that have sent nothing are ended. */
  close(): void {
    this.silent?.close()
  }

  private count(socket: Socket): void {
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

  /** The operating system's socket is closed before a Socket is made of it. */
  private limitServer(): void {
    if (this.server === undefined) return
    const maxConnections = this.max === 0 ? undefined : this.max + this.movedCount
    Object.assign(this.server, { maxConnections })
  }

  /** The descriptor is reserved for other ports. */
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

/** The connection lives on when this process closes its descriptor. */
function give(socket: Socket, handOver: HandOver): void {
  const watchers = socket.rawListeners('close')
  socket.removeAllListeners('close')
  handOver(socket, () => watchers.forEach((watcher) => void watcher.call(socket)))
}

function destroyIt(this: Socket): void {
  this.destroy()
}
