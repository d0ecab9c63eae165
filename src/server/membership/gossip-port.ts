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

/** The first byte of a stream between nodes, which says what the stream is for. */
export const StreamKind = { sync: 0x53, relay: 0x52 } as const
export type StreamKind = (typeof StreamKind)[keyof typeof StreamKind]

/** Handles what the port receives. If the cluster has a secret, all of it is authenticated. */
interface GossipPortHandler {
  packet(from: string, bytes: Uint8Array): void
  /** Another node opened a stream. Its first byte has been read, and the socket is paused. */
  stream(kind: StreamKind, socket: Socket): void
  /** Returns the addresses of the known nodes, whose datagrams are received even in a flood. */
  nodeAddresses(): Iterable<string>
}

/** Limits of the port, for all senders together. */
export interface GossipPortLimits {
  /** How many TCP connections the port accepts at a time. */
  readonly maxConnections: number
  /** Beyond this many datagrams in a second, only those of known nodes are received. */
  readonly maxStrangerPackets: number
  readonly exceeded: (limit: 'max_connections' | 'max_stranger_packets', address: string) => void
}

interface GossipPortOptions {
  /** The keys of the cluster. Without them nothing is encrypted or authenticated. */
  readonly keys: KeyRing | undefined
  readonly limits: GossipPortLimits
  /** Is told how much garbage the datagrams leave, so that it can collect in time. */
  readonly youngGc: YoungGenerationGc
  /** If set, it gets each accepted connection unread, to pass it to a worker process. */
  readonly handOver?: ((socket: Socket) => void) | undefined
}

/** The handler until `attach` is called. */
const NO_HANDLER: GossipPortHandler = {
  packet: () => {},
  stream: (_kind, socket) => socket.destroy(),
  nodeAddresses: () => [],
}

/** How many streams may wait for their first byte at a time, and for how long. */
const UNDECLARED_MAX = 256
const DECLARE_MS = 5_000

/** Bounds the streams of an unknown kind in the tarpit, so that connections remain for nodes. */
const HELD_MAX = 256

/**
 * How much garbage each datagram is counted as. The figure is too high on purpose, so that
 * collections are frequent and short: collecting a thousand datagrams takes a third of a
 * millisecond, which delays requests during a flood.
 */
const DATAGRAM_GARBAGE_BYTES = 8_192

/** The start of an HTTP request. */
const HTTP_METHOD = /^[A-Z]{3,7} /
const HTTP_METHOD_BYTES = 8

/** Bounds the reconciliations that other nodes run at a time. Each may buffer a whole message. */
const SYNCS_MAX = 16

/** TLS with a pre-shared key and an ephemeral key exchange, which gives forward secrecy. */
const PSK_OPTIONS = {
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
} as const

/**
 * The port on which nodes talk to each other, over UDP and TCP. Datagrams carry gossip. Streams
 * carry relay sessions, and gossip that does not fit into datagrams.
 *
 * With a cluster secret, datagrams are sealed (datagram-seal.ts) and streams use TLS with a
 * pre-shared key (RFC 5489). Without one both are plain, and any host that reaches the port can act
 * as a node.
 */
export class GossipPort {
  private handler: GossipPortHandler = NO_HANDLER
  private readonly keys: KeyRing | undefined
  private isClosed = false
  private readonly seal: DatagramSeal | undefined
  private readonly server: Server
  private readonly packets: DatagramSocket
  private readonly dialer = new SocketDialer()
  /** The functions that cancel the dials in progress. */
  private readonly dials = new Map<symbol, () => void>()
  private readonly sockets = new Set<Socket>()
  private readonly limits: GossipPortLimits
  private readonly youngGc: YoungGenerationGc
  private readonly handOver: GossipPortOptions['handOver']
  private readonly tarpit = new Tarpit(HELD_MAX)
  private undeclared = 0
  private syncs = 0
  /** How many datagrams failed authentication, were replays, or came to a closed port. */
  foreignPackets = 0

  constructor({ keys, limits, youngGc, handOver }: GossipPortOptions) {
    this.limits = limits
    this.handOver = handOver
    this.youngGc = youngGc
    this.keys = keys
    this.seal = keys && new DatagramSeal(keys)
    const handler = {
      packet: (from: string, bytes: Buffer) => this.received(from, bytes),
      refused: (address: string) => this.refusedPacket(address),
      nodeAddresses: () => this.handler.nodeAddresses(),
    }
    this.packets = new DatagramSocket(handler, limits.maxStrangerPackets)
    this.server = this.createServer()
    this.server.maxConnections = limits.maxConnections
    this.server.on('drop', (dropped) => this.tooMany(dropped?.remoteAddress ?? ''))
  }

  /** How many sealed datagrams were refused as replays. */
  get replayedPackets(): number {
    return this.seal?.replays ?? 0
  }

  /** Sets the handler of datagrams and streams. Call it before `listen`. */
  attach(handler: GossipPortHandler): void {
    this.handler = handler
  }

  /**
   * A closed port stays bound, but exchanges nothing with other nodes: its streams end, and it
   * neither takes nor sends datagrams and connections. The nodes then lose each other as in a
   * partition, and find each other again when the port opens. Only a port without keys closes.
   */
  setClosed(isClosed: boolean): void {
    this.isClosed = isClosed
    if (isClosed) for (const socket of this.sockets) socket.destroy()
  }

  /** Binds TCP and UDP to the same port number. Rejects with a ListenError. */
  async listen(address: HostPort): Promise<HostPort> {
    const bound = await listen(this.server, address, 'gossip')
    // Bind UDP to the address that the system chose for TCP. A name has become one of its
    // addresses, and an empty host has become `::` if the machine has IPv6.
    const { address: host } = this.server.address() as AddressInfo
    await this.packets.bind({ ...bound, host })
    return address.host === '' ? bound : { ...bound, host }
  }

  /** In a worker, which does not listen: takes a connection that the primary process accepted. */
  adopt(socket: Socket): void {
    if (this.sockets.size >= this.limits.maxConnections) this.refuse(socket)
    else adoptConnection(this.server, socket)
  }

  /** Sends a datagram; it may be lost. */
  send(address: string, bytes: Uint8Array): void {
    if (!this.isClosed) this.packets.send(address, this.seal?.seal(bytes) ?? bytes)
  }

  /** Opens a stream to another node, and returns a function that cancels the dial. */
  dial(address: string, kind: StreamKind, done: Dialled): () => void {
    const dial = Symbol('dial')
    const cancel = this.dialer.dial(parseNodeAddress(address), {}, (outcome) => {
      this.dials.delete(dial)
      if (!(outcome instanceof Socket)) return done(outcome)
      if (this.isClosed) {
        outcome.destroy()
        return done(new Error('the gossip port of this node is closed'))
      }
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
    if (handOver !== undefined) {
      return createTcpServer({ pauseOnConnect: true }, (socket) =>
        this.isClosed ? socket.destroy() : handOver(socket),
      )
    }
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
    if (this.isClosed) return void socket.destroy()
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

  /** Tarpits a stream of an unknown kind. An HTTP client is first told which port this is. */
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
