import { createServer } from 'node:net'
import type { AddressInfo, Server } from 'node:net'
import { listenAsService } from './listen-as-service.ts'
import { Wire } from './wire.ts'

/** A service whose connections the test handles itself, each as a Wire. */
export class RawService {
  readonly port: number
  /** The number of accepted connections. */
  accepted = 0
  private readonly server: Server
  private readonly waiting: Wire[] = []
  private readonly open = new Set<Wire>()
  private wake: (() => void) | undefined

  private constructor(server: Server) {
    this.server = server
    this.port = (server.address() as AddressInfo).port
    server.on('connection', (socket) => {
      const wire = new Wire(socket)
      this.accepted += 1
      this.open.add(wire)
      socket.once('close', () => this.open.delete(wire))
      this.waiting.push(wire)
      this.wake?.()
    })
  }

  /** Listens on `port`, or on a free port. */
  static async start(port = 0): Promise<RawService> {
    const server = createServer({ allowHalfOpen: true, noDelay: true })
    await listenAsService(server, port)
    return new RawService(server)
  }

  /** Resolves with the next connection that the test has not received yet. */
  async connection(): Promise<Wire> {
    while (this.waiting.length === 0) {
      await new Promise<void>((resolve) => {
        this.wake = resolve
      })
    }
    return this.waiting.shift() as Wire
  }

  /** Resolves when the other side has ended all connections. */
  async ended(): Promise<void> {
    await Promise.all([...this.open].map(async (wire) => wire.ending()))
  }

  /** Ends all connections and forgets them, so that another test can use the service. */
  async clear(): Promise<void> {
    for (const { socket } of this.open) socket.resume().end()
    await this.ended()
    this.waiting.length = 0
    this.accepted = 0
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.server.close(() => resolve()))
    for (const { socket } of this.open) socket.destroy()
    await closed
  }
}
