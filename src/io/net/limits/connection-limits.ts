import type { Server, Socket } from 'node:net'
import { Server as TlsServer } from 'node:tls'
import type { BanManager } from './bans.ts'
import type { DescriptorReserve } from './descriptor-reserve.ts'
import type { CidrSet } from './cidr-set.ts'
import { TRANSFERRED_EVENT, onceClosedOrTransferred } from '../socket/moved-connection.ts'
import { peerAddress } from '../socket/peer-address.ts'
import type { YoungGenerationGc } from '../loop/young-generation-gc.ts'
import { AcceptQueues, type HelloFilter } from './accept-queues.ts'
import { FirstByteWaiter } from './first-byte-wait.ts'
import { ListenBacklog } from './listen-backlog.ts'
import type { OverloadControl } from './overload-control.ts'

/**
 * The estimated garbage per accepted connection, about twice the actual allocation. It is reported
 * to YoungGenerationGc, which runs a minor GC whenever enough garbage has accumulated. A connection
 * flood thus causes frequent short GCs instead of one long pause.
 */
const MEMORY_PER_CONNECTION_BYTES = 65_536

/**
 * Low-priority work yields to new connections only up to this fraction of a connection limit. Above
 * it, accepting faster would fill the port with waiting agents, and get clients refused.
 */
const YIELD_FRACTION_MAX = 0.75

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
  readonly exemptCidrs: CidrSet
  readonly bans?: BanManager
  /** Runs minor GCs to free the short-lived memory that accepting connections allocates. */
  readonly youngGc?: YoungGenerationGc
  readonly overload: OverloadControl
  /** Charges a connection or its TLS state. Returns false if it closed the connection instead. */
  readonly chargeMemory?: (socket: Socket, kind: 'connection' | 'tls') => boolean
  readonly onExceeded: (limit: ConnectionLimit, address: string) => void
}

/** Takes over a connection that has not been read from. Must call `onClose` when it closes. */
export type HandOver = (socket: Socket, onClose: () => void) => void

/** The per-port settings and callbacks that ConnectionLimits needs. */
export interface LimitedPort {
  /** If set, admitted connections are passed to another process instead of the server. */
  readonly handOver?: HandOver | undefined

  /** The raw response for connections over the per-IP limit. Not sent on TLS ports. */
  readonly rejectionResponse: string
  /** The timeout for the first byte of a new connection; 0 disables it. */
  readonly firstByteTimeoutMs: () => number
  /**
   * Called when the first-byte timeout expires. The connection is closed without a response,
   * because clients often open spare connections.
   */
  readonly onFirstByteTimeout: (address: string) => void
  /**
   * Reads the real client address from a load balancer's PROXY protocol header, or closes the
   * connection. The argument to `next` is true if the socket's peer address was replaced.
   */
  readonly resolveClient?: ClientResolver | undefined
  /** Which of a TLS port's connections are from agents: all, none, or those that pass a filter. */
  readonly agents?: 'all' | HelloFilter | undefined
}

type RawTcpPort = Pick<LimitedPort, 'handOver' | 'resolveClient'>

export type ClientResolver = (socket: Socket, next: (isProxied: boolean) => void) => void

/** Limits a port's connections, both in total and per client IP. */
export class ConnectionLimits {
  /** The number of connections that the port has accepted so far. */
  acceptedCount = 0
  backlog: ListenBacklog | undefined
  /** The connections that wait for a TLS handshake. */
  readonly queues: AcceptQueues['clients'][] = []
  private readonly options: ConnectionLimitsOptions
  private max: number
  private maxPerAddress: number
  /** The listening server. Node drops connections above `max` right after accepting them. */
  private server: Server | undefined
  private firstByteWaiter: FirstByteWaiter | undefined
  private readonly countByAddress = new Map<string, number>()
  private openCount = 0
  /**
   * The number of open connections transferred to another port. Node still counts them against this
   * server's limit.
   */
  private transferredCount = 0
  private emptySinceMs = performance.now()
  private onEmpty: (() => void) | undefined

  constructor(options: ConnectionLimitsOptions) {
    this.options = options
    this.max = options.max
    this.maxPerAddress = options.maxPerAddress
  }

  /** Applies new limits. Existing connections are unaffected. */
  configure({ max, maxPerAddress }: Pick<ConnectionLimitsOptions, 'max' | 'maxPerAddress'>): void {
    this.max = max
    this.maxPerAddress = maxPerAddress
    this.updateMaxConnections()
  }

  /** When the port last had an open connection, or when it was created if it never had one. */
  get lastUsedMs(): number {
    return this.openCount > 0 ? performance.now() : this.emptySinceMs
  }

  /** Resolves once the port has no open connections. */
  async waitUntilEmpty(): Promise<void> {
    if (this.openCount === 0) return
    await new Promise<void>((resolve) => {
      this.onEmpty = resolve
    })
  }

  /**
   * Enforces the connection limits on a server by wrapping its `connection` listeners. The
   * listeners receive a connection only after its first byte, and a TLS connection only in its
   * turn. A connection over a limit is closed without being read.
   */
  applyLimits(server: Server, port: LimitedPort): void {
    const { onExceeded, chargeMemory } = this.options
    if (port.handOver !== undefined)
      return this.handOver(server, port.rejectionResponse, port.handOver)
    this.server = server
    this.updateMaxConnections()
    server.on('drop', (droppedConnection) =>
      onExceeded('max_connections', droppedConnection?.remoteAddress ?? ''),
    )
    const rejectionResponse = server instanceof TlsServer ? '' : port.rejectionResponse
    const listeners = server.rawListeners('connection')
    const dispatch = (socket: Socket): void => {
      if (server instanceof TlsServer && chargeMemory?.(socket, 'tls') === false) return
      socket.off('error', destroySocket)
      for (const listener of listeners) listener.call(server, socket)
    }
    const backlog = (this.backlog = new ListenBacklog(server))
    const acceptQueues = new AcceptQueues(dispatch, this.options.overload, backlog)
    this.queues.push(acceptQueues.clients, acceptQueues.agents)
    const resolveClient = port.resolveClient ?? ((_socket, next) => next(false))
    const onFirstByte = (socket: Socket): void =>
      resolveClient(socket, (isProxied) => {
        if (isProxied && !this.isWithinLimits(socket, rejectionResponse)) return
        if (server instanceof TlsServer) acceptQueues.add(socket, port.agents)
        else dispatch(socket)
      })
    const firstByteWaiter = new FirstByteWaiter({
      firstByteTimeoutMs: port.firstByteTimeoutMs,
      onFirstByte,
      onTimeout: (socket) => port.onFirstByteTimeout(peerAddress(socket)),
    })
    this.firstByteWaiter = firstByteWaiter
    server.removeAllListeners('connection')
    server.on('connection', (socket: Socket) => {
      if (this.options.reserve?.isReserved(socket) === true)
        return this.closeToFreeReservedFd(socket)
      this.trackSocket(socket)
      socket.once(TRANSFERRED_EVENT, () => this.trackTransferred(socket))
      if (!this.isWithinLimits(socket, rejectionResponse)) return
      this.options.youngGc?.add(MEMORY_PER_CONNECTION_BYTES)
      if (port.agents !== 'all' && this.hasRoom(socket)) this.options.overload.onAccepted()
      // Add an error listener, since the socket may fail while it waits for its first byte.
      socket.on('error', destroySocket)
      if (chargeMemory?.(socket, 'connection') !== false) firstByteWaiter.add(socket)
    })
  }

  /** Applies the limits on a port whose connections are passed, unread, to another process. */
  private handOver(server: Server, rejectionResponse: string, handOver: HandOver): void {
    Object.assign(server, { pauseOnConnect: true })
    server.removeAllListeners('connection')
    server.on('connection', (socket: Socket): void => {
      socket.on('error', destroySocket)
      if (this.admit(socket, server instanceof TlsServer ? '' : rejectionResponse))
        transferSocket(socket, handOver)
    })
  }

  /**
   * Applies the limits to a raw TCP connection on an additional port, where the client may wait for
   * the server to speak first. Calls `next` if this process should serve the connection.
   */
  acceptRawTcp(socket: Socket, { handOver, resolveClient }: RawTcpPort, next: () => void): void {
    if (this.options.reserve?.isReserved(socket) === true) return this.closeToFreeReservedFd(socket)
    socket.on('error', destroySocket)
    if (!this.admit(socket, '')) return
    if (handOver !== undefined) return transferSocket(socket, handOver)
    this.options.youngGc?.add(MEMORY_PER_CONNECTION_BYTES)
    if (this.options.chargeMemory?.(socket, 'connection') === false) return
    if (resolveClient === undefined) return next()
    resolveClient(socket, (isProxied) => {
      if (!isProxied || this.isWithinLimits(socket, '')) next()
    })
  }

  /**
   * Applies all limits, including the total connection limit, which is otherwise left to Node's
   * `maxConnections`. Returns false if the connection was refused or tarpitted.
   */
  admit(socket: Socket, rejectionResponse: string): boolean {
    if (this.max > 0 && this.openCount >= this.max) {
      this.options.onExceeded('max_connections', peerAddress(socket))
      socket.destroy()
      return false
    }
    this.trackSocket(socket)
    return this.isWithinLimits(socket, rejectionResponse)
  }

  /** Closes connections that have not sent anything yet. Call when the port shuts down. */
  close(): void {
    this.firstByteWaiter?.close()
  }

  private hasRoom(socket: Socket): boolean {
    const isBelow = (count: number, max: number): boolean =>
      max === 0 || count < max * YIELD_FRACTION_MAX
    const addressCount = this.countByAddress.get(peerAddress(socket)) ?? 0
    return isBelow(this.openCount, this.max) && isBelow(addressCount, this.maxPerAddress)
  }

  private trackSocket(socket: Socket): void {
    this.acceptedCount += 1
    this.openCount += 1
    onceClosedOrTransferred(socket, () => {
      this.openCount -= 1
      this.emptySinceMs = performance.now()
      if (this.openCount === 0) this.onEmpty?.()
    })
  }

  private trackTransferred(socket: Socket): void {
    this.transferredCount += 1
    this.updateMaxConnections()
    socket.once('close', () => {
      this.transferredCount -= 1
      this.updateMaxConnections()
    })
  }

  /** Sets `maxConnections`, so Node drops excess connections before creating a Socket for them. */
  private updateMaxConnections(): void {
    if (this.server === undefined) return
    const maxConnections = this.max === 0 ? undefined : this.max + this.transferredCount
    Object.assign(this.server, { maxConnections })
  }

  /** Closes a connection that was given one of the reserved file descriptors. */
  private closeToFreeReservedFd(socket: Socket): void {
    this.options.onExceeded('open_files', peerAddress(socket))
    socket.on('error', destroySocket)
    socket.destroy()
  }

  private isWithinLimits(socket: Socket, rejectionResponse: string): boolean {
    const address = peerAddress(socket)
    if (address === '' || this.options.exemptCidrs.includes(address)) return true
    const { bans, onExceeded } = this.options
    const { maxPerAddress } = this
    const count = this.countByAddress.get(address) ?? 0
    if (maxPerAddress > 0 && count >= maxPerAddress) {
      this.rejectSocket(socket, address, rejectionResponse)
      return false
    }
    this.countByAddress.set(address, count + 1)
    onceClosedOrTransferred(socket, () => this.releaseAddress(address))
    if (bans?.tarpitIfBanned(socket, address) !== true) return true
    onExceeded('flood_ban', address)
    return false
  }

  private rejectSocket(socket: Socket, address: string, rejectionResponse: string): void {
    this.options.onExceeded('max_connections_per_address', address)
    socket.on('error', () => socket.destroy())
    if (rejectionResponse === '') socket.destroy()
    else socket.end(rejectionResponse, () => socket.destroy())
  }

  private releaseAddress(address: string): void {
    const count = (this.countByAddress.get(address) ?? 0) - 1
    if (count > 0) this.countByAddress.set(address, count)
    else this.countByAddress.delete(address)
  }
}

/**
 * Passes a socket to another process. The connection outlives the local descriptor, so the `close`
 * listeners run only when that process reports the close.
 */
function transferSocket(socket: Socket, handOver: HandOver): void {
  const closeListeners = socket.rawListeners('close')
  socket.removeAllListeners('close')
  handOver(socket, () => closeListeners.forEach((listener) => void listener.call(socket)))
}

function destroySocket(this: Socket): void {
  this.destroy()
}
