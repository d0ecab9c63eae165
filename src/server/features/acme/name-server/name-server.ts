import { createSocket, type Socket as DatagramSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, isIPv6, type Socket } from 'node:net'
import { SYSTEM_TIMERS, type Timers } from '#io/net/loop/timers.ts'
import { listenError, listenTcpAndUdp } from '#io/net/socket/listen.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import { clientNetwork } from '#std/client-network.ts'
import { toError } from '#std/errors.ts'
import type { HostPort } from '#std/host-port.ts'
import { ChallengeZones } from './challenge-zones.ts'
import { QueryLimits } from './query-limits.ts'

export const CONNECTIONS_MAX = 256
/** The maximum lifetime of a TCP connection, regardless of client activity (RFC 7766 §6.2.3). */
export const CONNECTION_LIFETIME_MS = 10_000
/** The maximum number of datagrams in the send queue. Further responses are dropped. */
const SEND_QUEUE_MAX = 1_000

const PORT_NAME = 'acme.dns'

export type NameServerLimit = 'dns_queries' | 'dns_connections'

/**
 * An authoritative name server for dns-01 challenges, listening on `acme.dns.bind_addr`. It runs in
 * the primary process and never sends queries.
 *
 *     UDP, TCP ─▶ QueryLimits ─▶ ChallengeZones ◀─ challenge records, configuration
 */
export class NameServer {
  readonly zones = new ChallengeZones()
  private readonly onLimitExceeded: (limit: NameServerLimit, address: string) => void
  private readonly timers: Pick<Timers, 'after'>
  private readonly limits: QueryLimits
  private readonly server = createServer({ noDelay: true }, (socket) => this.accept(socket))
  private readonly datagramSockets: DatagramSocket[] = []
  /** Maps each TCP connection to its client's IP prefix, oldest connection first. */
  private readonly connections = new Map<Socket, string>()

  constructor(
    onLimitExceeded: NameServer['onLimitExceeded'],
    timers: NameServer['timers'] = SYSTEM_TIMERS,
  ) {
    this.onLimitExceeded = onLimitExceeded
    this.timers = timers
    this.limits = new QueryLimits(this.zones, (address) => onLimitExceeded('dns_queries', address))
    // A failed accept (out of file descriptors, for example) affects only that connection.
    this.server.on('error', () => {})
  }

  /** Binds TCP and UDP to the same port. Rejects with a ListenError. */
  async listen(address: HostPort): Promise<HostPort> {
    return listenTcpAndUdp(this.server, address, PORT_NAME, async ({ host, port }) =>
      this.bindUdp(host, { ...address, port }),
    )
  }

  close(): void {
    this.server.close()
    for (const socket of this.datagramSockets.splice(0)) socket.close()
    for (const socket of this.connections.keys()) socket.destroy()
  }

  /** Binds IPv4 and IPv6 separately, since dual-stack behaviour depends on system settings. */
  private async bindUdp(host: string, address: HostPort): Promise<void> {
    try {
      for (const bindHost of host === '::' ? ['0.0.0.0', host] : [host])
        await this.bind(bindHost, address)
    } catch (error) {
      this.close()
      throw error
    }
  }

  private async bind(host: string, address: HostPort): Promise<void> {
    const socket = createSocket(isIPv6(host) ? { type: 'udp6', ipv6Only: true } : { type: 'udp4' })
    this.datagramSockets.push(socket)
    socket.on('message', (bytes, remoteInfo) => {
      const response = this.limits.handleDatagram(bytes, remoteInfo, performance.now())
      if (response === undefined || socket.getSendQueueCount() >= SEND_QUEUE_MAX) return
      socket.send(response, remoteInfo.port, remoteInfo.address)
    })
    // A send error only loses the response to that client.
    socket.on('error', () => {})
    await once(socket.bind(address.port, host), 'listening').catch((cause: unknown) => {
      throw listenError(address, PORT_NAME, toError(cause))
    })
  }

  private accept(socket: Socket): void {
    const address = peerAddress(socket)
    if (this.connections.size >= CONNECTIONS_MAX) this.evictConnection()
    this.connections.set(socket, clientNetwork(address))
    const cancelTimeout = this.timers.after(CONNECTION_LIFETIME_MS, () => socket.destroy())
    const readQueries = this.limits.createStreamReader(address)
    socket.on('error', () => {})
    socket.once('close', () => {
      cancelTimeout()
      this.connections.delete(socket)
    })
    socket.on('data', (chunk: Buffer) => {
      const { bytes, isLast } = readQueries(chunk, performance.now())
      if (bytes.length > 0) socket.write(bytes)
      if (isLast) socket.pause().end()
    })
  }

  /**
   * Closes the oldest connection of the client with the most connections. Refusing the new
   * connection instead would let anyone lock the CA out by holding idle connections.
   */
  private evictConnection(): void {
    const counts = new Map<string, number>()
    for (const clientAddress of this.connections.values()) {
      counts.set(clientAddress, (counts.get(clientAddress) ?? 0) + 1)
    }
    const highestCount = Math.max(...counts.values())
    for (const [socket, clientAddress] of this.connections) {
      if (counts.get(clientAddress) !== highestCount) continue
      this.onLimitExceeded('dns_connections', peerAddress(socket))
      this.connections.delete(socket)
      socket.destroy()
      return
    }
  }
}
