import { createServer } from 'node:http'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { listenAsService } from './listen-as-service.ts'

/** The handler of a service's requests. A rejection is unhandled and fails the test. */
export type ServiceListener = (
  request: IncomingMessage,
  response: ServerResponse,
) => void | Promise<void>

/** A service with `node:http` that records its requests. */
export class HttpService {
  readonly port: number
  readonly server: Server
  /** All received requests and upgrades, in order. */
  readonly requests: IncomingMessage[] = []
  private readonly sockets = new Set<Socket>()

  private constructor(server: Server) {
    this.server = server
    this.port = (server.address() as AddressInfo).port
    for (const event of ['request', 'checkContinue', 'upgrade']) {
      server.prependListener(event, (request: IncomingMessage) => this.requests.push(request))
    }
    server.on('connection', (socket: Socket) => {
      this.sockets.add(socket)
      socket.once('close', () => this.sockets.delete(socket))
    })
  }

  static async start(listener: ServiceListener, port = 0): Promise<HttpService> {
    const server = createServer({ maxHeaderSize: 4 * 1024 * 1024 }, (request, response) => {
      void listener(request, response)
    })
    server.maxHeadersCount = 0
    await listenAsService(server, port)
    return new HttpService(server)
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.server.close(() => resolve()))
    for (const socket of this.sockets) socket.destroy()
    await closed
  }
}
