import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import { listen } from '#io/net/socket/listen.ts'
import type { HostPort } from '#std/host-port.ts'

/** A TCP proxy that can stall its connections without losing data, as in a network outage. */
export class StallingLink {
  address: HostPort = { host: '127.0.0.1', port: 0 }
  /** Where new connections go, and the address that they come from. */
  route: Partial<HostPort> & { localAddress?: string } = {}
  /** Where each socket's bytes go. */
  private readonly pipes = new Map<Socket, Socket>()
  private stalled: [Socket, Socket][] = []
  private isDown = false

  /** Closed after the test. */
  static async to(target: HostPort): Promise<StallingLink> {
    const link = new StallingLink()
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (near) => {
      if (link.isDown) {
        near.resetAndDestroy()
        return
      }
      const far = connect({ ...target, ...link.route, allowHalfOpen: true, noDelay: true })
      link.join(near, far)
      link.join(far, near)
    })
    link.address = await listen(server, link.address, 'link')
    onTestFinished(async () => {
      for (const socket of link.pipes.keys()) socket.destroy()
      await once(server.close(), 'close')
    })
    return link
  }

  /** Stalls the connections that are open now. Later connections are not affected. */
  stall(): void {
    this.stalled = [...this.pipes]
    for (const [from, to] of this.stalled) from.unpipe(to).pause()
  }

  resume(): void {
    for (const [from, to] of this.stalled.splice(0)) from.pipe(to)
  }

  /** Closes the connections that are open now, as a load balancer's restart does. */
  cut(): void {
    for (const socket of this.pipes.keys()) socket.destroy()
    this.pipes.clear()
  }

  /** Closes the open connections, and resets new ones until `bringUp`. */
  takeDown(): void {
    this.isDown = true
    this.cut()
  }

  bringUp(): void {
    this.isDown = false
  }

  /** Resets the dialling side of the stalled connections. The target notices nothing. */
  resetClients(): void {
    for (const [from] of this.stalled.splice(0))
      if (from.localPort === this.address.port) from.resetAndDestroy()
  }

  private join(from: Socket, to: Socket): void {
    this.pipes.set(from, to)
    from.on('error', () => to.destroy()).pipe(to)
  }
}
