import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import { ListenError } from '../../net/socket/listen.ts'
import { formatHostPort, type HostPort } from '../../std/host-port.ts'
import { WindowCounter } from '../../std/window-counter.ts'
import { isAnyAddress, parseNodeAddress, takesFamilyOf } from './node-address.ts'

export interface DatagramSocketHandler {
  packet(from: string, bytes: Buffer): void
  /** A stranger's datagram was dropped. `address` is without its port. */
  refused(address: string): void
  /** The addresses of known nodes: their datagrams are received even in a flood. */
  nodeAddresses(): Iterable<string>
}

type Family = 'udp4' | 'udp6'

/** Connected sockets at once: the system searches the sockets of a port one by one. */
const LANES_MAX = 256

/** After so long without a flood the connected sockets are closed. */
const CALM_MS = 10_000

/**
 * A port for datagrams from any sender. In a flood from unknown addresses each known node gets a
 * socket of its own, connected to it, and the open socket is closed until the next second: to read
 * a datagram costs far more than to look at it, and nodes do not queue behind strangers.
 *
 *     calm      all senders ─▶ [ open socket ]
 *
 *     flood     node A ──────▶ [ lane to A ]
 *               node B ──────▶ [ lane to B ]
 *               strangers ───▶ dropped by the system
 *
 * A port on `::` has an open socket for each family: whether one socket takes both depends on the
 * system's settings.
 *
 * Sockets can share the port only because each allows that (SO_REUSEADDR). A second node on the
 * port fails at the TCP port of the same number.
 */
export class DatagramSocket {
  private readonly handler: DatagramSocketHandler
  private readonly gate: DatagramGate
  private readonly lanes = new Map<string, Socket>()
  private address: HostPort = { host: '', port: 0 }
  /** The open sockets; none while the port rests. */
  private open: ReadonlyMap<Family, Socket> = new Map()
  private isResting = false
  private isClosed = false
  private next: NodeJS.Timeout | undefined
  private calm: NodeJS.Timeout | undefined

  /** Of strangers up to `strangersPerSecond` datagrams are received. */
  constructor(handler: DatagramSocketHandler, strangersPerSecond: number) {
    this.handler = handler
    this.gate = new DatagramGate(strangersPerSecond, () => handler.nodeAddresses())
  }

  /** Rejects with a ListenError. */
  async bind(address: HostPort): Promise<void> {
    this.address = address
    try {
      this.open = await this.openSockets()
    } catch (cause) {
      const place = `${formatHostPort(address)} (UDP)`
      throw new ListenError('listen', `gossip port: listen on ${place}: failed`, { cause })
    }
  }

  /** Sends a datagram; it may be lost. */
  send(address: string, bytes: Uint8Array): void {
    if (this.open.size > 0) {
      const { host, port } = parseNodeAddress(address)
      this.open.get(familyOf(host))?.send(bytes, port, host)
    } else {
      void this.sendByLane(address, bytes)
    }
  }

  async close(): Promise<void> {
    this.isClosed = true
    clearTimeout(this.next)
    clearTimeout(this.calm)
    this.closeLanes()
    await this.closeOpen()
  }

  private received(bytes: Buffer, from: { address: string; port: number }): void {
    // No node has a link-local address, which comes with its zone, and no reply reaches port 0.
    if (from.address.includes('%') || from.port === 0) return
    const address = formatHostPort({ host: from.address, port: from.port })
    if (this.gate.admits(address, performance.now())) return this.handler.packet(address, bytes)
    this.handler.refused(from.address)
    if (!this.isResting) void this.rest()
  }

  /** Receives from known nodes only, until the gate's next window. */
  private async rest(): Promise<void> {
    const nodes = this.gate.known
    if (nodes.size > LANES_MAX) return
    this.isResting = true
    clearTimeout(this.calm)
    await this.openLanes(nodes)
    if (this.isClosed) return
    void this.closeOpen()
    this.wakeAfter(this.gate.window.endsMs - performance.now())
  }

  private wakeAfter(delayMs: number): void {
    this.next = setTimeout(() => void this.wake(), Math.max(0, delayMs))
  }

  private async wake(): Promise<void> {
    const open = await this.openSockets().catch(() => undefined)
    if (this.isClosed) return open?.forEach((socket) => void socket.close())
    // Another program may have taken the port meanwhile, and may give it back.
    if (open === undefined) return this.wakeAfter(CALM_MS)
    this.open = open
    this.isResting = false
    this.calm = setTimeout(() => this.closeLanes(), CALM_MS)
  }

  private async openLanes(nodes: ReadonlySet<string>): Promise<void> {
    for (const [address, lane] of this.lanes) {
      if (nodes.has(address)) continue
      this.lanes.delete(address)
      lane.close()
    }
    const missing = [...nodes].filter((address) => !this.lanes.has(address))
    await Promise.all(missing.map(async (address) => this.openLane(address)))
  }

  /** Opens a lane to an unknown address too, so that its reply is received in the flood. */
  private async sendByLane(address: string, bytes: Uint8Array): Promise<void> {
    if (this.isClosed) return
    if (!this.lanes.has(address) && this.lanes.size < LANES_MAX) await this.openLane(address)
    this.lanes.get(address)?.send(bytes)
  }

  private async openLane(address: string): Promise<void> {
    const { host, port } = parseNodeAddress(address)
    if (!takesFamilyOf(this.address.host, host)) return
    const lane = await this.bound(familyOf(host)).catch(() => undefined)
    if (lane === undefined) return
    const failure = await new Promise<Error | undefined>((resolve) => {
      const connected: (error?: Error) => void = resolve
      lane.connect(port, host, connected)
    })
    // The connect fails for an address without a route.
    if (failure !== undefined || this.isClosed || this.lanes.has(address)) lane.close()
    else this.lanes.set(address, lane)
  }

  private closeLanes(): void {
    for (const lane of this.lanes.values()) lane.close()
    this.lanes.clear()
  }

  private async closeOpen(): Promise<void> {
    const sockets = [...this.open.values()]
    this.open = new Map()
    await Promise.all(sockets.map(async (socket) => once(socket.close(), 'close')))
  }

  private async openSockets(): Promise<ReadonlyMap<Family, Socket>> {
    const { host } = this.address
    const first = await this.bound(familyOf(host))
    const open = new Map([[familyOf(host), first]])
    try {
      return host === '::' ? open.set('udp4', await this.bound('udp4')) : open
    } catch (error) {
      first.close()
      throw error
    }
  }

  private async bound(type: Family): Promise<Socket> {
    const { host, port } = this.address
    const socket = createSocket({ type, reuseAddr: true, ipv6Only: type === 'udp6' })
    socket.on('message', (bytes, from) => this.received(bytes, from))
    try {
      await once(socket.bind({ port, ...(!isAnyAddress(host) && { address: host }) }), 'listening')
    } catch (error) {
      socket.close()
      throw error
    }
    // An unreachable peer is reported as an error of the socket; gossip finds that out by itself.
    socket.on('error', () => {})
    return socket
  }
}

function familyOf(host: string): Family {
  return isIPv6(host) ? 'udp6' : 'udp4'
}

/**
 * Bounds how many datagrams a second are received: from any address up to a number, above it from
 * known addresses only, so that a flood from elsewhere silences no node.
 */
export class DatagramGate {
  private readonly strangersPerSecond: number
  private readonly knownAddresses: () => Iterable<string>
  readonly window = new WindowCounter()
  private knownNow: ReadonlySet<string> | undefined

  constructor(strangersPerSecond: number, knownAddresses: () => Iterable<string>) {
    this.strangersPerSecond = strangersPerSecond
    this.knownAddresses = knownAddresses
  }

  admits(from: string, nowMs: number): boolean {
    const count = this.window.add(nowMs)
    if (count === 1) this.knownNow = undefined
    return count <= this.strangersPerSecond || this.known.has(from)
  }

  /** Read once a window, when the first datagram above the limit comes. */
  get known(): ReadonlySet<string> {
    this.knownNow ??= new Set(this.knownAddresses())
    return this.knownNow
  }
}
