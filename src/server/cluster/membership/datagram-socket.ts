import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import { ListenError } from '#io/net/socket/listen.ts'
import { formatHostPort, type HostPort, isWildcardAddress } from '#std/host-port.ts'
import { WindowCounter } from '#std/window-counter.ts'
import { parseNodeAddress, supportsIpFamily } from './node-address.ts'

interface DatagramSocketHandler {
  onPacket(from: string, bytes: Buffer): void
  /**
   * Called when the rate limit drops a datagram from an unknown sender. `address` is the sender's
   * IP, without a port.
   */
  onRejected(address: string): void
  /** Returns the addresses of known nodes, whose datagrams are accepted even during a flood. */
  getNodeAddresses(): Iterable<string>
}

type SocketFamily = 'udp4' | 'udp6'

/** Limits the number of connected sockets, because the kernel scans a port's sockets linearly. */
const CONNECTED_SOCKETS_MAX = 256

/** The connected sockets are closed once there has been no flood for this long. */
const COOLDOWN_MS = 10_000

/**
 * The UDP side of the gossip port. It keeps a flood from unknown senders from crowding out traffic
 * from known nodes.
 *
 * Normally one shared socket receives from everyone. Dropping a flood in JavaScript would not help,
 * because most of the cost is in reading each datagram. So when the rate limit is exceeded, each
 * known node gets its own connected socket, and the shared socket is closed for the rest of the
 * second. The kernel then drops the flood.
 *
 *     normal    all senders ─────▶ [ shared socket ]
 *
 *     flood     node A ──────────▶ [ socket connected to A ]
 *               node B ──────────▶ [ socket connected to B ]
 *               unknown senders ─▶ dropped by the kernel
 *
 * A new node is an unknown sender, so its datagrams can be lost during a flood. With more than
 * CONNECTED_SOCKETS_MAX known nodes, the shared socket stays open, and the flood is read and
 * dropped.
 *
 * A port bound to `::` has one shared socket per IP family, because whether a single socket
 * receives both depends on system settings.
 *
 * All of these sockets bind the same port with SO_REUSEADDR, so the UDP bind does not detect a
 * second node on the same port. That node fails when it binds the TCP side.
 */
export class DatagramSocket {
  private readonly handler: DatagramSocketHandler
  private readonly limiter: DatagramRateLimiter
  private readonly connectedSockets = new Map<string, Socket>()
  private address: HostPort = { host: '', port: 0 }
  /** The shared sockets. Empty while a flood is being shed. */
  private sharedSockets: ReadonlyMap<SocketFamily, Socket> = new Map()
  private isShedding = false
  private isClosed = false
  private reopenTimer: NodeJS.Timeout | undefined
  private cooldownTimer: NodeJS.Timeout | undefined

  /** Above `ratePerSecond` datagrams per second, only datagrams from known nodes are accepted. */
  constructor(handler: DatagramSocketHandler, ratePerSecond: number) {
    this.handler = handler
    this.limiter = new DatagramRateLimiter(ratePerSecond, () => handler.getNodeAddresses())
  }

  /** Binds the UDP port. Rejects with a ListenError on failure. */
  async bind(address: HostPort): Promise<void> {
    this.address = address
    try {
      this.sharedSockets = await this.bindSharedSockets()
    } catch (cause) {
      const description = `${formatHostPort(address)} (UDP)`
      throw new ListenError('listen', `gossip port: failed to listen on ${description}`, { cause })
    }
  }

  /** Sends a datagram. Delivery is not guaranteed. */
  send(address: string, bytes: Uint8Array): void {
    if (this.sharedSockets.size > 0) {
      const { host, port } = parseNodeAddress(address)
      this.sharedSockets.get(getSocketType(host))?.send(bytes, port, host)
    } else {
      void this.sendConnected(address, bytes)
    }
  }

  async close(): Promise<void> {
    this.isClosed = true
    clearTimeout(this.reopenTimer)
    clearTimeout(this.cooldownTimer)
    this.closeConnectedSockets()
    await this.closeSharedSockets()
  }

  private handleDatagram(bytes: Buffer, from: { address: string; port: number }): void {
    // Drop datagrams from link-local IPv6 addresses (`%eth0`), which no node advertises, and from
    // port 0, which cannot receive a reply.
    if (from.address.includes('%') || from.port === 0) return
    const address = formatHostPort({ host: from.address, port: from.port })
    if (this.limiter.allow(address, performance.now())) return this.handler.onPacket(address, bytes)
    this.handler.onRejected(from.address)
    if (!this.isShedding) void this.startShedding()
  }

  /** Switches to the connected sockets until the next rate limit window starts. */
  private async startShedding(): Promise<void> {
    const nodes = this.limiter.knownAddresses
    if (nodes.size > CONNECTED_SOCKETS_MAX) return
    this.isShedding = true
    clearTimeout(this.cooldownTimer)
    await this.connectAll(nodes)
    if (this.isClosed) return
    void this.closeSharedSockets()
    this.reopenAfter(this.limiter.windowCounter.resetsAtMs - performance.now())
  }

  private reopenAfter(delayMs: number): void {
    this.reopenTimer = setTimeout(() => void this.reopen(), Math.max(0, delayMs))
  }

  private async reopen(): Promise<void> {
    const sharedSockets = await this.bindSharedSockets().catch(() => undefined)
    if (this.isClosed) return sharedSockets?.forEach((socket) => void socket.close())
    // Another program may have taken the port in the meantime, so try again later.
    if (sharedSockets === undefined) return this.reopenAfter(COOLDOWN_MS)
    this.sharedSockets = sharedSockets
    this.isShedding = false
    this.cooldownTimer = setTimeout(() => this.closeConnectedSockets(), COOLDOWN_MS)
  }

  private async connectAll(nodes: ReadonlySet<string>): Promise<void> {
    for (const [address, socket] of this.connectedSockets) {
      if (nodes.has(address)) continue
      this.connectedSockets.delete(address)
      socket.close()
    }
    const unconnectedAddresses = [...nodes].filter((address) => !this.connectedSockets.has(address))
    await Promise.all(unconnectedAddresses.map(async (address) => this.connect(address)))
  }

  /**
   * Sends a datagram over a connected socket, while the shared socket is closed because of a flood.
   * An unknown destination also gets a connected socket, or its reply would be dropped.
   */
  private async sendConnected(address: string, bytes: Uint8Array): Promise<void> {
    if (this.isClosed) return
    const hasRoom = this.connectedSockets.size < CONNECTED_SOCKETS_MAX
    if (hasRoom && !this.connectedSockets.has(address)) await this.connect(address)
    this.connectedSockets.get(address)?.send(bytes)
  }

  private async connect(address: string): Promise<void> {
    const { host, port } = parseNodeAddress(address)
    if (!supportsIpFamily(this.address.host, host)) return
    const socket = await this.bindSocket(getSocketType(host)).catch(() => undefined)
    if (socket === undefined) return
    const failure = await new Promise<Error | undefined>((resolve) => {
      const done: (error?: Error) => void = resolve
      socket.connect(port, host, done)
    })
    // Connecting fails if there is no route to the address.
    if (failure !== undefined || this.isClosed || this.connectedSockets.has(address)) socket.close()
    else this.connectedSockets.set(address, socket)
  }

  private closeConnectedSockets(): void {
    for (const socket of this.connectedSockets.values()) socket.close()
    this.connectedSockets.clear()
  }

  private async closeSharedSockets(): Promise<void> {
    const sockets = [...this.sharedSockets.values()]
    this.sharedSockets = new Map()
    await Promise.all(sockets.map(async (socket) => once(socket.close(), 'close')))
  }

  private async bindSharedSockets(): Promise<ReadonlyMap<SocketFamily, Socket>> {
    const { host } = this.address
    const primarySocket = await this.bindSocket(getSocketType(host))
    const sharedSockets = new Map([[getSocketType(host), primarySocket]])
    try {
      return host === '::'
        ? sharedSockets.set('udp4', await this.bindSocket('udp4'))
        : sharedSockets
    } catch (error) {
      primarySocket.close()
      throw error
    }
  }

  private async bindSocket(type: SocketFamily): Promise<Socket> {
    const { host, port } = this.address
    const socket = createSocket({ type, reuseAddr: true, ipv6Only: type === 'udp6' })
    socket.on('message', (bytes, remoteInfo) => this.handleDatagram(bytes, remoteInfo))
    try {
      await once(
        socket.bind({ port, ...(!isWildcardAddress(host) && { address: host }) }),
        'listening',
      )
    } catch (error) {
      socket.close()
      throw error
    }
    // An unreachable peer surfaces as a socket error. Ignore it, since gossip has its own failure
    // detector.
    socket.on('error', () => {})
    return socket
  }
}

function getSocketType(host: string): SocketFamily {
  return isIPv6(host) ? 'udp6' : 'udp4'
}

/**
 * Limits received datagrams per second. Below the limit every sender is allowed. Above it only
 * known addresses are allowed, so that a flood cannot drown out other nodes.
 */
export class DatagramRateLimiter {
  private readonly ratePerSecond: number
  private readonly getKnownAddresses: () => Iterable<string>
  readonly windowCounter = new WindowCounter()
  private cachedAddresses: ReadonlySet<string> | undefined

  constructor(ratePerSecond: number, getKnownAddresses: () => Iterable<string>) {
    this.ratePerSecond = ratePerSecond
    this.getKnownAddresses = getKnownAddresses
  }

  allow(from: string, nowMs: number): boolean {
    const count = this.windowCounter.add(nowMs)
    if (count === 1) this.cachedAddresses = undefined
    return count <= this.ratePerSecond || this.knownAddresses.has(from)
  }

  /** The known addresses. They are fetched at most once per window, and only during a flood. */
  get knownAddresses(): ReadonlySet<string> {
    this.cachedAddresses ??= new Set(this.getKnownAddresses())
    return this.cachedAddresses
  }
}
