import { connect, createServer } from 'node:net'
import type { Server, Socket } from 'node:net'
import { joinSockets } from '#io/net/socket/join-sockets.ts'
import { boundPort, listen } from '#io/net/socket/listen.ts'
import type { HostPort } from '#std/host-port.ts'

/** The load balancing policy. */
export type BalancerPolicy = 'round-robin' | 'least-connections'

/**
 * A local TCP load balancer. If a target refuses the connection, the next one is tried. Nothing is
 * read from the client until a target is connected, so no bytes are ever sent twice.
 *
 *     client ──▶ balancer ──connect──▶ n1   refused
 *                        └──connect──▶ n2   ◀──bytes, both ways──▶
 */
export class TcpBalancer {
  private readonly targets: () => readonly HostPort[]
  private readonly server: Server
  private readonly clients = new Set<Socket>()
  private readonly policy: BalancerPolicy
  /** Open connection counts by target port. */
  private readonly connectionCounts = new Map<number, number>()
  private nextIndex = 0

  /** `targets` returns the addresses that currently accept connections. */
  constructor(targets: () => readonly HostPort[], policy: BalancerPolicy = 'round-robin') {
    this.targets = targets
    this.policy = policy
    this.server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => {
      this.handleConnection(client)
    })
  }

  /** Starts listening. `portName` is used in error messages. Rejects with a ListenError. */
  async listen(address: HostPort, portName: string): Promise<HostPort> {
    return listen(this.server, address, portName)
  }

  get port(): number {
    return boundPort(this.server)
  }

  /** Closes the port and destroys open connections. */
  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.server.close(() => resolve()))
    for (const client of this.clients) client.destroy()
    await closed
  }

  private handleConnection(client: Socket): void {
    this.clients.add(client)
    client.on('error', () => client.destroy())
    client.once('close', () => this.clients.delete(client))
    this.tryNext(client, this.orderTargets())
  }

  /** Returns the targets in the order to try them. */
  private orderTargets(): readonly HostPort[] {
    const targets = this.targets()
    this.nextIndex = (this.nextIndex + 1) % Math.max(1, targets.length)
    const rotatedTargets = [...targets.slice(this.nextIndex), ...targets.slice(0, this.nextIndex)]
    if (this.policy === 'round-robin') return rotatedTargets
    return rotatedTargets.sort((a, b) => this.getConnectionCount(a) - this.getConnectionCount(b))
  }

  private getConnectionCount({ port }: HostPort): number {
    return this.connectionCounts.get(port) ?? 0
  }

  private tryNext(client: Socket, [target, ...remainingTargets]: readonly HostPort[]): void {
    if (target === undefined || client.destroyed) {
      client.resetAndDestroy()
      return
    }
    const upstream = connect({ ...target, allowHalfOpen: true, noDelay: true })
    const onConnectError = (): void => this.tryNext(client, remainingTargets)
    this.connectionCounts.set(target.port, this.getConnectionCount(target) + 1)
    upstream.once('close', () =>
      this.connectionCounts.set(target.port, this.getConnectionCount(target) - 1),
    )
    upstream.once('error', onConnectError)
    upstream.once('connect', () => {
      upstream.off('error', onConnectError)
      joinSockets(client, upstream)
    })
  }
}
