import { createServer as createTcpServer, Socket, type AddressInfo, type Server } from 'node:net'
import { connect as connectTls, createServer as createTlsServer } from 'node:tls'
import type { HostPort } from '../../std/host-port.ts'
import type { KeyRing } from './key-ring.ts'
import { replyBytes } from '../../net/http/local-reply.ts'
import { GOSSIP_PORT_RESPONSE } from '../../net/http/port-routes.ts'
import { adoptConnection, listen } from '../../net/socket/listen.ts'
import { connectionBelow } from '../../net/socket/socket-below-tls.ts'
import { errorCode } from '../../std/errors.ts'
import { parseNodeAddress } from './node-address.ts'
import { DatagramSocket } from './datagram-socket.ts'
import { DatagramSeal } from './datagram-seal.ts'
import type { YoungGenerationGc } from '../../net/loop/young-generation-gc.ts'
import { SocketDialer, type Dialled } from '../../net/socket/socket-dialer.ts'
import { Tarpit } from '../../net/limits/tarpit.ts'

/** The purpose of a stream between nodes: its first byte. */
export const StreamKind = { sync: 0x53, relay: 0x52 } as const
export type StreamKind = (typeof StreamKind)[keyof typeof StreamKind]

/** Handles what the port receives, authenticated if the cluster has a secret. */
export interface GossipPortHandler {
  packet(from: string, bytes: Uint8Array): void
  /** A node opened a stream. Only its kind was read. */
  stream(kind: StreamKind, socket: Socket): void
  /** The addresses of known nodes: their datagrams are received even in a flood. */
  nodeAddresses(): Iterable<string>
}

/** Limits of the port, for all senders together. */
export interface GossipPortLimits {
  /** Streams to this node at once. */
  readonly maxConnections: number
  /** Datagrams a second from addresses that are no known node's. */
  readonly maxStrangerPackets: number
  readonly exceeded: (limit: 'max_connections' | 'max_stranger_packets', address: string) => void
}

export interface GossipPortOptions {
  /** The cluster's secrets; undefined: everything is in the clear. */
  readonly keys: KeyRing | undefined
  /** The port takes nothing: streams are closed, and datagrams are dropped. */
  readonly isClosed?: boolean
  readonly limits: GossipPortLimits
  /** Counts the garbage of datagrams. */
  readonly youngGc: YoungGenerationGc
  /** Takes the connections of other nodes, for another process. */
  readonly handOver?: ((socket: Socket) => void) | undefined
}

/** Takes nothing: nothing comes before the port listens. */
const NO_HANDLER: GossipPortHandler = {
  packet: () => {},
  stream: (_kind, socket) => socket.destroy(),
  nodeAddresses: () => [],
}

/** Streams whose first byte has not come yet, at once. */
const UNDECLARED_MAX = 256
const DECLARE_MS = 5_000

/** Streams of an unknown kind that are held open; nodes must find room beside them. */
const HELD_MAX = 256

/**
 * The garbage that a datagram counts for. It leaves less, but the cost of a collection grows with
 * the number: that of a thousand takes a third of a millisecond, which delays requests in a flood.
 */
const DATAGRAM_GARBAGE_BYTES = 8_192

/** The start of an HTTP request. */
const HTTP_METHOD = /^[A-Z]{3,7} /
const HTTP_METHOD_BYTES = 8

/** Reconciliations that other nodes ask for, at once: each may hold a whole message. */
const SYNCS_MAX = 16

/** Only for a pre-shared key, with an ephemeral exchange: recorded streams stay secret. */
const PSK_OPTIONS = {
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
} as const

/**
 * The port for nodes only, UDP and TCP: datagrams carry gossip, streams carry gossip that does not
 * fit into datagrams, and relayed requests. With a cluster secret datagrams are sealed and streams
 * are TLS with a pre-shared key (RFC 5489); without one both are plain.
 */
export class GossipPort {
  private handler: GossipPortHandler = NO_HANDLER
  private readonly keys: KeyRing | undefined
  private readonly isClosed: boolean
  private readonly seal: DatagramSeal | undefined
  private readonly server: Server
  private readonly packets: DatagramSocket
  private readonly dialer = new SocketDialer()
  /** Calls off each dial that has no outcome yet. */
  private readonly dials = new Map<symbol, () => void>()
  private readonly sockets = new Set<Socket>()
  private readonly limits: GossipPortLimits
  private readonly youngGc: YoungGenerationGc
  private readonly handOver: GossipPortOptions['handOver']
  private readonly tarpit = new Tarpit(HELD_MAX)
  private undeclared = 0
  private syncs = 0
  /** Datagrams that were sealed with an unknown key, were replays, or came to a closed port. */
  foreignPackets = 0

  constructor({ keys, limits, youngGc, handOver, isClosed = false }: GossipPortOptions) {
    this.limits = limits
    this.handOver = handOver
    this.youngGc = youngGc
    this.keys = keys
    this.isClosed = isClosed
    this.seal = keys && new DatagramSeal(keys)
    this.packets = this.createDatagramSocket()
    this.server = this.createServer()
    this.server.maxConnections = limits.maxConnections
    this.server.on('drop', (dropped) => this.tooMany(dropped?.remoteAddress ?? ''))
  }

  /** Sealed datagrams that were received before. */
  get replayedPackets(): number {
    return this.seal?.replays ?? 0
  }

  /** Sets the handler of datagrams and streams; before `listen`. */
  attach(handler: GossipPortHandler): void {
    this.handler = handler
  }

  /** Opens both sides on one port. Rejects with a ListenError. */
  async listen(address: HostPort): Promise<HostPort> {
    const bound = await listen(this.server, address, 'gossip')
    // The system has chosen: one address of a name, and for every address `::` where it has IPv6.
    const { address: host } = this.server.address() as AddressInfo
    await this.packets.bind({ ...bound, host })
    return address.host === '' ? bound : { ...bound, host }
  }

  /** Takes a connection that another process has accepted, in place of `listen`. */
  adopt(socket: Socket): void {
    if (this.sockets.size >= this.limits.maxConnections) this.refuse(socket)
    else adoptConnection(this.server, socket)
  }

  /** Sends a datagram; it may be lost. */
  send(address: string, bytes: Uint8Array): void {
    this.packets.send(address, this.seal?.seal(bytes) ?? bytes)
  }

  /** Opens a stream to another node. The returned call calls the dial off. */
  dial(address: string, kind: StreamKind, done: Dialled): () => void {
    const dial = Symbol('dial')
    const cancel = this.dialer.dial(parseNodeAddress(address), {}, (outcome) => {
      this.dials.delete(dial)
      if (!(outcome instanceof Socket)) return done(outcome)
      const socket = this.keys === undefined ? outcome : this.secured(outcome, this.keys)
      this.track(socket)
      socket.write(Uint8Array.of(kind))
      return done(socket)
    })
    this.dials.set(dial, cancel)
    return () => {
      this.dials.delete(dial)
      cancel()
    }
  }

  async close(): Promise<void> {
    for (const cancel of this.dials.values()) cancel()
    for (const socket of this.sockets) socket.destroy()
    await Promise.all([
      this.packets.close(),
      new Promise<void>((resolve) => this.server.close(() => resolve())),
    ])
  }

  private createServer(): Server {
    const { keys, handOver } = this
    if (this.isClosed) return createTcpServer((socket) => socket.destroy())
    if (handOver !== undefined) return createTcpServer({ pauseOnConnect: true }, handOver)
    if (keys === undefined) return createTcpServer((socket) => this.accepted(socket))
    const options = {
      ...PSK_OPTIONS,
      handshakeTimeout: DECLARE_MS,
      pskCallback: (_socket: unknown, identity: string) =>
        keys.find(Buffer.from(identity, 'hex'))?.streamKey ?? null,
    }
    const server = createTlsServer(options, (socket) => this.accepted(socket))
    return server.on('tlsClientError', (error, socket) => {
      if (errorCode(error) !== 'ERR_SSL_HTTP_REQUEST') return
      connectionBelow(socket)?.write(replyBytes(GOSSIP_PORT_RESPONSE))
    })
  }

  private secured(socket: Socket, { current: { id, streamKey } }: KeyRing): Socket {
    return connectTls({
      ...PSK_OPTIONS,
      socket,
      pskCallback: () => ({ psk: streamKey, identity: id.toString('hex') }),
      // The key proves that the peer belongs to the cluster: there are no certificates to check.
      checkServerIdentity: () => undefined,
    })
  }

  /** Waits for the first byte of the stream, its kind. */
  private accepted(socket: Socket): void {
    this.track(socket)
    if (this.undeclared >= UNDECLARED_MAX) return this.refuse(socket)
    this.undeclared += 1
    const timer = setTimeout(() => socket.destroy(), DECLARE_MS)
    const declared = (): void => {
      this.undeclared -= 1
      clearTimeout(timer)
      socket.off('close', declared)
    }
    socket.once('close', declared)
    socket.once('data', (chunk: Buffer) => {
      declared()
      socket.pause()
      if (chunk.length > 1) socket.unshift(chunk.subarray(1))
      const kind = Object.values(StreamKind).find((known) => known === chunk[0])
      if (kind === undefined) this.refuseUnknown(socket, chunk)
      else this.begin(kind, socket)
    })
  }

  /** A program that was configured with the wrong port learns which port this is. */
  private refuseUnknown(socket: Socket, chunk: Buffer): void {
    if (HTTP_METHOD.test(chunk.toString('latin1', 0, HTTP_METHOD_BYTES))) {
      socket.write(replyBytes(GOSSIP_PORT_RESPONSE))
    }
    this.tarpit.hold(socket, DECLARE_MS)
  }

  private begin(kind: StreamKind, socket: Socket): void {
    if (kind === StreamKind.sync) {
      if (this.syncs >= SYNCS_MAX) return this.refuse(socket)
      this.syncs += 1
      socket.once('close', () => (this.syncs -= 1))
    }
    this.handler.stream(kind, socket)
  }

  private refuse(socket: Socket): void {
    this.tooMany(socket.remoteAddress ?? '')
    socket.destroy()
  }

  private tooMany(address: string): void {
    this.limits.exceeded('max_connections', address)
  }

  private track(socket: Socket): void {
    this.sockets.add(socket)
    socket.on('error', () => socket.destroy())
    socket.once('close', () => this.sockets.delete(socket))
  }

  private createDatagramSocket(): DatagramSocket {
    const { limits } = this
    return new DatagramSocket(
      {
        packet: (from, bytes) => this.received(from, bytes),
        refused: (address) => this.refusedPacket(address),
        nodeAddresses: () => this.handler.nodeAddresses(),
      },
      limits.maxStrangerPackets,
    )
  }

  private received(from: string, bytes: Buffer): void {
    this.youngGc.add(DATAGRAM_GARBAGE_BYTES)
    const packet = this.opened(bytes)
    if (packet === undefined) this.foreignPackets += 1
    else this.handler.packet(from, packet)
  }

  private opened(bytes: Buffer): Buffer | undefined {
    if (this.isClosed) return undefined
    return this.seal === undefined ? bytes : this.seal.open(bytes)
  }

  private refusedPacket(address: string): void {
    this.youngGc.add(DATAGRAM_GARBAGE_BYTES)
    this.limits.exceeded('max_stranger_packets', address)
  }
}
